"""The minutes of several nodes, and the failover report while a node is down."""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from garrison.cluster.audit.changes import AuditEntry
from garrison.cluster.failover_commands import FailoverCommands
from garrison.cluster.leadership_commands import LeadershipCommands
from garrison.cluster.rpc.status import ListChanges
from garrison.cluster.status.history import HistoryReading, MinuteStatistics
from garrison.cluster.status.history_commands import HistoryCommands
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import ClusterUnavailable, Refused
from garrison.core.tally import AlertCounts
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.questions import command, dependencies

LEFT_AT = 1.7e9


def parts_of(hub: Hub, name: str, *live: str) -> Any:
    presence = SimpleNamespace(list_live_nodes=lambda: [SimpleNamespace(name=each) for each in live])
    known_nodes = SimpleNamespace(
        list_absent=lambda: (NodeInfo(name="m4", address="10.0.0.4", left_at=LEFT_AT),)
    )
    return dependencies(hub.link(name), presence=presence, known_nodes=known_nodes)


def history_of(clock: FakeClock, events: int) -> MinuteStatistics:
    """Return the last complete minute."""
    found, at = MinuteStatistics(), clock.now().timestamp()
    for count, when in ((0, at - 60), (events, at)):
        found.finish_minute(
            HistoryReading(events=count, alerts=AlertCounts(), agents=1, states={"active": 2}), when
        )
    return found


@played
async def test_history_merges_all_nodes_on_one_timeline_with_gaps_for_unresponsive_nodes() -> None:
    hub, clock = Hub(), FakeClock()
    for name, events in (("m2", 7), ("m1", 5)):
        deps = parts_of(hub, name, "m1", "m2", "m3")
        deps.dispatcher.add(HistoryCommands(deps, history_of(clock, events), clock))
    found = await command(deps.dispatcher, "history", {"minutes": 2})
    assert {node: values["events"] for node, values in found["nodes"].items()} == {
        "m1": [None, 5],
        "m2": [None, 7],
        "m3": [None, None],
        "m4": [None, None],
    }
    assert found["left"] == {"m4": LEFT_AT}
    assert found["states"]["active"] == [None, 2]
    for wrong in (0, 1441, "2", True):
        with pytest.raises(Refused):
            await command(deps.dispatcher, "history", {"minutes": wrong})


class JournalAway:
    @handler
    async def changes(self, asked: ListChanges) -> Sequence[AuditEntry]:
        raise ClusterUnavailable("no majority")


@played
async def test_failover_report_explains_missing_sections_when_master_and_nats_are_unavailable() -> None:
    deps = dependencies(
        Hub().link("m1"),
        SimpleNamespace(get_holder=lambda: None),
        drains=SimpleNamespace(get_marks_by_node=dict),
    )
    deps.dispatcher.add(
        FailoverCommands(deps, FakeClock()), LeadershipCommands(deps, FakeClock()), JournalAway()
    )
    found = await command(deps.dispatcher, "failover", {})
    assert found["terms"] == [] and found["drains"] == [] and found["master"] is None
    assert found["balance"] is None and found["events"] is None
    assert "no master" in found["unknown"]["balance"] and "no majority" in found["unknown"]["events"]
