"""Follows the manifest: the list of all shared files in the cluster engine, with the content of each by its SHA-256.

The master writes the key `COMPLETE` after the last file of a version. The other nodes wait for it, so that agents never
get half of a version.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import replace

from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink, FileStore
from garrison.coordination.table_id import TableId, decode_table_id, encode_table_id, table_id_from_copy
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError
from garrison.core.log import ClusterAdapter, printable
from garrison.core.tasks import Stop, follow
from garrison.filesync import manifest
from garrison.filesync.manifest import SharedItem
from garrison.filesync.planner import SharedPlanner

WHOLE_WITHIN_S = 10.0
"""Time to wait for the rest of a version after its last file. A master that ended while it published, or one of an
older release, never writes the end."""

log = logging.getLogger(__name__)


class ManifestSync:
    """The manifest as this node knows it. `wake` is set when there is something new to compare."""

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        entropy: Entropy,
        planner: SharedPlanner,
        wake: asyncio.Event,
        sync_log: ClusterAdapter,
    ) -> None:
        self._link = link
        self._clock = clock
        self._entropy = entropy
        self._planner = planner
        self._wake = wake
        self._log = sync_log
        self.files: dict[str, SharedItem] = {}
        self.table: TableId | None = None
        """The manifest's id; None before a master has published all its files."""
        self.revisions: dict[str, int] = {}
        """The last known revision of each present entry."""
        self.position = 0
        """The last revision that this node has read, including deletions."""
        self.removed: set[str] = set()
        """Paths that somebody deleted on purpose, here or on the master."""
        self.is_caught_up = False
        self.has_open_version = False
        """True while this master has published files and not yet written the end of their version."""
        self.part_heard_at: float | None = None
        """Monotonic time of the last file of a version whose end did not arrive yet."""
        self._bucket: Bucket | None = None
        self._store: FileStore | None = None

    async def run(self, stop: Stop) -> None:
        """Follows the manifest until `stop`."""
        await follow(self._clock, self._watch_table, stop, name="manifest")

    async def _watch_table(self, stop: Stop) -> None:
        self._bucket = await self._link.bucket("manifest")
        self._store = await self._link.files("shared")
        await self._watch_bucket(self._bucket, stop)

    async def _watch_bucket(self, bucket: Bucket, stop: Stop) -> None:
        fresh: dict[str, SharedItem] | None = {}
        table: TableId | None = None

        async def begins() -> bool:
            """Reads the whole manifest after each new connection, because it may lead to another engine."""
            nonlocal fresh, table
            fresh, table, self.is_caught_up = {}, None, False
            self.revisions.clear()
            self.position = 0
            return True

        async for change in bucket.watch(stop, 0, list(self._planner.base), begins):
            if isinstance(change, CaughtUp):
                if fresh is not None:
                    self.files, self.table, fresh = fresh, table, None
                self.is_caught_up = True
                self.part_heard_at = None
                self._wake.set()
                continue
            self.position = max(self.position, change.revision)
            target = self.files if fresh is None else fresh
            if isinstance(change, BucketEntry) and change.key == manifest.COMPLETE:
                table = self._read_table_id(change)
                self.table = table if fresh is None else self.table
                self.part_heard_at = None
                self._wake.set()
                continue
            self.part_heard_at = self._clock.monotonic()
            if isinstance(change, BucketEntry):
                self._apply_entry(target, change)
                self.removed.discard(change.key)
            else:
                target.pop(change.key, None)
                self.revisions.pop(change.key, None)
                if change.revision:
                    self.removed.add(change.key)

    def _read_table_id(self, entry: BucketEntry) -> TableId:
        self.revisions[entry.key] = entry.revision
        try:
            return decode_table_id(entry.value)
        except PeerError as error:
            self._log.warning("The id of the manifest is ignored: %s", error.reason)
            return TableId()

    def _apply_entry(self, target: dict[str, SharedItem], entry: BucketEntry) -> None:
        if manifest.shared_file_kind(entry.key) is None:
            self._log.warning("Path outside the catalogue in the manifest ignored: %s", printable(entry.key))
            return
        self.revisions[entry.key] = entry.revision
        try:
            target[entry.key] = manifest.decode_item(entry.value)
        except PeerError as error:
            self._log.warning("Manifest entry of %s ignored: %s", printable(entry.key), error.reason)

    def is_whole(self) -> bool:
        """False while the rest of a version is still to arrive."""
        heard_at = self.part_heard_at
        return heard_at is None or self._clock.monotonic() - heard_at >= WHOLE_WITHIN_S

    def bucket(self) -> Bucket:
        """The manifest's bucket; `ClusterUnavailable` before the first connection."""
        if self._bucket is None:
            raise ClusterUnavailable("the manifest has not been opened yet")
        return self._bucket

    def store(self) -> FileStore:
        """The store of all contents; `ClusterUnavailable` before the first connection."""
        if self._store is None:
            raise ClusterUnavailable("the shared files have not been opened yet")
        return self._store

    async def write(self, key: str, value: bytes, revision: int) -> None:
        """Writes an entry in place of the one with `revision`; 0 when there must be none."""
        if revision:
            self.revisions[key] = await self.bucket().update(key, value, revision)
        else:
            self.revisions[key] = await self.bucket().create(key, value)

    async def end_version(self) -> TableId | None:
        """Tells the other nodes that the published files are one version. Returns the manifest's id."""
        table = self.table
        if table is None or not table.id:
            last_revision = max(self.revisions.values(), default=0)
            table = replace(table_id_from_copy(self._planner.copy, self._entropy), restored_at=last_revision)
        try:
            key = manifest.COMPLETE
            await self.write(key, encode_table_id(table), self.revisions.get(key, 0))
        except CoordinationError as error:
            log.debug("the end of a version is not written yet: %s", error)
        else:
            self.has_open_version, self.table = False, table
        return self.table
