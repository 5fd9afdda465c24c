"""Maintains a local copy of the manifest, the cluster engine's list of all shared files and their SHA-256 digests.

The master writes the key `COMPLETE` after the last file of a version. The other nodes wait for it, so that agents never
get half of a version.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import replace

from garrison.coordination.link import TIMELINE_KEY, Bucket, BucketEntry, CaughtUp, ClusterLink, FileStore
from garrison.coordination.table_id import (
    TableId,
    decode_table_id,
    encode_table_id,
    get_stored_table_id,
    new_id_for_table_restored_from_copy,
)
from garrison.coordination.timeline import Marks, advance_marks
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError
from garrison.core.log import ClusterAdapter, printable
from garrison.core.tasks import Stop, keep_bucket_watch_running
from garrison.filesync import manifest
from garrison.filesync.manifest import SharedItem
from garrison.filesync.planner import SharedPlanner

VERSION_COMPLETE_TIMEOUT_S = 10.0
"""How long a node waits for the master's end marker after the last manifest change, before it applies the changes
anyway.

A master that died while publishing, or that runs an older release, never writes the marker.
"""

log = logging.getLogger(__name__)


class ManifestSync:
    """This node's live copy of the manifest of shared files.

    The `wake` event is set when the manifest has changed, to trigger a sync round.
    """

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
        """The last known revision of each existing manifest entry."""
        self.position = 0
        """The last revision that this node has read, including deletions."""
        self.marks: Marks = ()
        """The marks of the manifest's timeline."""
        self.removed_at: dict[str, int] = {}
        """The revision of each deletion that this connection has delivered."""
        self.removed: set[str] = set()
        """Paths that somebody deleted on purpose, here or on the master."""
        self.is_caught_up = False
        self.has_open_version = False
        """True while this master has published files and not yet written the end of their version."""
        self.last_entry_received_at: float | None = None
        """Monotonic time when the latest entry of an unfinished manifest version arrived; None if no version is
        unfinished.
        """
        self._bucket: Bucket | None = None
        self._store: FileStore | None = None

    async def run(self, stop: Stop) -> None:
        """Watch the manifest and update the local copy until `stop` is set."""
        await keep_bucket_watch_running(self._clock, self._open_and_watch, stop, name="manifest")

    async def _open_and_watch(self, stop: Stop) -> None:
        self._bucket = await self._link.open_bucket("manifest")
        self._store = await self._link.open_file_store("shared")
        await self._watch_bucket(self._bucket, stop)

    async def _watch_bucket(self, bucket: Bucket, stop: Stop) -> None:
        fresh: dict[str, SharedItem] | None = {}
        table: TableId | None = None

        async def reset_state_on_new_connection() -> bool:
            """Reset the local state, so that the whole manifest is read again.

            A new connection may reach a cluster engine with different data.
            """
            nonlocal fresh, table
            fresh, table, self.is_caught_up = {}, None, False
            self.revisions.clear()
            self.removed_at.clear()
            self.position = 0
            try:
                stored = await get_stored_table_id(bucket, manifest.COMPLETE)
            except PeerError:  # the watch reports it
                stored = TableId()
            self.marks = await self._planner.copy.read_marks(bucket, stored)
            return True

        async for change in bucket.watch(stop, 0, list(self._planner.base), reset_state_on_new_connection):
            if isinstance(change, CaughtUp):
                if fresh is not None:
                    self.files, self.table, fresh = fresh, table, None
                self.is_caught_up = True
                self.last_entry_received_at = None
                self._wake.set()
                continue
            self.position = max(self.position, change.revision)
            if change.key == TIMELINE_KEY:
                self.marks = (
                    advance_marks(self.marks, change) if isinstance(change, BucketEntry) else self.marks
                )
                continue
            target = self.files if fresh is None else fresh
            if isinstance(change, BucketEntry) and change.key == manifest.COMPLETE:
                table = self._read_table_id(change)
                self.table = table if fresh is None else self.table
                self.last_entry_received_at = None
                self._wake.set()
                continue
            self.last_entry_received_at = self._clock.monotonic()
            if isinstance(change, BucketEntry):
                self._decode_entry_into_file_map(target, change)
                self.removed.discard(change.key)
            else:
                target.pop(change.key, None)
                self.revisions.pop(change.key, None)
                if change.revision:
                    self.removed.add(change.key)
                    self.removed_at[change.key] = change.revision

    def _read_table_id(self, entry: BucketEntry) -> TableId:
        self.revisions[entry.key] = entry.revision
        try:
            return decode_table_id(entry.value)
        except PeerError as error:
            self._log.warning("The id of the manifest is ignored: %s", error.reason)
            return TableId()

    def _decode_entry_into_file_map(self, files_by_path: dict[str, SharedItem], entry: BucketEntry) -> None:
        if manifest.shared_file_kind(entry.key) is None:
            self._log.warning("Path outside the catalogue in the manifest ignored: %s", printable(entry.key))
            return
        self.revisions[entry.key] = entry.revision
        try:
            files_by_path[entry.key] = manifest.decode_manifest_entry(entry.value)
        except PeerError as error:
            self._log.warning("Manifest entry of %s ignored: %s", printable(entry.key), error.reason)

    def is_version_complete(self) -> bool:
        """Return True if the master has finished publishing its current set of file changes.

        Also return True if no change has arrived for VERSION_COMPLETE_TIMEOUT_S.
        """
        received_at = self.last_entry_received_at
        return received_at is None or self._clock.monotonic() - received_at >= VERSION_COMPLETE_TIMEOUT_S

    def get_bucket(self) -> Bucket:
        """Return the manifest's key-value bucket. Raises `ClusterUnavailable` before the first connection."""
        if self._bucket is None:
            raise ClusterUnavailable("the manifest has not been opened yet")
        return self._bucket

    def get_content_store(self) -> FileStore:
        """Return the store that holds the contents of the shared files.

        Raises `ClusterUnavailable` before the first connection.
        """
        if self._store is None:
            raise ClusterUnavailable("the shared files have not been opened yet")
        return self._store

    async def write_entry(self, key: str, value: bytes, revision: int) -> None:
        """Write a manifest entry with compare-and-set against `revision`.

        A revision of 0 requires that the entry does not exist.
        """
        if revision:
            self.revisions[key] = await self.get_bucket().update(key, value, revision)
        else:
            self.revisions[key] = await self.get_bucket().create(key, value)

    async def commit_version(self) -> TableId | None:
        """Write the end marker, which signals other nodes that the published files form a complete version.

        Return the manifest's ID, or None if it has none yet.
        """
        table = self.table
        if table is None or not table.id:
            last_revision = max(self.revisions.values(), default=0)
            table = replace(
                new_id_for_table_restored_from_copy(self._planner.copy, self._entropy),
                restored_at=last_revision,
            )
        try:
            key = manifest.COMPLETE
            await self.write_entry(key, encode_table_id(table), self.revisions.get(key, 0))
        except CoordinationError as error:
            log.debug("the end of a version is not written yet: %s", error)
        else:
            self.has_open_version, self.table = False, table
        return self.table
