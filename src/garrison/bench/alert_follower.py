"""Reads the managers' alert files while they grow, also over their rotation."""

from __future__ import annotations

import asyncio
import io
import time
from pathlib import Path

from garrison.bench.load.marks import MarkReader
from garrison.core.tasks import TaskSet

POLL_INTERVAL_S = 0.005
READ_BYTES = 4 * 1024 * 1024


class AlertFollower:
    """Reads data that is appended to the files after the start. Missing files are read once they exist."""

    def __init__(self, run: str, paths: list[Path]) -> None:
        self._files = [_FollowedFile(path) for path in paths]
        self.reader = MarkReader(run)
        self._task_set = TaskSet("alerts")

    def begin(self) -> None:
        """Read the files until `end`."""
        self._task_set.start(self._poll_forever(), name="follow")

    async def end(self) -> None:
        """Read the files a last time, and stop."""
        await self._task_set.end()
        self.poll()

    async def _poll_forever(self) -> None:
        while True:
            self.poll()
            await asyncio.sleep(POLL_INTERVAL_S)

    def poll(self) -> None:
        """Read new data from all files."""
        for file in self._files:
            while data := file.read():
                self.reader.feed(data, time.monotonic())


class _FollowedFile:
    """One file, read from its current end."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: io.FileIO | None = None
        self._number = 0
        self._open(at_end=True)

    def _open(self, *, at_end: bool) -> None:
        try:
            self._file = self._path.open("rb", buffering=0)
        except OSError:
            return
        self._number = self._path.stat().st_ino
        if at_end:
            self._file.seek(0, io.SEEK_END)

    def read(self) -> bytes:
        """Return the appended data; empty if there is none."""
        if self._file is None:
            self._open(at_end=False)
        if self._file is None:
            return b""
        data = self._file.read(READ_BYTES)
        if data or not self._was_replaced():
            return data or b""
        rest = self._file.read(READ_BYTES)
        if not rest:
            self._file.close()
            self._file = None
            return self.read()
        return rest

    def _was_replaced(self) -> bool:
        try:
            return self._path.stat().st_ino != self._number
        except OSError:
            return False
