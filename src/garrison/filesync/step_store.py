"""Applies the steps of a sync plan: publishes files from the master's disk, and updates the disks of the other nodes."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Callable

from garrison.coordination.link import BucketEntry, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, KeyTaken, PeerError, StoreError, WrongRevision
from garrison.core.log import ClusterAdapter, printable
from garrison.filesync import manifest
from garrison.filesync.content_sync import ContentSync
from garrison.filesync.local_store import BACKUP_FOLDER, LocalStore, compute_digest_and_size
from garrison.filesync.manifest import DeleteFile, PublishFile, SharedItem, Step, WithdrawFile, WriteFile
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.planner import SharedPlanner
from garrison.filesync.version_store import VersionStore
from garrison.filesync.versions import ChangeStamp, FileVersion, encode_version


class WriteErrors:
    """Tracks the shared files that this node failed to write, with the reason for each."""

    def __init__(self, sync_log: ClusterAdapter) -> None:
        self._log = sync_log
        self.last_round: dict[str, str] = {}
        """The write errors of the last complete sync round, by path."""
        self.current_round: dict[str, str] = {}
        """The write errors of the current sync round, by path."""

    def record_error(self, path: str, error: StoreError) -> None:
        """Record a write error for the path. It is logged once, and appears in the node status while it lasts."""
        if self.last_round.get(path) != error.reason:
            self._log.error("Error synchronizing %s, which is tried again: %s", printable(path), error)
        self.current_round[path] = error.reason


class StepStore:
    """Executes the steps of a file sync plan.

    It writes or deletes local files, publishes the master's changes to the cluster's manifest, and updates the last
    synchronized state.
    """

    def __init__(
        self,
        link: ClusterLink,
        disk: LocalStore,
        manifest_sync: ManifestSync,
        planner: SharedPlanner,
        write_errors: WriteErrors,
        clock: Clock,
        is_master: Callable[[], bool],
        sync_log: ClusterAdapter,
    ) -> None:
        self._node_name = link.node_name
        self._disk = disk
        self._manifest = manifest_sync
        self._planner = planner
        self._write_errors = write_errors
        self._clock = clock
        self._is_master = is_master
        self._log = sync_log
        self.versions = VersionStore(link)
        self.authors: dict[str, tuple[str, str]] = {}
        """Maps each path that a tool changed to the new digest and the author, until the change is published."""

    async def try_apply_step(
        self, sync_step: Step, expected_revision: int, content_sync: ContentSync
    ) -> bool:
        """Apply one step of the sync plan, and return True if it succeeded.

        A failure is logged and retried in the next round.

        If this node loses the master lease during a round, it publishes no further files. Manifest writes use
        compare-and-set on `expected_revision`, so they cannot overwrite a newer change.
        """
        is_publishing = isinstance(sync_step, PublishFile | WithdrawFile)
        if is_publishing and not self._is_master():
            return False
        try:
            await self.apply_step(
                sync_step, expected_revision, content_sync.get_downloaded_content(sync_step)
            )
        except (KeyTaken, WrongRevision):
            self._log.info("%s was changed meanwhile: comparing again", printable(sync_step.path))
            return False
        except StoreError as error:
            self._write_errors.record_error(sync_step.path, error)
            return False
        except (CoordinationError, PeerError) as error:
            self._log.error("Error synchronizing %s: %s", printable(sync_step.path), error)
            return False
        if is_publishing:
            self._manifest.has_open_version = True
        return True

    async def apply_step(self, sync_step: Step, expected_revision: int, content: bytes | None = None) -> None:
        """Execute one step of the file sync plan: publish, withdraw, write or delete a shared file.

        Errors are raised to the caller.

        `expected_revision` is the revision of the file's manifest entry, or 0 if there is no entry. `content` is the
        fetched content of a `WriteFile`.
        """
        path, base = sync_step.path, self._planner.base
        match sync_step:
            case PublishFile():
                content = await asyncio.to_thread(self._disk.read, path)
                item = compute_digest_and_size(content)
                await self._manifest.get_content_store().put(content)
                former = await self._manifest.get_bucket().get(path) if expected_revision else None
                entry = encode_version(FileVersion(item=item, stamp=self._make_change_stamp(path, item)))
                await self._manifest.write_entry(path, entry, expected_revision)
                self._manifest.files[path] = base[path] = item
                await self._save_previous_version(path, former)
            case WithdrawFile():
                former = await self._manifest.get_bucket().get(path)
                await self._manifest.get_bucket().delete(path, expected_revision or None)
                self._manifest.revisions.pop(path, None)
                self._manifest.files.pop(path, None)
                base.pop(path, None)
                await self._save_previous_version(path, former)
            case WriteFile(item=item, edited=edited):
                if content is None or hashlib.sha256(content).hexdigest() != item.digest:
                    raise PeerError("content does not have the digest of the manifest")
                await self._back_up_local_content(path)
                await asyncio.to_thread(self._disk.write, path, content)
                base[path] = item
                self._warn_if_local_edit_was_reverted(path, edited)
            case DeleteFile(edited=edited):
                await self._back_up_local_content(path)
                await asyncio.to_thread(self._disk.delete, path)
                base.pop(path, None)
                self._warn_if_local_edit_was_reverted(path, edited)

    def _make_change_stamp(self, path: str, published_file: SharedItem) -> ChangeStamp:
        """Return the time, author and node of a file change.

        The author is empty if the file was edited directly on disk.
        """
        digest, author = self.authors.pop(path, ("", ""))
        timestamp = round(self._clock.now().timestamp(), 3)
        return ChangeStamp(
            at=timestamp, who=author if digest == published_file.digest else "", node=self._node_name
        )

    async def _save_previous_version(self, path: str, former_entry: BucketEntry | None) -> None:
        """Add the file's former manifest entry to its version history, unless the file is a secret."""
        if former_entry is not None and path not in manifest.FILES:
            await self.versions.save_former_version(
                path, former_entry.value, self._manifest.files, self._manifest.get_content_store()
            )

    async def _back_up_local_content(self, path: str) -> None:
        """Back up a local file whose content did not come from the cluster, because this disk may have the only copy."""
        if await asyncio.to_thread(self._disk.back_up_file, path, self._planner.base.get(path)):
            self._log.info("This node's own %s is kept in %s", printable(path), BACKUP_FOLDER)

    def _warn_if_local_edit_was_reverted(self, path: str, is_edited: bool) -> None:
        if is_edited:
            self._log.warning(
                "%s was changed on this node and is put back: shared files are edited on the master",
                printable(path),
            )
