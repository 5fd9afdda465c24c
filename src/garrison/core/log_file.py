"""A log file that does not block its process when the disk hangs, because a thread writes the lines.

    emit ──▶ waiting lines ──thread──▶ file

A line is usually in the file when the call returns. When the disk takes longer than MAX_WAIT_S, calls stop waiting until
all lines are written.
"""

from __future__ import annotations

import logging
import os
import queue
import threading
from pathlib import Path

MAX_WAIT_S = 0.25
"""Time for which a caller waits until its line is in the file."""

MAX_WAITING_LINES = 10_000
"""Lines that wait while the disk hangs."""

FILE_MODE = 0o644


class LogFile(logging.Handler):
    """Appends each record to `path` with one write. Raises `OSError` when the file cannot be opened."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self._path = path
        self._descriptor = self._open()
        self._waiting: queue.Queue[tuple[bytes, threading.Event] | None] = queue.Queue(MAX_WAITING_LINES)
        self._is_behind = False
        self._lost = 0
        self.lost_lines = 0
        """Lines since the start that are not in the file."""
        self._thread = threading.Thread(target=self._write_lines, name=f"log {path.name}", daemon=True)
        self._thread.start()

    def _open(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, FILE_MODE)

    def emit(self, record: logging.LogRecord) -> None:
        """Give the line to the thread. When too many lines wait, the line is lost and counted."""
        try:
            line = self.format(record).encode("utf-8", "backslashreplace") + b"\n"
        except Exception:  # noqa: BLE001  a faulty log call must not stop its caller
            self.handleError(record)
            return
        written = threading.Event()
        try:
            self._waiting.put_nowait((line, written))
        except queue.Full:
            self._lost += 1
            self.lost_lines += 1
            return
        if not self._is_behind:
            self._is_behind = not written.wait(MAX_WAIT_S)

    def _write_lines(self) -> None:
        while (queued := self._waiting.get()) is not None:
            line, written = queued
            lost, self._lost = self._lost, 0
            if lost:
                line = b"(%d lines are missing here, because the disk did not take them)\n" % lost + line
            if not self._write(line):
                self._lost += lost + 1
                self.lost_lines += 1
            if self._waiting.empty():
                self._is_behind = False
            written.set()

    def _write(self, line: bytes) -> bool:
        """True when the line was written. After a failure the file is opened again, because its disk may be replaced."""
        try:
            if self._descriptor < 0:
                self._descriptor = self._open()
            os.write(self._descriptor, line)
        except OSError:
            if self._descriptor >= 0:
                os.close(self._descriptor)
                self._descriptor = -1
            return False
        return True

    def close(self) -> None:
        """End the thread after it wrote all lines, unless the disk hangs."""
        if self._thread.is_alive():
            try:
                self._waiting.put_nowait(None)
            except queue.Full:
                return
            self._thread.join(MAX_WAIT_S)
        if not self._thread.is_alive() and self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
        super().close()
