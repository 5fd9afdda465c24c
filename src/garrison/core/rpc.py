"""Typed questions between tools, nodes and the API, and the one table of them all. Pure.

    @rpc("drain", Via.MASTER)                          the name on the wire, and the way that the question takes
    class DrainNode(Question[DrainOutcome], ...):      the type of the answer
        node: Annotated[str, text_limit(128)]          the members with their limits

Both directions are JSON. A member of another type or size is refused. Unknown members are ignored, so that two
releases work together. Most rows stand in `garrison.cluster.rpc`. Source: docs/decisions/026-typed-questions.md.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from enum import Flag, auto
from typing import Annotated, Any, Generic, NamedTuple, TypeVar, get_args

import msgspec
from msgspec import Meta, Struct

from garrison.core.errors import PeerError, Refused
from garrison.core.log import printable

PACKED = b"\0"
"""The first byte of an answer in MessagePack. No JSON text begins with it."""

ANSWER_WITHIN_S = 5.0
"""Usual time for another node's answer."""

A = TypeVar("A")
A_co = TypeVar("A_co", covariant=True)
T = TypeVar("T")
Q = TypeVar("Q", bound="Request[Any]")

Count = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
Document = dict[str, Any]
"""A JSON object whose form belongs to somebody else, such as a user's alert or an item of the stock API."""


def text_limit(max_length: int) -> Meta:
    """Return the limits of a text: at most `max_length` characters, and no zero byte."""
    return Meta(max_length=max_length, pattern=r"\A[^\0]*\Z")


Name = Annotated[str, text_limit(128)]
"""The name of a node or an account."""
PlainNames = Sequence[Annotated[str, Meta(pattern=r"\A[A-Za-z0-9_.-]{1,128}\Z")]]


class Via(Flag):
    """The ways on which a question reaches its handler. A node refuses it on every other way."""

    SOCKET = auto()
    """From a tool on this host, through the control socket."""
    CALL = auto()
    """From another node."""
    API = auto()
    """From the API of another node; only nodes with an API answer."""
    GATEWAY = auto()
    """From a restricted node to the gateway of a trusted one."""
    MASTER = SOCKET | CALL
    """From a tool to its node, which passes it on to the master."""


Sha256 = Annotated[str, Meta(pattern=r"\A(?:[0-9a-f]{64})?\Z")]
"""The checksum of large data in hex. It is empty from a node of 0.3.0."""


class Request(Struct, Generic[A_co], frozen=True):
    """A question whose answer has the type in brackets."""


class SignedRequest(Request[A], frozen=True, kw_only=True):
    """A question whose handler needs the caller's account. The asked node overwrites any account that a tool sends."""

    asked_by: Name = "?"


class ChunkRequest(Request[A], frozen=True, kw_only=True):
    """A question for `length` bytes of large data. Its answer travels as MessagePack, because Base64 adds a third.

    A node of 0.3.0 sends no length and ignores one. It gets and gives chunks of a fixed size, as JSON.
    """

    length: Annotated[int, Meta(ge=0, le=512 << 10)] = 0


class Acknowledged(Struct, frozen=True):
    """The answer without members."""


class RpcMethod(NamedTuple):
    """One row of the table. `call_name` is the name between nodes, and `within_s` limits such a call."""

    name: str
    call_name: str
    via: Via
    answer: Any
    within_s: float


TABLE: dict[type[Request[Any]], RpcMethod] = {}


def rpc(
    name: str, via: Via, within_s: float = ANSWER_WITHIN_S, *, call_name: str = ""
) -> Callable[[type[Q]], type[Q]]:
    """Return a class decorator that adds a question to TABLE."""

    def add(kind: type[Q]) -> type[Q]:
        (answer,) = get_args(kind.__orig_bases__[0])  # type: ignore[attr-defined]
        TABLE[kind] = RpcMethod(name, call_name or name, via, answer, within_s)
        return kind

    return add


def encode(value: object) -> bytes:
    """Return a question or an answer as JSON; bytes become Base64."""
    try:
        return msgspec.json.encode(value)
    except UnicodeEncodeError:  # names of files that are not UTF-8 hold lone surrogates
        return json.dumps(msgspec.to_builtins(value), separators=(",", ":")).encode()


def parse(data: bytes) -> Any:
    """Return the plain values of a JSON text, with finite numbers only; `PeerError` for anything else."""
    try:
        try:
            return msgspec.json.decode(data)
        except msgspec.DecodeError:  # only the standard decoder reads lone surrogates
            return json.loads(data, parse_float=msgspec.json.decode, parse_constant=msgspec.json.decode)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise PeerError("it is not JSON") from error


def to_json_values(value: object) -> Any:
    """Return the dicts and lists that a reader of the value's JSON gets."""
    return parse(encode(value))


def convert(values: object, kind: type[T]) -> T:
    """Return plain values as `kind`; `PeerError` names the member that does not fit."""
    try:
        return msgspec.convert(values, kind, str_keys=True)
    except (msgspec.ValidationError, ValueError, RecursionError) as error:
        fault, _, place = str(error).replace("`", "").partition(" - at $")
        raise PeerError(printable(f"'{place.lstrip('.')}': {fault}" if place else fault, 200)) from error


def decode(data: bytes, kind: type[T]) -> T:
    """Return a JSON text as `kind`; `PeerError` for anything else."""
    return convert(parse(data), kind)


def decode_request(given: bytes | Document, kind: type[T]) -> T:
    """Return the question in a JSON text or in plain values; `Refused` names the argument that does not fit."""
    try:
        return decode(given, kind) if isinstance(given, bytes) else convert(given, kind)
    except PeerError as error:
        raise Refused(f"Invalid request: {error.reason}", 1000) from error


def encode_answer(request: Request[A], answer: A) -> bytes:
    """Return an answer for another node."""
    if isinstance(request, ChunkRequest) and request.length:
        return PACKED + msgspec.msgpack.encode(answer)
    return encode(answer)


def decode_answer(request: Request[A], data: bytes) -> A:
    """Return the answer of another node; `PeerError` for anything else."""
    kind = answer_type(request)
    return (
        unpack(data, kind)
        if isinstance(request, ChunkRequest) and data.startswith(PACKED)
        else decode(data, kind)
    )


def unpack(data: bytes, kind: type[T]) -> T:
    """Return an answer that begins with PACKED as `kind`; `PeerError` for anything else."""
    try:
        return msgspec.msgpack.decode(memoryview(data)[1:], type=kind)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise PeerError(printable(str(error), 200)) from error


def answer_type(request: Request[A]) -> type[A]:
    """Return the type of the question's answer."""
    kind: type[A] = TABLE[type(request)].answer
    return kind
