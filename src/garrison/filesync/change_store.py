"""Changes shared files on behalf of tools and the API. Each call returns after its change is published to the cluster."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from garrison.core.clock import Clock
from garrison.core.errors import ClusterDataLost, ClusterUnavailable, ContentMissing, Refused
from garrison.core.log import printable
from garrison.filesync import manifest, merge, precondition
from garrison.filesync.generated_store import GeneratedFiles
from garrison.filesync.local_store import LocalStore, compute_digest_and_size
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.step_store import StepStore
from garrison.filesync.versions import FileVersion, decode_version

PUBLISH_TIMEOUT_S = 4.0
"""Timeout for publishing a file change to the cluster engine."""

PUBLISH_RETRY_DELAY_S = 0.2
"""Delay between two attempts to publish a file change."""


class SyncedFiles(Protocol):
    """The interface of `sync.SharedFiles` that `SharedFileChanges` needs."""

    manifest: ManifestSync
    steps: StepStore
    generated: GeneratedFiles

    def is_master(self) -> bool: ...

    def is_connected(self) -> bool: ...

    def group_exists(self, name: str) -> bool: ...

    def data_loss_alarm(self) -> str: ...

    async def run_sync_round(self) -> None: ...


class SharedFileChanges:
    """Changes the cluster's shared files and agent groups on behalf of tools and the API.

    Changes work only on the master, but every node can read file versions.
    """

    def __init__(self, shared: SyncedFiles, disk: LocalStore, clock: Clock) -> None:
        self._shared = shared
        self._disk = disk
        self._clock = clock
        self._lock = asyncio.Lock()
        self.urgent_paths: set[str] = set()
        """Paths that a tool is changing now. They are published without debouncing, because a tool writes whole files."""
        self.on_file_change: Callable[[str, str | None, str], None] = lambda path, digest, author: None
        """Gets the path, the new digest and the author of each file that `change_file` has written or deleted."""

    async def create_group(self, name: str, author: str = "") -> None:
        """Create an agent group whose `agent.conf` is a copy of the template."""
        self._require_master()
        if not merge.is_group_name(name):
            raise Refused("Incorrect format for group_id", 1722)
        if self._shared.group_exists(name):
            raise Refused(f"The group already exists: {name}", 1711)
        path, template = f"etc/shared/{name}/agent.conf", self._shared.generated.read_agent_conf_template()
        self._shared.steps.authors[path] = (compute_digest_and_size(template).digest, author)
        with self._bypassing_debounce(path):
            await asyncio.to_thread(self._disk.write, path, template)
            await self._sync_until_published(lambda: path in self._shared.manifest.files)

    async def remove_group(self, name: str) -> None:
        """Delete the agent group's folder on all nodes. The caller must unassign the group's agents."""
        self._require_master()
        if name == merge.DEFAULT_GROUP:
            raise Refused("Default group is not deletable", 1712)
        if not self._shared.group_exists(name):
            raise Refused("The group does not exist", 1710)
        folder = f"etc/shared/{name}/"
        paths = [path for path in await asyncio.to_thread(self._disk.scan_files) if path.startswith(folder)]
        with self._bypassing_debounce(*paths):
            for path in paths:
                self._shared.manifest.removed.add(path)
                await asyncio.to_thread(self._disk.delete, path)
            await self._sync_until_published(
                lambda: not any(path.startswith(folder) for path in self._shared.manifest.files)
            )

    async def upload_file_content(self, content: bytes) -> str:
        """Store the content in the cluster engine, and return its digest for a later `change_file` on the master."""
        return await self._shared.manifest.get_content_store().put(content)

    async def download_file_content(self, digest: str) -> bytes:
        """Return the file content that the cluster engine stores under the digest."""
        return await self._shared.manifest.get_content_store().get(digest)

    async def change_file(
        self, path: str, digest: str | None, preconditions: Sequence[str] = (), author: str = ""
    ) -> None:
        """Replace a shared file with the content stored under `digest`, or delete the file if `digest` is None.

        Raises `Refused` if the path is not a shared file. Raises `Refused` with code 412 if the current file does not
        meet `preconditions` (see the `precondition` module).
        """
        self._require_master()
        if manifest.shared_file_kind(path) is None:
            raise Refused(f"{printable(path)} is not a file that nodes share", 1006)
        content = None if digest is None else await self.download_file_content(digest)
        with self._bypassing_debounce(path):
            async with self._lock:  # no other change comes between the check and the write
                if digest is not None:
                    self._shared.steps.authors[path] = (digest, author)
                await asyncio.to_thread(self._write_or_delete_local_file, path, content, preconditions)
                self.on_file_change(path, digest, author)
            files = self._shared.manifest
            if digest is None:
                await self._sync_until_published(lambda: path not in files.files)
            else:
                await self._sync_until_published(
                    lambda: path in files.files and files.files[path].digest == digest
                )

    def _write_or_delete_local_file(
        self, path: str, content: bytes | None, preconditions: Sequence[str]
    ) -> None:
        if preconditions and not precondition.is_precondition_met(
            preconditions, self._disk.read_digest(path)
        ):
            raise Refused(
                f"{printable(path)} has changed meanwhile: nothing was written",
                precondition.PRECONDITION_FAILED,
            )
        if content is None:
            self._shared.manifest.removed.add(path)
            self._disk.delete(path)
        else:
            self._disk.write(path, content)

    async def list_versions(self, path: str) -> tuple[FileVersion | None, tuple[FileVersion, ...]]:
        """Return a shared file's current version (None if it is deleted) and its former versions, newest first.

        Raises `Refused` if the path is not a shared file, or if the file is a secret, which has no version history.
        """
        if manifest.shared_file_kind(path) is None or path in manifest.FILES:
            raise Refused(f"{printable(path)} is not a file with versions", 1006)
        former = await self._shared.steps.versions.read(path)
        current_entry = await self._shared.manifest.get_bucket().get(path)
        return (None if current_entry is None else decode_version(current_entry.value)), former[::-1]

    async def get_version_content(self, path: str, digest: str) -> bytes:
        """Return the content of the file's version with this digest.

        Raises `Refused` (code 1006) if there is no such version.
        """
        current, former = await self.list_versions(path)
        if not any(
            file_version is not None and file_version.item.digest == digest
            for file_version in (current, *former)
        ):
            raise Refused(f"{printable(path)} has no such version", 1006)
        try:
            return await self.download_file_content(digest)
        except ContentMissing as error:
            raise Refused("the cluster engine has lost the content of this version", 1006) from error

    @contextlib.contextmanager
    def _bypassing_debounce(self, *paths: str) -> Iterator[None]:
        self.urgent_paths.update(paths)
        try:
            yield
        finally:
            self.urgent_paths.difference_update(paths)

    async def _sync_until_published(self, is_published: Callable[[], bool]) -> None:
        """Run sync rounds until `is_published` returns True, so that an acknowledged change is never lost.

        Several rounds may be needed right after a failover, while the NATS buckets are still electing their leaders.
        A manifest that is not read yet proves nothing, because every file looks deleted in it.
        """
        deadline = self._clock.monotonic() + PUBLISH_TIMEOUT_S
        await self._shared.run_sync_round()
        while not (self._shared.manifest.is_caught_up and is_published()):
            self._require_master()
            if not self._shared.is_connected() or self._clock.monotonic() >= deadline:
                if alarm := self._shared.data_loss_alarm():
                    raise ClusterDataLost(alarm)
                raise ClusterUnavailable(
                    "the change is on this node's disk, but the cluster engine has not taken it yet"
                )
            await self._clock.sleep(PUBLISH_RETRY_DELAY_S)
            await self._shared.run_sync_round()

    def _require_master(self) -> None:
        if not self._shared.is_master():
            raise Refused("Groups are changed on the master node", 3013)
