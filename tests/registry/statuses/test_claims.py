"""Reports of restricted nodes about agents, case by case."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from garrison.core.errors import Refused
from garrison.registry.statuses.claims import (
    MAX_EPOCH_STEP,
    former_holder,
    status_after_revocation,
    validate_claim,
)
from garrison.registry.statuses.model import AgentStatus

NOW = 1_000_000.0
THERE = AgentStatus(
    id="017", state="active", node="m1", session="a", epoch=4, since=NOW - 500, last_keepalive=NOW - 5
)
GONE = replace(THERE, state="disconnected", disconnected_at=NOW - 3)
CLAIM = replace(THERE, node="w1", session="b", epoch=5, since=NOW, last_keepalive=NOW)


@pytest.mark.parametrize("before", [None, THERE, GONE, replace(CLAIM, session="older", epoch=4)])
def test_a_new_session_follows_the_one_before(before: AgentStatus | None) -> None:
    claim = replace(CLAIM, epoch=before.epoch + 1 if before is not None else 1)
    assert validate_claim(before, claim, NOW) == claim
    far = replace(claim, epoch=claim.epoch + MAX_EPOCH_STEP)
    for wrong in (far, replace(claim, epoch=1 << 52), replace(claim, epoch=claim.epoch - 1)):
        with pytest.raises(Refused):
            validate_claim(before, wrong, NOW)


def test_only_the_holding_node_can_report_a_disconnect() -> None:
    ended = replace(CLAIM, state="disconnected", disconnected_at=NOW - 1)
    assert validate_claim(CLAIM, ended, NOW).state == "disconnected"
    for before in (None, THERE, GONE):
        with pytest.raises(Refused):
            validate_claim(before, ended, NOW)


def test_a_session_keeps_its_epoch() -> None:
    with pytest.raises(Refused):
        validate_claim(CLAIM, replace(CLAIM, epoch=6), NOW)


def test_claim_timestamps_are_bounded_by_the_clock_of_the_checking_node() -> None:
    """A node that could report a long absence of an agent could enroll in its place."""
    past = validate_claim(
        CLAIM, replace(CLAIM, state="disconnected", disconnected_at=1.0, last_keepalive=1.0), NOW
    )
    assert (past.disconnected_at, past.last_keepalive) == (NOW, CLAIM.last_keepalive)
    later = validate_claim(GONE, replace(CLAIM, since=2 * NOW, last_keepalive=2 * NOW), NOW)
    assert (later.since, later.last_keepalive, later.disconnected_at) == (NOW, NOW, 0.0)


def test_only_another_node_with_an_active_session_must_release_the_agent() -> None:
    assert former_holder(THERE, CLAIM) == "m1"
    assert former_holder(GONE, CLAIM) == former_holder(None, CLAIM) == former_holder(CLAIM, CLAIM) == ""


def test_a_voided_status_can_be_replaced_by_a_later_claim() -> None:
    assert status_after_revocation(CLAIM, 5, NOW) == replace(
        CLAIM, state="disconnected", disconnected_at=NOW, status_code=5
    )
    assert status_after_revocation(replace(CLAIM, epoch=(1 << 53) - 1), 5, NOW).epoch == 1
