"""Tails the managers' alert files, also across file rotation."""

from __future__ import annotations

import asyncio
import io
import time
from pathlib import Path

from garrison.bench.load.marks import LatencyMarkReader
from garrison.core.tasks import TaskSet

POLL_INTERVAL_S = 0.001
"""Half of this time counts as delay of each alert, so it must be small beside a node's own."""
READ_BYTES = 4 * 1024 * 1024


class AlertFollower:
    """Tails the managers' alert files, starting at their current end.

    A file that does not exist yet is read as soon as it appears.
    """

    def __init__(self, run_id: str, paths: list[Path]) -> None:
        self._files = [_FollowedFile(path) for path in paths]
        self.reader = LatencyMarkReader(run_id)
        self._task_set = TaskSet("alerts")

    def start(self) -> None:
        """Start polling the alert files in a background task."""
        self._task_set.start(self._poll_forever(), name="follow")

    async def stop(self) -> None:
        """Stop polling, then read the alert files one last time."""
        await self._task_set.cancel_all()
        self.read_new_alerts()

    async def _poll_forever(self) -> None:
        while True:
            self.read_new_alerts()
            await asyncio.sleep(POLL_INTERVAL_S)

    def read_new_alerts(self) -> None:
        """Read the newly appended data of all alert files, and feed it to the `LatencyMarkReader`."""
        for file in self._files:
            while data := file.read():
                self.reader.feed(data, time.monotonic())


class _FollowedFile:
    """Tails one file from its current end, and reopens it after rotation."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: io.FileIO | None = None
        self._inode = 0
        self._open(at_end=True)

    def _open(self, *, at_end: bool) -> None:
        try:
            self._file = self._path.open("rb", buffering=0)
        except OSError:
            return
        self._inode = self._path.stat().st_ino
        if at_end:
            self._file.seek(0, io.SEEK_END)

    def read(self) -> bytes:
        """Return the next bytes that were appended to the file, or empty bytes if nothing is new."""
        if self._file is None:
            self._open(at_end=False)
        if self._file is None:
            return b""
        data = self._file.read(READ_BYTES)
        if data or not self._was_rotated():
            return data or b""
        rest = self._file.read(READ_BYTES)
        if not rest:
            self._file.close()
            self._file = None
            return self.read()
        return rest

    def _was_rotated(self) -> bool:
        try:
            return self._path.stat().st_ino != self._inode
        except OSError:
            return False
