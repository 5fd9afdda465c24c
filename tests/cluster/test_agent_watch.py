"""All nodes agree about agents that stop silently, and the alert comes even when nodes restart."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from garrison.cluster.status.agent_watch import TAKEOVER_GRACE_S, AgentWatch
from garrison.cluster.status.lost_agents import find_stranded_agents
from garrison.config.model import GlobalConfig
from garrison.core.tasks import Stop, start_task
from garrison.registry.model import Agent
from garrison.registry.statuses.model import NO_KEEPALIVE, AgentStatus
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.statuses.sync import RECONNECT_GRACE_S
from garrison.wire.keepalive import Keepalive
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub
from tests.support.played import played

SILENT_S = 900
ALIVE = Keepalive(uname="Linux", config_sum=None, merged_sum=None)
WEB = Agent(id="001", name="web", ip="any", key="k")


class Node:
    """One life of a node with its status table, and the duties of the master while `is_master`."""

    def __init__(
        self, hub: Hub, name: str, clock: FakeClock, down_addresses: list[str], alert_after_s: int = 0
    ) -> None:
        self.status_table = AgentStatusTable(hub.link(name), name, clock)
        self.is_master = False
        self.stop = Stop()
        config = GlobalConfig(
            agents_disconnection_time_s=SILENT_S, agents_disconnection_alert_time_s=alert_after_s
        )
        self.watch = AgentWatch(
            self.status_table,
            lambda identity: WEB,
            config,
            clock,
            lambda: self.is_master,
            lambda agent, location, text, at: down_addresses.append(text.decode()),
        )
        self.tasks = [start_task(part.run(self.stop), name=name) for part in (self.status_table, self.watch)]

    def status(self) -> AgentStatus:
        found = self.status_table.get("001")
        assert found is not None
        return found


@asynccontextmanager
async def living(clock: FakeClock, *nodes: Node) -> AsyncIterator[list[Node]]:
    """Stop all nodes in the list at the end, including those that were added later."""
    alive = list(nodes)
    try:
        yield alive
    finally:
        for node in alive:
            node.stop.set()
        await clock.advance(10)
        for node in alive:
            for task in node.tasks:
                await task


async def passes(clock: FakeClock, seconds: float) -> None:
    for _ in range(round(seconds * 2)):
        await clock.advance(0.5)


@played
async def test_disconnect_alert_is_raised_for_a_dead_agent_even_if_its_node_restarts() -> None:
    clock, down_addresses = FakeClock(), list[str]()
    hub = Hub(clock)
    a, b = (Node(hub, name, clock, down_addresses) for name in "ab")
    async with living(clock, a, b) as alive:
        b.is_master = True
        a.status_table.record_startup("001", "s1", "v4.14.7")
        for _ in range(6):
            a.status_table.record_keepalive("001", "s1", ALIVE, synced=True)
            await passes(clock, 10)
        heard_at = a.status().last_keepalive
        a.stop.set()
        hub.cut("a")  # the node is killed, so it writes none of its last data
        await passes(clock, 3)
        hub.heal("a")
        again = Node(hub, "a", clock, down_addresses)
        alive.append(again)
        await passes(clock, 20)
        for node in (again, b):
            status = node.status()
            assert status.state == "active" and status.lost_at > 0, "4.x waits for keepalives, we do not"
            assert status.last_keepalive == heard_at
        assert down_addresses == []
        await passes(clock, SILENT_S - 20)
        assert down_addresses == ["ossec: Agent disconnected: 'web-any'."]
        for node in (again, b):
            status = node.status()
            assert (status.state, status.status_code) == ("disconnected", NO_KEEPALIVE)
            assert status.last_keepalive == heard_at


@played
async def test_all_nodes_see_an_agents_connection_loss_immediately_and_clear_it_on_reconnect() -> None:
    clock, down_addresses = FakeClock(), list[str]()
    hub = Hub(clock)
    a, b = (Node(hub, name, clock, down_addresses) for name in "ab")
    async with living(clock, a, b):
        a.status_table.record_startup("001", "s1", "v4.14.7")
        a.status_table.record_keepalive("001", "s1", ALIVE, synced=True)
        await passes(clock, 1)
        a.status_table.record_lost("001", "s1")
        lost_at = clock.now().timestamp()
        await passes(clock, RECONNECT_GRACE_S + 2)
        assert [node.status().lost_at for node in (a, b)] == [lost_at, lost_at]
        assert b.status().state == "active"
        b.status_table.record_startup("001", "s2", "v4.14.7")
        await passes(clock, 1)
        assert [node.status().lost_at for node in (a, b)] == [0, 0]
        b.status_table.record_lost("001", "s2")
        a.status_table.record_startup("001", "s3", "v4.14.7")
        changes = len(hub.tables["status"].log)
        await passes(clock, RECONNECT_GRACE_S + 2)
        assert [node.status().lost_at for node in (a, b)] == [0, 0]
        assert len(hub.tables["status"].log) == changes + 1, "the move is one write"


@played
async def test_new_master_raises_pending_disconnect_alerts_after_failover() -> None:
    clock, down_addresses = FakeClock(), list[str]()
    hub = Hub(clock)
    a, b = (Node(hub, name, clock, down_addresses, alert_after_s=600) for name in "ab")
    async with living(clock, a, b):
        a.is_master = True
        a.status_table.record_startup("001", "s1", "v4.14.7")
        await passes(clock, SILENT_S + 10)
        assert b.status().state == "disconnected" and down_addresses == []
        a.is_master, b.is_master = False, True
        await passes(clock, 620)
        assert down_addresses == ["ossec: Agent disconnected: 'web-any'."]
        a.is_master, b.is_master = True, False
        await passes(clock, TAKEOVER_GRACE_S * 2)
        assert len(down_addresses) == 1


@played
async def test_agent_dropped_by_its_node_raises_one_disconnect_alert_unless_it_reconnects() -> None:
    clock, alerts = FakeClock(), list[str]()
    hub = Hub(clock)
    a, b = (Node(hub, name, clock, alerts) for name in "ab")
    async with living(clock, a, b):
        b.is_master = True
        for identity in ("001", "002"):
            a.status_table.record_startup(identity, "s1", "v4.14.7")
            a.status_table.record_sent_away(identity, "s1")
        await passes(clock, 2)
        b.status_table.record_startup("002", "s2", "v4.14.7")
        b.status_table.record_shutdown("002", "s2")
        await passes(clock, SILENT_S - 10)
        assert b.status().state == "disconnected" and alerts == []
        stranded = find_stranded_agents(["a", "b"], b.status_table.list_statuses(), lambda identity: WEB)
        assert {node: agents.named for node, agents in stranded.items()} == {"a": ("001 (web)",), "b": ()}
        await passes(clock, 20)
        assert alerts == ["ossec: Agent disconnected: 'web-any'."]
        await passes(clock, SILENT_S + 10)
        assert len(alerts) == 1
