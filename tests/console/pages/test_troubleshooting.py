"""The likely cause of an agent's silence."""

from __future__ import annotations

import pytest

from garrison.console.pages.troubleshooting import diagnose_connection_problem

WRONG_KEY = (
    "(1404): Authentication error. Wrong key or corrupt payload. Message received from agent '001' at 'any'."
)
BEFORE, REFUSED, AFTER = (f"2026-12-0{day}T08:00:00Z" for day in (1, 2, 3))


@pytest.mark.parametrize(
    ("status", "code", "keepalive", "is_lost", "cause"),
    [
        ("never_connected", 0, None, False, "key"),
        ("disconnected", 3, BEFORE, False, "key"),
        ("disconnected", 3, AFTER, False, "stopped"),
        ("disconnected", 4, AFTER, False, "disconnected"),
        ("active", 0, AFTER, True, "disconnected"),
        ("active", 0, BEFORE, False, "active"),
    ],
)
def test_a_rejected_connection_is_the_offline_cause_only_if_newer_than_the_last_keepalive(
    status: str, code: int, keepalive: str | None, is_lost: bool, cause: str
) -> None:
    agent = {"status": status, "status_code": code, "lastKeepAlive": keepalive}
    assert diagnose_connection_problem(agent, [(REFUSED, "m1", WRONG_KEY)], is_lost=is_lost) == cause
