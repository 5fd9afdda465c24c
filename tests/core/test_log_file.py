"""A disk that hangs or fails does not stop the code that writes log lines."""

from __future__ import annotations

import errno
import logging
import os
from pathlib import Path

import pytest

from garrison.core import log_file
from garrison.core.log_file import LogFile


def record(text: str) -> logging.LogRecord:
    return logging.LogRecord("x", logging.INFO, "", 0, text, None, None)


def test_log_line_is_written_to_the_file_before_emit_returns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_file, "MAX_WAIT_S", 60.0)
    path = tmp_path / "ossec.log"
    path.write_text("before\n")
    handler = LogFile(path)
    for number in range(100):
        handler.emit(record(f"line {number} \udcff"))
        assert path.read_text().splitlines()[-1] == f"line {number} \\udcff"
    handler.close()
    assert path.read_text().startswith("before\nline 0 ")


@pytest.mark.parametrize("max_waiting", [1000, 10])
def test_logging_does_not_block_on_a_hanging_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, max_waiting: int
) -> None:
    """A full pipe without a reader stands for the disk, because every write to it waits."""
    monkeypatch.setattr(log_file, "MAX_WAIT_S", 0.01)
    monkeypatch.setattr(log_file, "MAX_WAITING_LINES", max_waiting)
    path = tmp_path / "pipe"
    os.mkfifo(path)
    reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    handler = LogFile(path)
    for number in range(300):
        handler.emit(record(f"{number:01000}"))
    os.set_blocking(reader, True)
    with os.fdopen(reader, "rb") as file:
        if max_waiting > 300:
            assert [int(file.readline()) for _ in range(300)] == list(range(300))
        else:
            while b"lines are missing here" not in (line := file.readline()):
                assert line
    handler.close()


def test_number_of_lines_lost_to_write_errors_is_logged_when_the_disk_recovers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_file, "MAX_WAIT_S", 60.0)
    path = tmp_path / "ossec.log"
    handler = LogFile(path)

    def refuse(descriptor: int, data: bytes) -> int:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as full:
        full.setattr(os, "write", refuse)
        handler.emit(record("one"))
        handler.emit(record("two"))
    handler.emit(record("three"))
    assert path.read_text() == "(2 lines are missing here, because the disk did not take them)\nthree\n"
    handler.close()
