"""Counts survive a killed process, so that its next start knows the number of lost events."""

from __future__ import annotations

import struct
import subprocess
import sys
from pathlib import Path

import pytest

from garrison.pipeline.event_counts_store import (
    AGENTLESS,
    LOSS_REPORT_S,
    SERVER,
    WRITTEN,
    CrashLossReport,
    EventCounts,
)


def test_number_of_lost_events_is_reported_once_on_the_next_start_after_a_kill(tmp_path: Path) -> None:
    program = f"""
import os, pathlib
from garrison.pipeline.event_counts_store import SERVER, WRITTEN, EventCounts
counts = EventCounts(pathlib.Path({str(tmp_path / "home")!r}), pathlib.Path({str(tmp_path)!r}))
counts.set_count(SERVER, 100)
counts.set_count(WRITTEN, 93)
os.kill(os.getpid(), 9)
"""
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == -9
    counts = EventCounts(tmp_path / "home", tmp_path)
    assert counts.reset_at_startup() == 7
    assert counts.reset_at_startup() == 0, "reported once"


def test_the_events_of_all_senders_count_and_a_loss_is_never_negative(tmp_path: Path) -> None:
    counts = EventCounts(tmp_path, tmp_path)
    counts.set_count(AGENTLESS, 5)
    counts.set_count(SERVER, 30)
    counts.set_count(WRITTEN, 31)
    assert counts.count_lost_events() == 4
    counts.set_count(WRITTEN, 40)
    assert counts.count_lost_events() == 0


def test_the_counts_of_release_0_4_0_cause_no_false_report(tmp_path: Path) -> None:
    EventCounts(tmp_path / "home", tmp_path)
    (path,) = tmp_path.iterdir()
    written, reported, server = 10, 90, 100
    path.write_bytes(struct.pack("<3Q", written, reported, server).ljust(1024, b"\0"))
    assert EventCounts(tmp_path / "home", tmp_path).reset_at_startup() == 0


def test_a_clean_shutdown_leaves_no_count_files(tmp_path: Path) -> None:
    counts = EventCounts(tmp_path / "home", tmp_path)
    counts.set_count(SERVER, 3)
    counts.delete()
    assert not list(tmp_path.iterdir())
    assert EventCounts(tmp_path / "home", tmp_path).reset_at_startup() == 0


def test_event_counters_fall_back_to_process_memory_and_never_write_through_a_symlink(tmp_path: Path) -> None:
    counts = EventCounts(tmp_path / "home", tmp_path / "missing")
    counts.set_count(SERVER, 3)
    assert counts.count_lost_events() == 3
    EventCounts(tmp_path / "home", tmp_path)
    (path,) = tmp_path.iterdir()
    other = tmp_path / "other"
    other.write_bytes(b"untouched")
    path.unlink()
    path.symlink_to(other)
    EventCounts(tmp_path / "home", tmp_path).set_count(SERVER, 3)
    assert other.read_bytes() == b"untouched"


def test_event_loss_is_logged_and_shown_in_the_status_for_a_limited_time(
    caplog: pytest.LogCaptureFixture,
) -> None:
    assert CrashLossReport(0, 100.0).problem(100.0) == "" and not caplog.records
    loss = CrashLossReport(12, 100.0)
    assert "12 events that it had received were not written" in caplog.text
    assert loss.problem(101.0) in caplog.text
    assert loss.problem(100.0 + LOSS_REPORT_S) == ""
