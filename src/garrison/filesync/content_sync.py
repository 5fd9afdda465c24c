"""Moves the contents of shared files to and from the engine in the background, so that a large file delays no other."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError
from garrison.core.tasks import first_of, start
from garrison.filesync.local_store import LocalStore
from garrison.filesync.manifest import PublishFile, SharedItem, Step, Tree, WriteFile
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.planner import find_blocked_paths

ROUND_WAITS_S = 1.0
"""Time for which a round waits for the contents that it has asked for. Later ones wake another round."""

SMALL_BYTES = 64 << 10
MAX_SMALL, MAX_LARGE = 16, 4
"""Contents that move at the same time, up to SMALL_BYTES and above. Others wait, the smallest first."""


class ContentSync:
    """The contents that the present steps need. `wake` is set when one has arrived after its round."""

    def __init__(self, manifest: ManifestSync, disk: LocalStore, clock: Clock, wake: asyncio.Event) -> None:
        self._manifest = manifest
        self._disk = disk
        self._clock = clock
        self._wake = wake
        self._small, self._large = asyncio.Semaphore(MAX_SMALL), asyncio.Semaphore(MAX_LARGE)
        self._moves: dict[tuple[type[Step], str], asyncio.Task[bytes | GarrisonError]] = {}
        self._keys: dict[Step, tuple[type[Step], str]] = {}
        self._is_waiting = False
        self.paths: dict[str, str] = {}
        """Digest -> path, of the contents that the last round needed."""

    async def start_transfers(self, steps: Sequence[Step], local: Tree) -> set[str]:
        """Start the transfers of these steps and end all others. Return the paths whose steps must wait."""
        items: dict[Step, SharedItem] = {step: step.item for step in steps if isinstance(step, WriteFile)}
        items |= {step: local[step.path] for step in steps if isinstance(step, PublishFile)}
        self.paths = {item.digest: step.path for step, item in items.items()}
        keys = self._keys = {step: (type(step), item.digest) for step, item in items.items()}
        await self._end(self._moves.keys() - keys.values())
        started = []
        for step in sorted(items, key=lambda step: items[step].size):
            if keys[step] not in self._moves:
                self._moves[keys[step]] = task = start(
                    self._transfer_content(step, items[step]), name="shared content"
                )
                started.append(task)
        if started:
            self._is_waiting = True
            try:
                await first_of(asyncio.wait(started), self._clock.sleep(ROUND_WAITS_S))
            finally:
                self._is_waiting = False
        return find_blocked_paths(
            steps, {step.path for step, key in keys.items() if not self._moves[key].done()}
        )

    async def _transfer_content(self, step: Step, item: SharedItem) -> bytes | GarrisonError:
        try:
            async with self._small if item.size <= SMALL_BYTES else self._large:
                if isinstance(step, WriteFile):
                    content = await self._manifest.store().get(item.digest)
                else:
                    await self._manifest.store().put(await asyncio.to_thread(self._disk.read, step.path))
                    content = b""
        except GarrisonError as error:
            return error
        if not self._is_waiting:
            self._wake.set()
        return content

    def result(self, step: Step) -> bytes | None:
        """Return the fetched content of a `WriteFile` that is not late; else None. Raises the transfer's error."""
        if step not in self._keys:
            return None
        outcome = self._moves[self._keys[step]].result()
        if isinstance(outcome, GarrisonError):
            raise outcome
        return outcome if isinstance(step, WriteFile) else None

    async def release(self, late: set[str]) -> None:
        """Forget the finished transfers, except those of `late` paths. The next round repeats a failed one."""
        await self._end(
            {key for key, task in self._moves.items() if task.done() and self.paths[key[1]] not in late}
        )

    async def end(self) -> None:
        """End all transfers."""
        await self._end(set(self._moves))

    async def _end(self, keys: set[tuple[type[Step], str]]) -> None:
        tasks = [self._moves.pop(key) for key in keys]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
