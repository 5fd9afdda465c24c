"""Counts survive a killed process, so that its next start knows the number of lost events."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from garrison.pipeline.event_counts_store import (
    FIRST_ACCEPTOR,
    HUB,
    REPORTED,
    SERVER,
    SHOWN_FOR_S,
    WRITTEN,
    EventCounts,
    KillLoss,
)


def test_a_killed_process_leaves_its_counts(tmp_path: Path) -> None:
    program = f"""
import os, pathlib
from garrison.pipeline.event_counts_store import SERVER, WRITTEN, EventCounts
counts = EventCounts(pathlib.Path({str(tmp_path / "home")!r}), pathlib.Path({str(tmp_path)!r}))
counts.note(SERVER, 100)
counts.note(WRITTEN, 93)
os.kill(os.getpid(), 9)
"""
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == -9
    counts = EventCounts(tmp_path / "home", tmp_path)
    assert counts.begin() == 7
    assert counts.begin() == 0, "reported once"


def test_each_process_of_a_node_resumes_the_counts_of_its_predecessor(tmp_path: Path) -> None:
    hub = EventCounts(tmp_path, tmp_path)
    hub.begin()
    hub.note(HUB, 5)
    for taken in (10, 20):
        EventCounts(tmp_path, tmp_path).note(FIRST_ACCEPTOR, taken)
    EventCounts(tmp_path, tmp_path).note(WRITTEN, 30)
    assert hub.lost() == 5
    hub.note(REPORTED, 4)
    assert hub.lost() == 1
    hub.note(REPORTED, 9)
    assert hub.lost() == 0, "never negative"


def test_a_clean_shutdown_leaves_no_count_files(tmp_path: Path) -> None:
    counts = EventCounts(tmp_path / "home", tmp_path)
    counts.note(SERVER, 3)
    counts.end()
    assert not list(tmp_path.iterdir())
    assert EventCounts(tmp_path / "home", tmp_path).begin() == 0


def test_memory_that_cannot_be_shared_or_is_a_link_is_left_alone(tmp_path: Path) -> None:
    counts = EventCounts(tmp_path / "home", tmp_path / "missing")
    counts.note(SERVER, 3)
    assert counts.lost() == 3
    EventCounts(tmp_path / "home", tmp_path)
    (path,) = tmp_path.iterdir()
    other = tmp_path / "other"
    other.write_bytes(b"untouched")
    path.unlink()
    path.symlink_to(other)
    EventCounts(tmp_path / "home", tmp_path).note(SERVER, 3)
    assert other.read_bytes() == b"untouched"


def test_a_loss_is_in_the_log_and_for_a_while_in_the_status(caplog: pytest.LogCaptureFixture) -> None:
    assert KillLoss(0, 100.0).problem(100.0) == "" and not caplog.records
    loss = KillLoss(12, 100.0)
    assert "12 events that it had received were not written" in caplog.text
    assert loss.problem(101.0) in caplog.text
    assert loss.problem(100.0 + SHOWN_FOR_S) == ""
