"""Carries out the steps of a plan: publishes files of the master's disk, and updates the disks of other nodes."""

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
from garrison.filesync.local_store import REPLACED, LocalStore, to_shared_item
from garrison.filesync.manifest import DeleteFile, PublishFile, SharedItem, Step, WithdrawFile, WriteFile
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.planner import SharedPlanner
from garrison.filesync.version_store import VersionStore
from garrison.filesync.versions import ChangeStamp, FileVersion, encode_version


class WriteFaults:
    """Files that this node cannot write: path -> reason."""

    def __init__(self, sync_log: ClusterAdapter) -> None:
        self._log = sync_log
        self.last: dict[str, str] = {}
        """The faults of the last complete round."""
        self.present: dict[str, str] = {}
        """The faults of the round that is under way."""

    def note(self, path: str, error: StoreError) -> None:
        """Adds a fault. The log names each fault once, the status names it while it lasts."""
        if self.last.get(path) != error.reason:
            self._log.error("Error synchronizing %s, which is tried again: %s", printable(path), error)
        self.present[path] = error.reason


class StepStore:
    """The effects of the steps on disk, manifest and base."""

    def __init__(
        self,
        link: ClusterLink,
        disk: LocalStore,
        manifest_sync: ManifestSync,
        planner: SharedPlanner,
        faults: WriteFaults,
        clock: Clock,
        is_master: Callable[[], bool],
        sync_log: ClusterAdapter,
    ) -> None:
        self._node_name = link.node_name
        self._disk = disk
        self._manifest = manifest_sync
        self._planner = planner
        self._faults = faults
        self._clock = clock
        self._is_master = is_master
        self._log = sync_log
        self.versions = VersionStore(link)
        self.authors: dict[str, tuple[str, str]] = {}
        """Path -> digest and author of a change by a tool, until it is published."""

    async def carry_out(self, step: Step, revision: int, contents: ContentSync) -> bool:
        """True when the step is done. A failure is logged, and the next round tries again.

        A node that lost the lease during a round publishes nothing more. Its last write fails in the engine, because it
        replaces only the revision that the plan was made for.
        """
        is_publishing = isinstance(step, PublishFile | WithdrawFile)
        if is_publishing and not self._is_master():
            return False
        try:
            await self.do(step, revision, contents.result(step))
        except (KeyTaken, WrongRevision):
            self._log.info("%s was changed meanwhile: comparing again", printable(step.path))
            return False
        except StoreError as error:
            self._faults.note(step.path, error)
            return False
        except (CoordinationError, PeerError) as error:
            self._log.error("Error synchronizing %s: %s", printable(step.path), error)
            return False
        if is_publishing:
            self._manifest.has_open_version = True
        return True

    async def do(self, step: Step, revision: int, content: bytes | None = None) -> None:
        """Carries out one step and raises its errors.

        `revision` is that of the manifest's entry, 0 for none. `content` is the fetched content of a `WriteFile`.
        """
        path, base = step.path, self._planner.base
        match step:
            case PublishFile():
                content = await asyncio.to_thread(self._disk.read, path)
                item = to_shared_item(content)
                await self._manifest.store().put(content)
                former = await self._manifest.bucket().get(path) if revision else None
                entry = encode_version(FileVersion(item=item, stamp=self._make_change_stamp(path, item)))
                await self._manifest.write(path, entry, revision)
                self._manifest.files[path] = base[path] = item
                await self._save_previous_version(path, former)
            case WithdrawFile():
                former = await self._manifest.bucket().get(path)
                await self._manifest.bucket().delete(path, revision or None)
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
                self._warn_of_edit(path, edited)
            case DeleteFile(edited=edited):
                await self._back_up_local_content(path)
                await asyncio.to_thread(self._disk.delete, path)
                base.pop(path, None)
                self._warn_of_edit(path, edited)

    def _make_change_stamp(self, path: str, item: SharedItem) -> ChangeStamp:
        """The author is empty when the file was edited on this disk."""
        digest, who = self.authors.pop(path, ("", ""))
        at = round(self._clock.now().timestamp(), 3)
        return ChangeStamp(at=at, who=who if digest == item.digest else "", node=self._node_name)

    async def _save_previous_version(self, path: str, former: BucketEntry | None) -> None:
        """Keeps the former content as a version, unless the file is a secret."""
        if former is not None and path not in manifest.FILES:
            await self.versions.keep(path, former.value, self._manifest.files, self._manifest.store())

    async def _back_up_local_content(self, path: str) -> None:
        """Keeps a content that did not come from the cluster, because this disk may have the only copy."""
        if await asyncio.to_thread(self._disk.back_up_file, path, self._planner.base.get(path)):
            self._log.info("This node's own %s is kept in %s", printable(path), REPLACED)

    def _warn_of_edit(self, path: str, is_edited: bool) -> None:
        if is_edited:
            self._log.warning(
                "%s was changed on this node and is put back: shared files are edited on the master",
                printable(path),
            )
