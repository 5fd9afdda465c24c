"""The interface to the cluster engine (NATS JetStream): key-value buckets, file stores, publish/subscribe and RPC.

`client.EngineLink` implements it. The tests have an in-memory version (`tests/support/memory_coordination.py`) that
passes the same contract tests.

Every operation raises `ClusterUnavailable` when no engine member answers within a few seconds. A write that raised it may
still have happened. Read the entry, or repeat the write in an idempotent form: `put`, or `create` and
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
"""The maximum size of a bucket value, a published message, or an RPC request or response. Files may be larger."""

MAX_FILE_BYTES = 64 << 20
"""The maximum size of one file in a file store."""

MAX_KEY_BYTES = 512
"""The maximum size of a bucket key in UTF-8."""

MAX_BATCH_KEYS = 900
"""The maximum number of keys in one atomic `Bucket.write`. JetStream accepts 1,000."""

UNWATCHED_PREFIX = "~"
"""The prefix of keys that `watch` and `list_entries` skip; only `get` reads them."""

TIMELINE_KEY = "timeline"
"""The key of a bucket's marks, see `timeline`. `list_entries` skips it."""


def require_within_max_value_size(data: bytes) -> None:
    """Raise `CoordinationError` if `data` is larger than MAX_VALUE_BYTES, the limit for one bucket value or NATS
    message.
    """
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
    """A watch event: `key` was deleted or expired. `revision` is 0 if that happened while the watch was interrupted."""

    key: str
    revision: int


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketWrite:
    """One write in an atomic batch.

    A `value` of None deletes the key. `revision` is the expected current revision, or 0 if the key must not exist.
    """

    key: str
    value: bytes | None
    revision: int


@dataclass(frozen=True, slots=True)
class CaughtUp:
    """A watch event: all existing entries have been delivered, and live changes follow."""


@dataclass(frozen=True, slots=True)
class BucketEnd:
    """The last revision that a bucket has `assigned`, and the last one that it has `stored`, if only as a deletion."""

    assigned: int
    stored: int


Change = BucketEntry | Removed | CaughtUp

Begins = Callable[[], Awaitable[bool]]
"""A callback that a watch runs after each new connection to the cluster engine. Returning False ends the watch."""

Answer = Callable[[bytes], Awaitable[bytes]]
"""An RPC handler that takes the request and returns the response.

A `Refused` that it raises is sent back to the caller.
"""


class Bucket(Protocol):
    """A replicated table of keys and values. Keys are any text of 1 to MAX_KEY_BYTES bytes."""

    async def get(self, key: str) -> BucketEntry | None:
        """Return the current entry of `key`, or None if the key does not exist."""
        ...

    async def create(self, key: str, value: bytes) -> int:
        """Create the entry and return its revision. Raises `KeyTaken` if `key` already exists."""
        ...

    async def put(self, key: str, value: bytes) -> int:
        """Create or overwrite the entry of `key`, and return its new revision."""
        ...

    async def update(self, key: str, value: bytes, revision: int) -> int:
        """Overwrite the entry of `key` by compare-and-set, and return its new revision.

        Raises `WrongRevision` unless the current revision is `revision`.
        """
        ...

    async def delete(self, key: str, revision: int | None = None) -> None:
        """Delete `key`. Raises `WrongRevision` if `revision` is given and is not the current revision."""
        ...

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        """Apply up to MAX_BATCH_KEYS writes to distinct keys atomically, and return their revisions.

        Raises `Conflict` and writes nothing if an expected revision is outdated.
        """
        ...

    async def list_entries(self) -> list[BucketEntry]:
        """Return all current entries sorted by key, except those whose key begins with UNWATCHED_PREFIX."""
        ...

    async def read_end(self) -> BucketEnd | None:
        """Return the bucket's last revisions; None on a restricted node, which may not know them."""
        ...

    def watch(
        self, stop: Stop, after: int = 0, known_keys: Iterable[str] = (), on_connect: Begins | None = None
    ) -> AsyncIterator[Change]:
        """Yield all entries in revision order, then `CaughtUp`, then live changes, until `stop` is set.

        Keys with UNWATCHED_PREFIX are skipped.

        To resume from a local copy, pass its revision as `after` and its keys as `known_keys`. The watch then yields
        only later changes.

        After a reconnect to the cluster engine, the watch yields all entries again, a `Removed` for each deleted key,
        and `CaughtUp`. So the caller's copy is up to date at every `CaughtUp`.

        `on_connect` runs after every connection, including the first. If the callback returns False, the watch ends.
        """
        ...


class FileStore(Protocol):
    """A replicated store of files, addressed by their SHA-256 digest in lower-case hex.

    Uploads and downloads have no overall deadline.
    """

    async def put(self, content: bytes) -> str:
        """Store `content` and return its SHA-256 digest. Storing the same content again changes nothing."""
        ...

    async def get(self, digest: str) -> bytes:
        """Return the content with this SHA-256 digest.

        Raises `CoordinationError` if it is absent or does not match the digest.
        """
        ...

    async def delete(self, digest: str) -> None:
        """Delete the stored file with this SHA-256 digest."""
        ...


class ClusterLink(Protocol):
    """One node's access to the cluster engine (NATS JetStream): key-value buckets, file stores, publish/subscribe and
    RPC.
    """

    node_name: str
    transfers: Transfers
    """Paces all large data transfers on this connection."""

    def is_connected(self) -> bool:
        """Return True while connected to a cluster engine member.

        Without a quorum, operations may still raise `ClusterUnavailable`.
        """
        ...

    async def open_bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        """Return the key-value bucket `name` (letters, digits, `_`, `-`), and create it if needed.

        Its entries expire after `ttl_s`.
        """
        ...

    async def open_file_store(self, name: str) -> FileStore:
        """Return the file store `name`, and create it if needed."""
        ...

    async def publish(self, subject: str, data: bytes) -> None:
        """Publish `data` to the current subscribers of `subject`, without acknowledgment.

        Raises `ClusterUnavailable` while disconnected.
        """
        ...

    def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        """Yield (subject, data) for each message published on `subject`, until `stop` is set.

        The NATS wildcards `*` and `>` are allowed.

        The queue is bounded: the oldest message is dropped and counted. Messages are lost while this node is not
        connected.
        """
        ...

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        """Call the RPC `command` on `node` and return its response.

        Raises `Refused` if the node refuses, `NodeUnavailable` if it is unreachable, and `CoordinationError` if it fails.
        """
        ...

    async def transfer_leadership(self, bucket: str) -> None:
        """Move the JetStream leader of `bucket` away from this node, so that a failure of this host causes less
        disruption.
        """
        ...

    def register_handler(self, command: str, handler: Answer) -> None:
        """Register `handler` for RPC calls of `command`. Calls of unregistered commands are refused and counted."""
        ...
