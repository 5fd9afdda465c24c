"""Caches the files that restricted nodes are reading, so that a gateway loads each file once and not for every chunk."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from garrison.coordination.gateway.message import LONG_POLL_S
from garrison.coordination.link import MAX_FILE_BYTES, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.tasks import start_task, wait_for_first

FILE_CACHE_TTL_S = 30.0
"""A cached file is evicted after this time without a request."""

MAX_CACHED_BYTES = 2 * MAX_FILE_BYTES
"""The size limit of the file cache. Beyond it, the least recently requested file is evicted."""

MAX_CONCURRENT_LOADS = 32
"""The maximum number of files that load concurrently.

A request for another file fails, and the restricted node retries.
"""


@dataclass(slots=True)
class _RecentFile:
    load: asyncio.Task[bytes | CoordinationError]
    used_at: float = 0.0

    @property
    def size_bytes(self) -> int:
        content = self.load.result() if self.load.done() else b""
        return len(content) if isinstance(content, bytes) else 0


class RecentFiles:
    """A gateway's in-memory cache of the files that it has loaded, or is loading, from the cluster engine."""

    def __init__(self, link: ClusterLink, clock: Clock) -> None:
        self._link = link
        self._clock = clock
        self._files: dict[tuple[str, str], _RecentFile] = {}

    async def get(self, store: str, digest: str) -> bytes:
        """Return a file's content, loading it if it is not cached.

        Raises `ClusterUnavailable` if loading takes longer than LONG_POLL_S; the load then continues.
        """
        key = store, digest
        if (file := self._files.get(key)) is None:
            if sum(not other.load.done() for other in self._files.values()) >= MAX_CONCURRENT_LOADS:
                raise ClusterUnavailable("the gateway is loading too many files")
            file = self._files[key] = _RecentFile(
                start_task(self._download_file_or_return_error(store, digest), name="gateway file")
            )
        file.used_at = self._clock.monotonic()
        if not file.load.done():
            await wait_for_first(file.load, self._clock.sleep(LONG_POLL_S))
        if not file.load.done():
            raise ClusterUnavailable("the gateway is still loading the file")
        content = file.load.result()
        if isinstance(content, CoordinationError):
            self._files.pop(key, None)
            raise content
        return content

    async def _download_file_or_return_error(self, store: str, digest: str) -> bytes | CoordinationError:
        try:
            content = await (await self._link.open_file_store(store)).get(digest)
        except CoordinationError as error:
            return error
        self.evict_files(len(content))
        return content

    def evict_files(self, new_bytes: int = 0) -> None:
        """Evict idle files from the cache.

        Also evict the least recently used files until there is room for `new_bytes` more bytes.
        """
        since, total_bytes = self._clock.monotonic() - FILE_CACHE_TTL_S, new_bytes
        for key, file in sorted(self._files.items(), key=lambda item: -item[1].used_at):
            total_bytes += file.size_bytes
            if file.load.done() and (file.used_at < since or total_bytes > MAX_CACHED_BYTES):
                del self._files[key]

    async def close(self) -> None:
        """Cancel all running file loads and empty the cache."""
        loads = [file.load for file in self._files.values()]
        self._files.clear()
        for load in loads:
            load.cancel()
        await asyncio.gather(*loads, return_exceptions=True)
