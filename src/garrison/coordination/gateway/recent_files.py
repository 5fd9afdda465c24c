"""Keeps the files that restricted nodes are reading, so that a gateway loads each file once and not for every chunk."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from garrison.coordination.gateway.message import HELD_S
from garrison.coordination.link import MAX_FILE_BYTES, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.tasks import first_of, start

KEPT_S = 30.0
"""A file without a request for this time leaves the memory."""

MAX_KEPT_BYTES = 2 * MAX_FILE_BYTES
"""Loaded files in memory. Beyond it, the file with the oldest request leaves, and a later request loads it again."""

MAX_LOADING = 32
"""Files that load at the same time. The request for a further one fails, and the restricted node asks again."""


@dataclass(slots=True)
class _RecentFile:
    load: asyncio.Task[bytes | CoordinationError]
    used_at: float = 0.0

    @property
    def size_bytes(self) -> int:
        content = self.load.result() if self.load.done() else b""
        return len(content) if isinstance(content, bytes) else 0


class RecentFiles:
    """The files of the engine that one gateway has loaded or is loading."""

    def __init__(self, link: ClusterLink, clock: Clock) -> None:
        self._link = link
        self._clock = clock
        self._files: dict[tuple[str, str], _RecentFile] = {}

    async def get(self, store: str, digest: str) -> bytes:
        """Return the content. `ClusterUnavailable` when it takes longer than HELD_S; the load then goes on."""
        key = store, digest
        if (file := self._files.get(key)) is None:
            if sum(not other.load.done() for other in self._files.values()) >= MAX_LOADING:
                raise ClusterUnavailable("the gateway is loading too many files")
            file = self._files[key] = _RecentFile(start(self._load(store, digest), name="gateway file"))
        file.used_at = self._clock.monotonic()
        if not file.load.done():
            await first_of(file.load, self._clock.sleep(HELD_S))
        if not file.load.done():
            raise ClusterUnavailable("the gateway is still loading the file")
        content = file.load.result()
        if isinstance(content, CoordinationError):
            self._files.pop(key, None)
            raise content
        return content

    async def _load(self, store: str, digest: str) -> bytes | CoordinationError:
        try:
            content = await (await self._link.files(store)).get(digest)
        except CoordinationError as error:
            return error
        self.expire(len(content))
        return content

    def expire(self, new_bytes: int = 0) -> None:
        """Forget idle files, and make room for `new_bytes`."""
        since, total_bytes = self._clock.monotonic() - KEPT_S, new_bytes
        for key, file in sorted(self._files.items(), key=lambda item: -item[1].used_at):
            total_bytes += file.size_bytes
            if file.load.done() and (file.used_at < since or total_bytes > MAX_KEPT_BYTES):
                del self._files[key]

    async def end(self) -> None:
        """End all loads."""
        loads = [file.load for file in self._files.values()]
        self._files.clear()
        for load in loads:
            load.cancel()
        await asyncio.gather(*loads, return_exceptions=True)
