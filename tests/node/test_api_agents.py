"""The API returns the present state of agents, including their last keepalive."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.api.agents.items import build_manager_row
from garrison.api.backend.service import LocalAgents
from garrison.config.home import Home
from garrison.filesync.group_store import GroupStore, GroupVersion, Versions
from garrison.registry.enrollment_store import NewAgent
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry
from garrison.wire.keepalive import Keepalive
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.memory_coordination import Hub


def test_an_unchanged_keepalive_updates_the_last_keepalive_time(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, clock = Hub(), FakeClock()
        status_table = AgentStatusTable(hub.link("a"), "a", clock)
        registry = Registry(hub.link("a"), Home(tmp_path), clock, SeededEntropy(), status_table.get)
        agents = LocalAgents(registry, status_table, build_manager_row("gate", "a"), GroupStore(tmp_path))
        agent = await registry.enroll(NewAgent(name="web01"))
        status_table.record_startup(agent.id, "s1", "v4.14.7")
        status_table.record_keepalive(agent.id, "s1", Keepalive(uname="Linux"), synced=True)
        before = agents.get_status(agent.id)
        await clock.advance(30)
        assert status_table.record_seen([(agent.id, "s1")]) == []
        after = agents.get_status(agent.id)
        assert before is not None and after is not None
        assert after.last_keepalive == before.last_keepalive + 30
        assert [each.name for each in agents.get_listing_index().agents] == ["gate", "web01"]

    asyncio.run(scene())


def test_agent_is_shown_as_not_synced_after_a_group_config_change_without_a_new_keepalive(
    tmp_path: Path,
) -> None:
    def with_conf(text: bytes) -> Versions:
        return Versions(groups={"default": GroupVersion(digests={}, files={"agent.conf": text}, left_out={})})

    def synced() -> tuple[bool, bool]:
        status = agents.get_status("001")
        assert status is not None
        return status.group_synced, agents.get_listing_index().traits[1].status.group_synced

    hub, clock, groups = Hub(), FakeClock(), GroupStore(tmp_path)
    status_table = AgentStatusTable(hub.link("a"), "a", clock)
    registry = Registry(hub.link("a"), Home(tmp_path), clock, SeededEntropy(), status_table.get)
    agents = LocalAgents(registry, status_table, build_manager_row("gate", "a"), groups)

    async def scene() -> None:
        await registry.enroll(NewAgent(name="web01"))
        groups.serve_versions(with_conf(b"old"))
        bundle = groups.get_bundle(("default",))
        assert bundle is not None
        status_table.record_keepalive("001", "s1", Keepalive(merged_sum=bundle.md5), synced=True)
        assert synced() == (True, True)
        groups.serve_versions(with_conf(b"new"))
        assert synced() == (False, False)

    asyncio.run(scene())
