"""Transfers the contents of shared files to and from the cluster engine in the background, so that a large file does
not delay other files.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError
from garrison.core.tasks import start_task, wait_for_first
from garrison.filesync.local_store import LocalStore
from garrison.filesync.manifest import PublishFile, SharedItem, Step, Tree, WriteFile
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.planner import find_paths_waiting_for_transfers

ROUND_TRANSFER_WAIT_S = 1.0
"""How long a sync round waits for the transfers that it started.

A transfer that finishes later triggers another round.
"""

SMALL_BYTES = 64 << 10
MAX_SMALL, MAX_LARGE = 16, 4
"""Maximum concurrent transfers of small files (up to SMALL_BYTES) and of large files. Further files wait, smallest
first.
"""


class ContentSync:
    """Uploads and downloads the contents of shared files in the background, as the current file sync plan requires.

    If a transfer finishes after the sync round that started it, the `wake` event is set to trigger another round.
    """

    def __init__(self, manifest: ManifestSync, disk: LocalStore, clock: Clock, wake: asyncio.Event) -> None:
        self._manifest = manifest
        self._disk = disk
        self._clock = clock
        self._wake = wake
        self._small, self._large = asyncio.Semaphore(MAX_SMALL), asyncio.Semaphore(MAX_LARGE)
        self._transfers: dict[tuple[type[Step], str], asyncio.Task[bytes | GarrisonError]] = {}
        self._keys: dict[Step, tuple[type[Step], str]] = {}
        self._is_waiting = False
        self.paths_by_digest: dict[str, str] = {}
        """Maps the digest of each content that the last sync round needed to its file path."""

    async def start_transfers(self, sync_steps: Sequence[Step], local_files: Tree) -> set[str]:
        """Start the content transfers for these sync steps, and cancel all other transfers.

        Return the paths whose steps must wait for a transfer.
        """
        items: dict[Step, SharedItem] = {
            step: step.item for step in sync_steps if isinstance(step, WriteFile)
        }
        items |= {step: local_files[step.path] for step in sync_steps if isinstance(step, PublishFile)}
        self.paths_by_digest = {item.digest: step.path for step, item in items.items()}
        keys = self._keys = {step: (type(step), item.digest) for step, item in items.items()}
        await self._cancel_transfers(self._transfers.keys() - keys.values())
        started = []
        for step in sorted(items, key=lambda step: items[step].size):
            if keys[step] not in self._transfers:
                self._transfers[keys[step]] = task = start_task(
                    self._upload_or_download_content(step, items[step]), name="shared content"
                )
                started.append(task)
        if started:
            self._is_waiting = True
            try:
                await wait_for_first(asyncio.wait(started), self._clock.sleep(ROUND_TRANSFER_WAIT_S))
            finally:
                self._is_waiting = False
        return find_paths_waiting_for_transfers(
            sync_steps, {step.path for step, key in keys.items() if not self._transfers[key].done()}
        )

    async def _upload_or_download_content(
        self, sync_step: Step, file_metadata: SharedItem
    ) -> bytes | GarrisonError:
        try:
            async with self._small if file_metadata.size <= SMALL_BYTES else self._large:
                if isinstance(sync_step, WriteFile):
                    content = await self._manifest.get_content_store().get(file_metadata.digest)
                else:
                    await self._manifest.get_content_store().put(
                        await asyncio.to_thread(self._disk.read, sync_step.path)
                    )
                    content = b""
        except GarrisonError as error:
            return error
        if not self._is_waiting:
            self._wake.set()
        return content

    def get_downloaded_content(self, sync_step: Step) -> bytes | None:
        """Return the downloaded content for a `WriteFile` step, or None for other steps.

        Call this method only after the step's transfer has finished. If the transfer failed, its error is raised.
        """
        if sync_step not in self._keys:
            return None
        outcome = self._transfers[self._keys[sync_step]].result()
        if isinstance(outcome, GarrisonError):
            raise outcome
        return outcome if isinstance(sync_step, WriteFile) else None

    async def drop_finished_transfers(self, delayed_paths: set[str]) -> None:
        """Drop the finished transfers, except those of `delayed_paths`. The next sync round repeats a failed transfer."""
        await self._cancel_transfers(
            {
                key
                for key, task in self._transfers.items()
                if task.done() and self.paths_by_digest[key[1]] not in delayed_paths
            }
        )

    async def cancel_all(self) -> None:
        """Cancel all content transfers."""
        await self._cancel_transfers(set(self._transfers))

    async def _cancel_transfers(self, keys: set[tuple[type[Step], str]]) -> None:
        tasks = [self._transfers.pop(key) for key in keys]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
