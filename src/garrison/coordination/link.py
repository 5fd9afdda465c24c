"""The interface of the cluster engine for the rest of the product: tables, files, subjects and calls.

`client.EngineLink` implements it. The tests have an in-memory version (`tests/support/memory_coordination.py`) that
passes the same contract tests.

Every operation raises `ClusterUnavailable` when no engine member answers within a few seconds. A write that raised it may
still have happened. Read the entry, or repeat the write in a form that may be repeated: `put`, or `create` and
`update`, whose `KeyTaken` or `WrongRevision` then needs a `get`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol

from garrison.coordination.transfer import Transfers
from garrison.core.errors import CoordinationError
from garrison.core.tasks import Stop

MAX_VALUE_BYTES = 1 << 20
"""Longest value of a bucket, message of a subject, and request or answer of a call. Files may be longer."""

MAX_FILE_BYTES = 64 << 20
"""Longest content of a file store."""

MAX_KEY_BYTES = 512
"""Longest key in UTF-8."""

MAX_TOGETHER = 900
"""Keys in one `Bucket.write`; the engine takes 1,000."""

UNWATCHED = "~"
"""Prefix of keys that `watch` and `entries` skip; only `get` reads them."""


def check_size(data: bytes) -> None:
    """Raises `CoordinationError` for data that is longer than MAX_VALUE_BYTES."""
    if len(data) > MAX_VALUE_BYTES:
        raise CoordinationError(f"{len(data)} bytes are more than {MAX_VALUE_BYTES}")


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketEntry:
    """One value of a bucket. `revision` grows with every write to the bucket."""

    key: str
    value: bytes
    revision: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Removed:
    """`key` was deleted or expired. `revision` is 0 when that happened while the watch was interrupted."""

    key: str
    revision: int


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketWrite:
    """One of several writes. `value` None deletes the key. `revision` is the expected present revision, 0 for no
    entry."""

    key: str
    value: bytes | None
    revision: int


@dataclass(frozen=True, slots=True)
class CaughtUp:
    """All present entries were delivered. Changes follow."""


Change = BucketEntry | Removed | CaughtUp

Begins = Callable[[], Awaitable[bool]]
"""A watch calls this after each new connection to the engine. False ends the watch."""

Answer = Callable[[bytes], Awaitable[bytes]]
"""Answers one call. A `Refused` travels back to the caller."""


class Bucket(Protocol):
    """A replicated table of keys and values. Keys are any text of 1 to MAX_KEY_BYTES bytes."""

    async def get(self, key: str) -> BucketEntry | None:
        """The present entry of `key`; None when there is none."""
        ...

    async def create(self, key: str, value: bytes) -> int:
        """The revision of the new entry; `KeyTaken` when `key` exists."""
        ...

    async def put(self, key: str, value: bytes) -> int:
        """The revision of the entry. Replaces any present entry."""
        ...

    async def update(self, key: str, value: bytes, revision: int) -> int:
        """New revision; `WrongRevision` unless the present entry has exactly `revision`."""
        ...

    async def delete(self, key: str, revision: int | None = None) -> None:
        """Deletes `key`. `WrongRevision` when `revision` is given and is not the present one."""
        ...

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        """The revisions of `writes`. All of them happen, or none with `Conflict`. At most MAX_TOGETHER different
        keys."""
        ...

    async def entries(self) -> list[BucketEntry]:
        """All present entries except unwatched ones, by key."""
        ...

    def watch(
        self, stop: Stop, after: int = 0, known: Iterable[str] = (), begins: Begins | None = None
    ) -> AsyncIterator[Change]:
        """All entries except unwatched ones by revision, then `CaughtUp`, then changes in order, until `stop`.

        A caller that has the bucket as of the revision `after` passes the keys that it knows, and gets only the
        changes since then.

        The watch survives the loss of the engine. It then delivers all entries again, a `Removed` for each deleted
        key, and `CaughtUp`. A reader that applies all changes is therefore correct at every `CaughtUp`.

        `begins` runs before each such set of entries, including the first. The watch ends when it returns False.
        """
        ...


class FileStore(Protocol):
    """Contents by their SHA-256 (lower-case hex), which `get` checks. Both directions have no deadline."""

    async def put(self, content: bytes) -> str:
        """Stores `content` and returns its digest. A second time changes nothing."""
        ...

    async def get(self, digest: str) -> bytes:
        """The content; `CoordinationError` when it is absent or does not have that digest."""
        ...

    async def delete(self, digest: str) -> None:
        """Deletes the content."""
        ...


class ClusterLink(Protocol):
    """One node's connection to the engine."""

    node_name: str
    transfers: Transfers
    """Paces all large data on this connection."""

    def is_connected(self) -> bool:
        """True while a member is reached; operations may still raise `ClusterUnavailable` without a majority."""
        ...

    async def bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        """The bucket `name` (letters, digits, `_`, `-`), created when absent. Entries expire after `ttl_s`."""
        ...

    async def files(self, name: str) -> FileStore:
        """The file store `name`, created when absent."""
        ...

    async def publish(self, subject: str, data: bytes) -> None:
        """Sends to all present subscribers without a confirmation. `ClusterUnavailable` while not connected."""
        ...

    def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        """(subject, data) of each published message until `stop`. `*` and `>` match as in NATS.

        The queue is bounded: the oldest message is dropped and counted. Messages are lost while this node is not
        connected.
        """
        ...

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        """The answer of `node` to `command`.

        `Refused` is the refusal of that node, `NodeUnavailable` its absence, `CoordinationError` its failure.
        """
        ...

    async def transfer_leadership(self, bucket: str) -> None:
        """Move the leader of `bucket` to the nearest other member, so that the loss of this host interrupts less."""
        ...

    def serve(self, command: str, answer: Answer) -> None:
        """Answers calls of `command` with `answer`. Other commands are refused and counted."""
        ...
