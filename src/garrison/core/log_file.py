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
"""Maximum number of log lines that are queued while the disk hangs."""

FILE_MODE = 0o644


class LogFile(logging.Handler):
    """A log handler that appends each record to `path` from a background thread, so that a hanging disk does not block
    the process.

    The constructor raises `OSError` if the file cannot be opened.
    """

    def __init__(self, path: Path) -> None:
        super().__init__()
        self._path = path
        self._descriptor = self._open()
        self._waiting: queue.Queue[tuple[bytes, threading.Event] | None] = queue.Queue(MAX_WAITING_LINES)
        self._is_behind = False
        self._lost = 0
        self.lost_lines = 0
        """Number of lines since the start that could not be written to the file."""
        self._thread = threading.Thread(
            target=self._write_queued_lines_until_closed, name=f"log {path.name}", daemon=True
        )
        self._thread.start()

    def _open(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, FILE_MODE)

    def emit(self, record: logging.LogRecord) -> None:
        """Queue the record for the writer thread. If the queue is full, the line is dropped and counted."""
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

    def _write_queued_lines_until_closed(self) -> None:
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
        """Append the line to the file, and return True on success.

        After a failure the file is reopened, because its disk may have been replaced.
        """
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
        """Stop the writer thread after it has written all queued lines.

        Wait at most MAX_WAIT_S, because the disk may hang.
        """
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
