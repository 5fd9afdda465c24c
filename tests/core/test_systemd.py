"""Reports to systemd, read from a real socket. tests/packages/installed has a real systemd."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from pathlib import Path

import pytest

from garrison.core.log import add_stderr_handler
from garrison.core.systemd import REPORT_INTERVAL_S, UnitState, reporting_to_systemd
from tests.support.clock import FakeClock


def report(address: str, states: list[UnitState]) -> None:
    async def scene() -> None:
        clock = FakeClock()
        async with reporting_to_systemd(clock, iter(states).__next__, {"NOTIFY_SOCKET": address}):
            await asyncio.sleep(0)
            await clock.advance(REPORT_INTERVAL_S * (len(states) - 1))

    asyncio.run(scene())


def test_status_is_sent_only_on_change_but_the_watchdog_ping_is_sent_every_time() -> None:
    loading, running = UnitState(False, "m1\nMAINPID=1"), UnitState(True, "Running")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("")
        systemd.setblocking(False)
        report("@" + systemd.getsockname()[1:].decode(), [loading, running, running])
        assert [systemd.recv(100) for _ in range(3)] == [
            b"WATCHDOG=1\nSTATUS=m1\\x0aMAINPID=1",
            b"WATCHDOG=1\nSTATUS=Running\nREADY=1",
            b"WATCHDOG=1",
        ]


def test_a_missing_systemd_notify_socket_is_logged_only_once(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    report(str(tmp_path / "none"), [UnitState(True, "Running")] * 3)
    assert caplog.text.count("Cannot report to systemd") == 1


@pytest.mark.parametrize(("is_journal", "expected"), [(True, "<3>one\n<3>two\n"), (False, "one\ntwo\n")])
def test_log_lines_get_a_priority_prefix_only_if_stderr_is_the_journal(
    is_journal: bool, expected: str, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    stream = os.fstat(2)
    monkeypatch.setenv("JOURNAL_STREAM", f"{stream.st_dev}:{stream.st_ino}" if is_journal else "0:0")
    logger = logging.Logger("alone")
    add_stderr_handler(logger, logging.Formatter())
    logger.error("one\ntwo")
    assert capfd.readouterr().err == expected
