"""Typed RPC requests between command-line tools, nodes and the API, and the registry of all request types. Pure.

    @rpc("drain", Via.MASTER)                             the name on the wire, and the route of the request
    class DrainNode(Request[DrainOutcome], ...):          the type of the response
        node: Annotated[str, max_length_constraint(128)]  the fields with their limits

Both directions are JSON. A field of another type or size is refused. Unknown fields are ignored, so that two
releases work together. Most request types are defined in `garrison.cluster.rpc`. Source:
docs/decisions/026-typed-questions.md.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from enum import Flag, auto
from typing import Annotated, Any, Generic, NamedTuple, TypeVar, get_args

import msgspec
from msgspec import Meta, Struct

from garrison.core.decoding import convert, decode_json, decode_msgpack, load_json
from garrison.core.errors import PeerError, Refused
from garrison.core.log import printable

MSGPACK_PREFIX = b"\0"
"""The first byte of a response that is encoded as MessagePack. No JSON text begins with this byte."""

DEFAULT_RPC_TIMEOUT_S = 5.0
"""Default timeout for another node's response."""

A = TypeVar("A")
A_co = TypeVar("A_co", covariant=True)
T = TypeVar("T")
Q = TypeVar("Q", bound="Request[Any]")

Count = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
Document = dict[str, Any]
"""A JSON object whose schema is defined elsewhere, such as a user's alert or an item of the Wazuh API."""


def max_length_constraint(max_length: int) -> Meta:
    """Return the msgspec constraints for a string field: at most `max_length` characters, and no NUL byte."""
    return Meta(max_length=max_length, pattern=r"\A[^\0]*\Z")


Name = Annotated[str, max_length_constraint(128)]
"""The name of a node or an account."""
PlainNames = Sequence[Annotated[str, Meta(pattern=r"\A[A-Za-z0-9_.-]{1,128}\Z")]]


class Via(Flag):
    """The routes by which a request may reach its handler. A node refuses the request on any other route."""

    SOCKET = auto()
    """From a tool on this host, through the control socket."""
    CALL = auto()
    """From another node."""
    API = auto()
    """From the API of another node; only nodes with an API respond."""
    GATEWAY = auto()
    """From a restricted node to the gateway of a trusted one."""
    MASTER = SOCKET | CALL
    """From a tool to its node, which passes it on to the master."""


Sha256 = Annotated[str, Meta(pattern=r"\A(?:[0-9a-f]{64})?\Z")]
"""The SHA-256 of large data in hex. Empty while it is unknown."""


class Request(Struct, Generic[A_co], frozen=True):
    """Base class of RPC requests; the type parameter is the response type."""


class SignedRequest(Request[A], frozen=True, kw_only=True):
    """Base class of RPC requests whose handler needs to know the calling user account.

    The receiving node sets `asked_by` itself, and ignores any value that a tool sends.
    """

    asked_by: Name = "?"


class ChunkRequest(Request[A], frozen=True, kw_only=True):
    """Base class of RPC requests for one chunk, `length` bytes long, of a large transfer.

    The response is MessagePack instead of JSON, because Base64 would make it a third larger.

    Without `length`, the response is JSON, and the handler chooses the size.
    """

    length: Annotated[int, Meta(ge=0, le=512 << 10)] = 0


class Acknowledged(Struct, frozen=True):
    """An empty response that only confirms success."""


class RpcMethod(NamedTuple):
    """The registry entry of one request type.

    `call_name` is its name between nodes, and `within_s` is the timeout of such a call.
    """

    name: str
    call_name: str
    via: Via
    answer: Any
    within_s: float


RPC_METHODS: dict[type[Request[Any]], RpcMethod] = {}


def rpc(
    name: str, via: Via, timeout_s: float = DEFAULT_RPC_TIMEOUT_S, *, call_name: str = ""
) -> Callable[[type[Q]], type[Q]]:
    """Return a class decorator that registers a request type in RPC_METHODS."""

    def register(request_type: type[Q]) -> type[Q]:
        (response_class,) = get_args(request_type.__orig_bases__[0])  # type: ignore[attr-defined]
        RPC_METHODS[request_type] = RpcMethod(name, call_name or name, via, response_class, timeout_s)
        return request_type

    return register


def encode(value: object) -> bytes:
    """Encode a request or a response as JSON; bytes become Base64."""
    try:
        return msgspec.json.encode(value)
    except UnicodeEncodeError:  # names of files that are not UTF-8 hold lone surrogates
        return json.dumps(msgspec.to_builtins(value), separators=(",", ":")).encode()


def parse_json(data: bytes) -> Any:
    """Parse JSON into plain Python values. Raises `PeerError` for invalid JSON or non-finite numbers."""
    try:
        try:
            return decode_json(data)
        except msgspec.DecodeError:  # only the standard decoder reads lone surrogates
            return load_json(data, parse_float=decode_json, parse_constant=decode_json)
    except ValueError as error:
        raise PeerError("it is not JSON") from error


def to_json_values(value: object) -> Any:
    """Convert a value to plain dicts and lists by encoding it as JSON and parsing the result."""
    return parse_json(encode(value))


def validate_and_convert(values: object, target_type: type[T]) -> T:
    """Validate plain values and convert them to `target_type`. Raises `PeerError` that names the invalid field."""
    try:
        return convert(values, target_type, str_keys=True)
    except ValueError as error:
        reason, _, field_path = str(error).replace("`", "").partition(" - at $")
        raise PeerError(
            printable(f"'{field_path.lstrip('.')}': {reason}" if field_path else reason, 200)
        ) from error


def decode(data: bytes, target_type: type[T]) -> T:
    """Decode JSON into `target_type`. Raises `PeerError` if the data is invalid."""
    return validate_and_convert(parse_json(data), target_type)


def decode_request(payload: bytes | Document, request_type: type[T]) -> T:
    """Decode a request from JSON bytes or plain values. Raises `Refused` that names the invalid argument."""
    try:
        return (
            decode(payload, request_type)
            if isinstance(payload, bytes)
            else validate_and_convert(payload, request_type)
        )
    except PeerError as error:
        raise Refused(f"Invalid request: {error.reason}", 1000) from error


def encode_response(request: Request[A], response: A) -> bytes:
    """Encode an RPC response for another node.

    The format is MessagePack if `request` is a `ChunkRequest` with a nonzero `length`, and JSON otherwise.
    """
    if isinstance(request, ChunkRequest) and request.length:
        return MSGPACK_PREFIX + msgspec.msgpack.encode(response)
    return encode(response)


def decode_response(request: Request[A], data: bytes) -> A:
    """Decode another node's response to `request`. Raises `PeerError` if it is invalid."""
    response_class = get_response_type(request)
    return (
        decode_msgpack_response(data, response_class)
        if isinstance(request, ChunkRequest) and data.startswith(MSGPACK_PREFIX)
        else decode(data, response_class)
    )


def decode_msgpack_response(data: bytes, target_type: type[T]) -> T:
    """Decode a MessagePack response, which begins with MSGPACK_PREFIX, into `target_type`.

    Raises `PeerError` if it is invalid.
    """
    try:
        return decode_msgpack(memoryview(data)[1:], type=target_type)
    except ValueError as error:
        raise PeerError(printable(str(error), 200)) from error


def get_response_type(request: Request[A]) -> type[A]:
    """Return the response type that is registered for the request."""
    response_class: type[A] = RPC_METHODS[type(request)].answer
    return response_class
