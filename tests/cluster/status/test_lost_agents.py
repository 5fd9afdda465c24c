"""Agents without a connection are counted at once, and the loss of many is a problem of the cluster."""

from __future__ import annotations

from dataclasses import replace

from msgspec.structs import replace as with_values

from garrison.cluster.status.health import ClusterView, Severity, problems
from garrison.cluster.status.lost_agents import FALL_KEPT_S, FALL_WITHIN_S, AgentLosses, losses_of, lost_since
from garrison.registry.statuses.model import NO_KEEPALIVE, SHUTDOWN_RECEIVED, AgentStatus, disconnected, lost
from tests.cluster.status.test_health import node, view

AT = 1_800_000_000.0
NODES = ("m1", "m2")


def active(number: int, on: str = "m1") -> AgentStatus:
    return AgentStatus(id=f"{number:03}", state="active", node=on, session="s")


def fleet(count: int, *gone: AgentStatus) -> list[AgentStatus]:
    return [*(active(number) for number in range(count)), *gone]


def test_a_connection_ends_with_its_node() -> None:
    assert lost_since(active(1), NODES, {}, AT) == 0
    assert lost_since(lost(active(1), AT - 12), NODES, {}, AT) == AT - 12
    assert lost_since(active(1, "m3"), NODES, {"m3": AT - 30}, AT) == AT - 30
    assert lost_since(active(1, "m3"), NODES, {}, AT) == AT, "the master has not noted the end of m3 yet"
    assert lost_since(disconnected(active(1, "m3"), NO_KEEPALIVE, AT), NODES, {}, AT) == 0


def test_losses_far_apart_are_no_fall() -> None:
    slow = [lost(active(100 + number), AT - number * FALL_WITHIN_S * 0.6) for number in range(10)]
    found = losses_of(fleet(5, *slow), NODES, {}, AT)
    assert (found.connected, found.lost, found.last_at, found.fallen) == (5, 10, AT, 2)


def test_a_fall_stays_one_when_the_agents_count_as_disconnected() -> None:
    fallen = [lost(active(100 + number), AT - 1000) for number in range(3)]
    later = [disconnected(each, NO_KEEPALIVE, AT) for each in fallen]
    found = losses_of(fleet(2, *later), NODES, {}, AT)
    assert (found.lost, found.fallen, found.fallen_at, found.fallen_from) == (0, 3, AT - 1000, "m1")
    assert losses_of(fleet(2, *later), NODES, {}, AT + FALL_KEPT_S).fallen == 0
    ended = [disconnected(active(100 + number), SHUTDOWN_RECEIVED, AT) for number in range(3)]
    assert losses_of(fleet(2, *ended), NODES, {}, AT).fallen == 3, "somebody stopped them together"


def of(losses: AgentLosses, seen: ClusterView | None = None) -> list[tuple[Severity, str]]:
    return [(each.severity, each.what) for each in problems(replace(seen or view(), losses=losses))]


def test_three_thousand_of_3005_agents_are_a_problem_that_stands_first() -> None:
    gone = [with_values(active(100 + number), lost_at=AT - 12) for number in range(3000)]
    losses = losses_of(fleet(5, *gone), NODES, {}, AT)
    found = of(losses, view(node("m1", engine="away"), node("m2", answers=False), master=None))
    assert found[0][0] is Severity.CRITICAL
    assert found[0][1].startswith("3000 of 3005 agents lost their connection at once")


def test_a_tenth_is_a_warning_and_a_single_agent_is_none() -> None:
    assert of(AgentLosses(connected=90, lost=10, fallen=10))[0][0] is Severity.WARNING
    assert of(AgentLosses(connected=99, lost=1, fallen=1)) == []
    assert of(AgentLosses(connected=1, lost=1, fallen=1)) == []
