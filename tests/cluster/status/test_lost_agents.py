"""Agents without a connection are counted at once, and the loss of many is a problem of the cluster."""

from __future__ import annotations

from dataclasses import replace

from msgspec.structs import replace as with_values

from garrison.cluster.status.health import ClusterView, Severity, find_cluster_problems
from garrison.cluster.status.lost_agents import (
    MASS_LOSS_RETENTION_S,
    MASS_LOSS_WINDOW_S,
    AgentLosses,
    find_connection_loss_time,
    summarize_lost_agent_connections,
)
from garrison.registry.statuses.model import (
    NO_KEEPALIVE,
    SHUTDOWN_RECEIVED,
    AgentStatus,
    status_after_connection_loss,
    status_after_disconnect,
)
from tests.cluster.status.test_health import node, view

AT = 1_800_000_000.0
NODES = ("m1", "m2")


def active(number: int, on: str = "m1") -> AgentStatus:
    return AgentStatus(id=f"{number:03}", state="active", node=on, session="s")


def fleet(count: int, *gone: AgentStatus) -> list[AgentStatus]:
    return [*(active(number) for number in range(count)), *gone]


def test_an_active_agent_gets_a_connection_loss_time_when_its_node_leaves_the_cluster() -> None:
    assert find_connection_loss_time(active(1), NODES, {}, AT) == 0
    assert (
        find_connection_loss_time(status_after_connection_loss(active(1), AT - 12), NODES, {}, AT) == AT - 12
    )
    assert find_connection_loss_time(active(1, "m3"), NODES, {"m3": AT - 30}, AT) == AT - 30
    assert find_connection_loss_time(active(1, "m3"), NODES, {}, AT) == AT, (
        "the master has not noted the end of m3 yet"
    )
    assert (
        find_connection_loss_time(status_after_disconnect(active(1, "m3"), NO_KEEPALIVE, AT), NODES, {}, AT)
        == 0
    )


def test_agent_disconnects_spread_over_time_are_not_counted_as_a_mass_disconnect() -> None:
    slow = [
        status_after_connection_loss(active(100 + number), AT - number * MASS_LOSS_WINDOW_S * 0.6)
        for number in range(10)
    ]
    found = summarize_lost_agent_connections(fleet(5, *slow), NODES, {}, AT)
    assert (found.connected, found.lost, found.last_at, found.fallen) == (5, 10, AT, 2)


def test_mass_disconnect_is_still_reported_after_lost_agents_are_marked_disconnected() -> None:
    fallen = [status_after_connection_loss(active(100 + number), AT - 1000) for number in range(3)]
    later = [status_after_disconnect(each, NO_KEEPALIVE, AT) for each in fallen]
    found = summarize_lost_agent_connections(fleet(2, *later), NODES, {}, AT)
    assert (found.lost, found.fallen, found.fallen_at, found.fallen_from) == (0, 3, AT - 1000, "m1")
    assert (
        summarize_lost_agent_connections(fleet(2, *later), NODES, {}, AT + MASS_LOSS_RETENTION_S).fallen == 0
    )
    ended = [status_after_disconnect(active(100 + number), SHUTDOWN_RECEIVED, AT) for number in range(3)]
    assert summarize_lost_agent_connections(fleet(2, *ended), NODES, {}, AT).fallen == 3, (
        "somebody stopped them together"
    )


def of(losses: AgentLosses, seen: ClusterView | None = None) -> list[tuple[Severity, str]]:
    return [
        (each.severity, each.what) for each in find_cluster_problems(replace(seen or view(), losses=losses))
    ]


def test_losing_3000_of_3005_agents_is_listed_first_as_a_critical_problem() -> None:
    gone = [with_values(active(100 + number), lost_at=AT - 12) for number in range(3000)]
    losses = summarize_lost_agent_connections(fleet(5, *gone), NODES, {}, AT)
    found = of(losses, view(node("m1", engine="away"), node("m2", answers=False), master=None))
    assert found[0][0] is Severity.CRITICAL
    assert found[0][1].startswith("3000 of 3005 agents lost their connection at once")


def test_losing_a_tenth_of_the_agents_warns_but_losing_one_does_not() -> None:
    assert of(AgentLosses(connected=90, lost=10, fallen=10))[0][0] is Severity.WARNING
    assert of(AgentLosses(connected=99, lost=1, fallen=1)) == []
    assert of(AgentLosses(connected=1, lost=1, fallen=1)) == []
