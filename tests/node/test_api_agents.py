"""The API returns the present state of agents, including their last keepalive."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.api.agents.items import manager_row
from garrison.api.backend.serve import LocalAgents
from garrison.config.home import Home
from garrison.registry.enrollment_store import EnrollOrder
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry
from garrison.wire.keepalive import Keepalive
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.memory_fabric import Hub


def test_a_keepalive_that_says_nothing_new_moves_the_time(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, clock = Hub(), FakeClock()
        status_table = AgentStatusTable(hub.link("a"), "a", clock)
        registry = Registry(hub.link("a"), Home(tmp_path), clock, SeededEntropy(), status_table.get)
        agents = LocalAgents(registry, status_table, manager_row("gate", "a"))
        agent = await registry.enroll(EnrollOrder(name="web01"))
        status_table.record_startup(agent.id, "s1", "v4.14.7")
        status_table.record_keepalive(agent.id, "s1", Keepalive(uname="Linux"), synced=True)
        before = agents.status(agent.id)
        await clock.advance(30)
        assert status_table.record_seen([(agent.id, "s1")]) == []
        after = agents.status(agent.id)
        assert before is not None and after is not None
        assert after.last_keepalive == before.last_keepalive + 30
        assert [each.name for each in agents.index().agents] == ["gate", "web01"]

    asyncio.run(scene())
