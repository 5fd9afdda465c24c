"""The requests of restricted nodes to the gateway of a trusted node, and the responses. Pure.

    gate.<node>.any.<command>          any gateway
    gate.<node>.<gateway>.<command>    this gateway: a watch stays where it began

Both are JSON, with bytes in Base64; see `ChunkRequest` for the exception.
A response has the type that its request declares, or is a `GatewayFailure`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct

from garrison.coordination.escape import escape
from garrison.coordination.link import BucketEntry, Removed
from garrison.core.errors import (
    ClusterUnavailable,
    CoordinationError,
    KeyTaken,
    NodeUnavailable,
    Refused,
    WrongRevision,
)
from garrison.core.rpc import (
    MSGPACK_PREFIX,
    A,
    Acknowledged,
    ChunkRequest,
    Count,
    Name,
    Request,
    Via,
    decode_msgpack_response,
    encode,
    max_length_constraint,
    parse_json,
    rpc,
    validate_and_convert,
)

PAGE_BYTES = 64 * 1024
"""The target size of one page of bucket entries; the last entry may exceed it.

A page arrives within the client's timeout even at 128 kbit/s.
"""

CHUNK_BYTES = 512 * 1024
"""The size of a file chunk if the request specifies no length."""

LONG_POLL_S = 5.0
"""How long a gateway holds a request for changes open while there are none."""

MAX_CALL_S = 90.0
"""The longest timeout of an RPC call that a gateway relays."""

ANY_GATEWAY = "any"

_ERROR_TYPES: tuple[tuple[str, type[Exception]], ...] = (
    ("taken", KeyTaken),
    ("revision", WrongRevision),
    ("away", ClusterUnavailable),
    ("node", NodeUnavailable),
    ("failed", CoordinationError),
)


def gateway_subject(node: str, gateway: str, command: str) -> str:
    """Return the NATS subject on which `node` sends `command` to `gateway` (a node's name, or ANY_GATEWAY)."""
    return f"gate.{escape(node)}.{gateway if gateway == ANY_GATEWAY else escape(gateway)}.{command}"


_Short = Annotated[str, max_length_constraint(64)]
_Key = Annotated[str, Meta(max_length=1024)]


class ChangeRow(Struct, omit_defaults=True, frozen=True):
    """An entry of a bucket, or its removal."""

    key: _Key
    revision: Count
    value: bytes | None = None
    removed: bool = False

    def __post_init__(self) -> None:
        if self.value is None and not self.removed:
            raise ValueError("an entry has no value")

    def to_entry(self) -> BucketEntry | None:
        """Convert this row to a `BucketEntry`, or return None if it describes a removal."""
        return (
            None
            if self.removed
            else BucketEntry(key=self.key, value=self.value or b"", revision=self.revision)
        )


def to_change_row(change: BucketEntry | Removed) -> ChangeRow:
    """Convert a bucket entry or removal to its wire format for a gateway response."""
    if isinstance(change, BucketEntry):
        return ChangeRow(change.key, change.revision, change.value)
    return ChangeRow(change.key, change.revision, removed=True)


class FoundEntry(Struct, frozen=True):
    """The response to `GetEntry`: the key's current entry, or None if the key does not exist."""

    entry: ChangeRow | None


@rpc("get", Via.GATEWAY)
class GetEntry(Request[FoundEntry], frozen=True):
    """A gateway request for the entry of one key in a bucket."""

    bucket: _Short
    key: _Key


class EntryPage(Struct, frozen=True):
    """A gateway's response with one page of bucket entries.

    To follow later changes, send `GetChanges` with this `epoch` and `position` to the gateway named in `gate`.
    """

    gate: Name
    epoch: _Short
    position: Count
    entries: Sequence[ChangeRow]
    more: bool


@rpc("page", Via.GATEWAY)
class GetPage(Request[EntryPage], frozen=True):
    """A gateway request for the next page of a bucket: the entries whose keys sort after `after`."""

    bucket: _Short
    after: _Key


class ChangePage(Struct, frozen=True):
    """A gateway's response with the changes of a bucket, up to `position` in the gateway's change log.

    `reset` means that the gateway no longer has the requested changes, so the client must reload the bucket.
    """

    position: Count = 0
    changes: Sequence[ChangeRow] = ()
    reset: bool = False


@rpc("changes", Via.GATEWAY)
class GetChanges(Request[ChangePage], frozen=True):
    """A gateway request for a bucket's changes after the position `since`.

    The gateway waits up to LONG_POLL_S for the first change.
    """

    bucket: _Short
    epoch: _Short
    since: Count


class WrittenEntry(Struct, frozen=True):
    """The response to `WriteEntry`: the revision of the written entry."""

    revision: Count


@rpc("write", Via.GATEWAY)
class WriteEntry(Request[WrittenEntry], frozen=True):
    """A gateway request to write a bucket entry.

    `expected` is the required current revision: 0 if the key must not exist, None for no check.
    """

    bucket: _Short
    key: _Key
    value: bytes
    expected: Count | None = None


@rpc("delete", Via.GATEWAY)
class DeleteEntry(Request[Acknowledged], frozen=True):
    """A gateway request to delete a bucket entry. If `expected` is set, the entry must have that revision."""

    bucket: _Short
    key: _Key
    expected: Count | None = None


class FileChunk(Struct, frozen=True):
    """The response to `GetChunk`: one chunk of a file whose total length is `size` bytes."""

    size: Count
    data: bytes


@rpc("file", Via.GATEWAY)
class GetChunk(ChunkRequest[FileChunk], frozen=True):
    """A gateway request for the chunk of a stored file that starts at `offset`."""

    store: _Short
    digest: _Short
    offset: Count


@rpc("publish", Via.GATEWAY)
class PublishData(Request[Acknowledged], frozen=True):
    """A gateway request to publish `data` to all subscribers of a subject."""

    subject: Annotated[str, max_length_constraint(512)]
    data: bytes


class RelayedAnswer(Struct, frozen=True):
    """The response to `RelayCall`: the called node's response."""

    data: bytes


@rpc("call", Via.GATEWAY)
class RelayCall(Request[RelayedAnswer], frozen=True):
    """A gateway request to relay an RPC call to another node."""

    node: Name
    command: _Short
    data: bytes
    within_s: Annotated[float, Meta(gt=0, le=MAX_CALL_S)]


@rpc("host_states", Via.GATEWAY)
class PassHostStates(Request[Acknowledged], frozen=True):
    """A gateway request that forwards a batch of host state messages from the restricted node's agents; see
    `garrison.hosts.store.batch`.
    """

    batch: bytes


class GatewayFailure(Struct, frozen=True):
    """An error response of a gateway.

    `error` is `refused` or names a kind of `CoordinationError`; successful responses have no `error`.
    """

    error: str | None = None
    text: Annotated[str, Meta(max_length=500)] = ""
    code: int = 0


def encode_error(error: CoordinationError | Refused) -> bytes:
    """Encode an error as a gateway response, from which the client raises the same type of error."""
    if isinstance(error, Refused):
        return encode(GatewayFailure("refused", error.message[:500], error.code))
    return encode(
        GatewayFailure(
            next(kind for kind, error_class in _ERROR_TYPES if isinstance(error, error_class)),
            str(error)[:500],
        )
    )


def decode_response(data: bytes, response_type: type[A]) -> A:
    """Decode a gateway response as `response_type`.

    If the response reports an error, raise that error. A malformed response raises `PeerError`.
    """
    if response_type is FileChunk and data.startswith(MSGPACK_PREFIX):
        return decode_msgpack_response(data, response_type)
    values = parse_json(data)
    failure = validate_and_convert(values, GatewayFailure)
    if failure.error is None:
        return validate_and_convert(values, response_type)
    if failure.error == "refused":
        raise Refused(failure.text, failure.code)
    raise dict(_ERROR_TYPES).get(failure.error, CoordinationError)(failure.text)
