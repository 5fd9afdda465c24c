"""Changes of shared files by tools and the API. Each returns after the change is published to the cluster."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from garrison.core.clock import Clock
from garrison.core.errors import ClusterDataLost, ClusterUnavailable, Refused
from garrison.core.log import printable
from garrison.filesync import manifest, merge, precondition
from garrison.filesync.generated_store import GeneratedFiles
from garrison.filesync.local_store import LocalStore, to_shared_item
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.step_store import StepStore
from garrison.filesync.versions import FileVersion, decode_version

PUBLISHED_WITHIN_S = 4.0
"""Time for the engine to take a change."""

PUBLISH_AGAIN_S = 0.2
"""Pause between two tries."""


class SyncedFiles(Protocol):
    """The parts of `sync.SharedFiles` that a change uses."""

    manifest: ManifestSync
    steps: StepStore
    generated: GeneratedFiles

    def is_master(self) -> bool: ...

    def is_connected(self) -> bool: ...

    def group_exists(self, name: str) -> bool: ...

    def alarm(self) -> str: ...

    async def round(self) -> None: ...


class SharedFileChanges:
    """Changes only on the master; reads on every node."""

    def __init__(self, shared: SyncedFiles, disk: LocalStore, clock: Clock) -> None:
        self._shared = shared
        self._disk = disk
        self._clock = clock
        self._lock = asyncio.Lock()
        self.urgent: set[str] = set()
        """Paths that are changing now. They are published at once, because a tool writes whole files."""

    async def create_group(self, name: str, who: str = "") -> None:
        """Creates a group with the template's `agent.conf`. `who` is the author."""
        self._require_master()
        if not merge.is_group_name(name):
            raise Refused("Incorrect format for group_id", 1722)
        if self._shared.group_exists(name):
            raise Refused(f"The group already exists: {name}", 1711)
        path, template = f"etc/shared/{name}/agent.conf", self._shared.generated.template()
        self._shared.steps.authors[path] = (to_shared_item(template).digest, who)
        with self._marking_urgent(path):
            await asyncio.to_thread(self._disk.write, path, template)
            await self._publish(lambda: path in self._shared.manifest.files)

    async def remove_group(self, name: str) -> None:
        """Deletes the group's folder on all nodes. The caller removes the group from its agents."""
        self._require_master()
        if name == merge.DEFAULT_GROUP:
            raise Refused("Default group is not deletable", 1712)
        if not self._shared.group_exists(name):
            raise Refused("The group does not exist", 1710)
        folder = f"etc/shared/{name}/"
        paths = [path for path in await asyncio.to_thread(self._disk.tree) if path.startswith(folder)]
        with self._marking_urgent(*paths):
            for path in paths:
                self._shared.manifest.removed.add(path)
                await asyncio.to_thread(self._disk.delete, path)
            await self._publish(
                lambda: not any(path.startswith(folder) for path in self._shared.manifest.files)
            )

    async def put_content(self, content: bytes) -> str:
        """Stores the content in the engine and returns its digest, for `change_file` on the master."""
        return await self._shared.manifest.store().put(content)

    async def content_of(self, digest: str) -> bytes:
        """The content that the engine has under the digest."""
        return await self._shared.manifest.store().get(digest)

    async def change_file(
        self, path: str, digest: str | None, wanted: Sequence[str] = (), who: str = ""
    ) -> None:
        """Gives the file the stored content of that digest; None deletes the file.

        `Refused` for a path that may not be shared, and 412 when the file does not meet `wanted` (see `precondition`).
        """
        self._require_master()
        if manifest.shared_file_kind(path) is None:
            raise Refused(f"{printable(path)} is not a file that nodes share", 1006)
        content = None if digest is None else await self.content_of(digest)
        with self._marking_urgent(path):
            async with self._lock:  # no other change comes between the check and the write
                if digest is not None:
                    self._shared.steps.authors[path] = (digest, who)
                await asyncio.to_thread(self._write_or_delete, path, content, wanted)
            files = self._shared.manifest
            if digest is None:
                await self._publish(lambda: path not in files.files)
            else:
                await self._publish(lambda: path in files.files and files.files[path].digest == digest)

    def _write_or_delete(self, path: str, content: bytes | None, wanted: Sequence[str]) -> None:
        if wanted and not precondition.is_met(wanted, self._disk.digest_of(path)):
            raise Refused(
                f"{printable(path)} has changed meanwhile: nothing was written", precondition.CHANGED
            )
        if content is None:
            self._shared.manifest.removed.add(path)
            self._disk.delete(path)
        else:
            self._disk.write(path, content)

    async def versions(self, path: str) -> tuple[FileVersion | None, tuple[FileVersion, ...]]:
        """The present version of a file (None when it is deleted), and its former versions, the newest first.

        `Refused` for a path that may not be shared, and for a secret.
        """
        if manifest.shared_file_kind(path) is None or path in manifest.FILES:
            raise Refused(f"{printable(path)} is not a file with versions", 1006)
        former = await self._shared.steps.versions.read(path)
        now = await self._shared.manifest.bucket().get(path)
        return (None if now is None else decode_version(now.value)), former[::-1]

    async def version(self, path: str, digest: str) -> bytes:
        """The content of a version of the file. `Refused` 1006 when the file has no such version."""
        now, former = await self.versions(path)
        if not any(
            file_version is not None and file_version.item.digest == digest for file_version in (now, *former)
        ):
            raise Refused(f"{printable(path)} has no such version", 1006)
        return await self.content_of(digest)

    @contextlib.contextmanager
    def _marking_urgent(self, *paths: str) -> Iterator[None]:
        self.urgent.update(paths)
        try:
            yield
        finally:
            self.urgent.difference_update(paths)

    async def _publish(self, is_published: Callable[[], bool]) -> None:
        """Runs rounds until `is_published`, so that an acknowledged change is never lost.

        Several rounds may be needed: a new master can have the lease before the engine's other tables have a leader.
        """
        until = self._clock.monotonic() + PUBLISHED_WITHIN_S
        await self._shared.round()
        while not is_published():
            self._require_master()
            if not self._shared.is_connected() or self._clock.monotonic() >= until:
                if alarm := self._shared.alarm():
                    raise ClusterDataLost(alarm)
                raise ClusterUnavailable(
                    "the change is on this node's disk, but the cluster engine has not taken it yet"
                )
            await self._clock.sleep(PUBLISH_AGAIN_S)
            await self._shared.round()

    def _require_master(self) -> None:
        if not self._shared.is_master():
            raise Refused("Groups are changed on the master node", 3013)
