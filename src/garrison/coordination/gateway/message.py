"""Requests of restricted nodes to the gateway of a trusted node, and the answers. Pure.

    gate.<node>.any.<command>          any gateway
    gate.<node>.<gateway>.<command>    this gateway: a watch stays where it began

Both are JSON, with bytes in Base64; see `ChunkRequest` for the exception.
An answer has the type in its question's row, or is a `GatewayFailure`.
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
    PACKED,
    A,
    Acknowledged,
    ChunkRequest,
    Count,
    Name,
    Request,
    Via,
    convert,
    encode,
    parse,
    rpc,
    text_limit,
    unpack,
)

PAGE_BYTES = 64 * 1024
"""A page ends after the entry that exceeds this size. It arrives within the client's timeout down to 128 kbit/s."""

CHUNK_BYTES = 512 * 1024
"""Part of a file in one answer to a node of 0.3.0, which names no length."""

HELD_S = 5.0
"""Time for which a gateway holds a request for changes while there are none."""

MAX_CALL_S = 90.0
"""Longest call through a gateway."""

ANY = "any"

_KINDS: tuple[tuple[str, type[Exception]], ...] = (
    ("taken", KeyTaken),
    ("revision", WrongRevision),
    ("away", ClusterUnavailable),
    ("node", NodeUnavailable),
    ("failed", CoordinationError),
)


def gateway_subject(node: str, gateway: str, command: str) -> str:
    """The subject for requests of `node` to `gateway` (a node's name, or ANY)."""
    return f"gate.{escape(node)}.{gateway if gateway == ANY else escape(gateway)}.{command}"


_Short = Annotated[str, text_limit(64)]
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

    def entry(self) -> BucketEntry | None:
        """The entry; None for a removal."""
        return (
            None
            if self.removed
            else BucketEntry(key=self.key, value=self.value or b"", revision=self.revision)
        )


def to_change_row(change: BucketEntry | Removed) -> ChangeRow:
    """A change as a row of an answer."""
    if isinstance(change, BucketEntry):
        return ChangeRow(change.key, change.revision, change.value)
    return ChangeRow(change.key, change.revision, removed=True)


class FoundEntry(Struct, frozen=True):
    """The present entry; None when there is none."""

    entry: ChangeRow | None


@rpc("get", Via.GATEWAY)
class GetEntry(Request[FoundEntry], frozen=True):
    """Return one entry."""

    bucket: _Short
    key: _Key


class EntryPage(Struct, frozen=True):
    """One page of a bucket. `gate` names the gateway; `GetChanges` continues there from `epoch` and `position`."""

    gate: Name
    epoch: _Short
    position: Count
    entries: Sequence[ChangeRow]
    more: bool


@rpc("page", Via.GATEWAY)
class GetPage(Request[EntryPage], frozen=True):
    """Return the entries whose keys follow `after`."""

    bucket: _Short
    after: _Key


class ChangePage(Struct, frozen=True):
    """The changes up to `position`. With `reset` the gateway has forgotten them, and the client starts again."""

    position: Count = 0
    changes: Sequence[ChangeRow] = ()
    reset: bool = False


@rpc("changes", Via.GATEWAY)
class GetChanges(Request[ChangePage], frozen=True):
    """Return the changes after the position `since`; wait up to HELD_S for the first one."""

    bucket: _Short
    epoch: _Short
    since: Count


class WrittenEntry(Struct, frozen=True):
    """The revision of a new entry."""

    revision: Count


@rpc("write", Via.GATEWAY)
class WriteEntry(Request[WrittenEntry], frozen=True):
    """Write an entry. `expected` is its present revision: 0 for no entry, None for any."""

    bucket: _Short
    key: _Key
    value: bytes
    expected: Count | None = None


@rpc("delete", Via.GATEWAY)
class DeleteEntry(Request[Acknowledged], frozen=True):
    """Delete an entry that has the revision `expected`, or any."""

    bucket: _Short
    key: _Key
    expected: Count | None = None


class FileChunk(Struct, frozen=True):
    """At most CHUNK_BYTES of a file of `size` bytes."""

    size: Count
    data: bytes


@rpc("file", Via.GATEWAY)
class GetChunk(ChunkRequest[FileChunk], frozen=True):
    """Return a part of a file."""

    store: _Short
    digest: _Short
    offset: Count


@rpc("publish", Via.GATEWAY)
class PublishData(Request[Acknowledged], frozen=True):
    """Send to all subscribers of a subject."""

    subject: Annotated[str, text_limit(512)]
    data: bytes


class RelayedAnswer(Struct, frozen=True):
    """The answer of the called node."""

    data: bytes


@rpc("call", Via.GATEWAY)
class RelayCall(Request[RelayedAnswer], frozen=True):
    """Pass a call on to another node."""

    node: Name
    command: _Short
    data: bytes
    within_s: Annotated[float, Meta(gt=0, le=MAX_CALL_S)]


@rpc("host_states", Via.GATEWAY)
class PassHostStates(Request[Acknowledged], frozen=True):
    """Pass on the messages of the node's agents about their hosts; see `garrison.hosts.store.batch`."""

    batch: bytes


class GatewayFailure(Struct, frozen=True):
    """`error` is `refused`, or the name of a `CoordinationError`; other answers have none."""

    error: str | None = None
    text: Annotated[str, Meta(max_length=500)] = ""
    code: int = 0


def encode_error(error: CoordinationError | Refused) -> bytes:
    """An answer that raises the same kind of error on the other side."""
    if isinstance(error, Refused):
        return encode(GatewayFailure("refused", error.message[:500], error.code))
    return encode(
        GatewayFailure(
            next(kind for kind, error_class in _KINDS if isinstance(error, error_class)), str(error)[:500]
        )
    )


def decode_answer(text: bytes, kind: type[A]) -> A:
    """The answer as `kind`. Raises the error that it holds, or `PeerError`."""
    if kind is FileChunk and text.startswith(PACKED):
        return unpack(text, kind)
    values = parse(text)
    failure = convert(values, GatewayFailure)
    if failure.error is None:
        return convert(values, kind)
    if failure.error == "refused":
        raise Refused(failure.text, failure.code)
    raise dict(_KINDS).get(failure.error, CoordinationError)(failure.text)
