"""A lost or damaged engine takes no agent away from a node: it keeps its agents and asks for a recovery."""

from __future__ import annotations

import asyncio
from copy import deepcopy
from pathlib import Path

import pytest

from garrison.coordination.table_id import (
    TableCopy,
    encode_table_id,
    get_or_create_table_id,
    renew_table_id,
    supersede_table_copies,
)
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import ClusterUnavailable
from garrison.core.tasks import Stop, start_task
from garrison.registry.keys_view import RegistryView, decode_local_copy, encode_local_copy
from garrison.registry.model import agent_key
from garrison.registry.recovery_store import restore_agents
from garrison.registry.sync import TABLE_KEY
from tests.registry.test_store import Node, order, running
from tests.support.clock import SeededEntropy
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.wait import until


async def enrolled(node: Node, count: int) -> None:
    for number in range(count):
        await node.registry.enroll(order(f"host-{number}"))


async def renew(hub: Hub, lost: list[TableCopy]) -> None:
    """The last step of a recovery."""
    bucket, entropy = await hub.link("one").open_bucket("agents"), SeededEntropy(99)
    table = await get_or_create_table_id(bucket, TABLE_KEY, entropy)
    await bucket.put(TABLE_KEY, encode_table_id(renew_table_id(table, lost, entropy)))


def test_running_node_keeps_its_agents_and_raises_an_alarm_when_nats_loses_its_data(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        worker = Node(hub, tmp_path, "worker")
        async with running(worker):
            await enrolled(worker, 6)
            agents = worker.registry.agents()
            hub.lose_data()
            master = Node(hub, tmp_path, "master", seed=8)
            async with running(master):
                await until(worker.registry.data_loss_alarm)
                assert "run garrison cluster recover" in worker.registry.data_loss_alarm()
                assert worker.registry.agents() == agents
                assert master.registry.agents() == []
                with pytest.raises(ClusterUnavailable, match="garrison cluster recover"):
                    await worker.registry.enroll(order("new"))
        assert worker.home.client_keys.read_text().count("\n") == 6

    asyncio.run(scene())


def test_node_starting_with_empty_nats_keeps_its_cached_agents_until_recovery(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one = Node(hub, tmp_path, "one")
        async with running(one):
            await enrolled(one, 3)
            agents, lost = one.registry.agents(), one.registry.sync.get_table_origin()
        hub.lose_data()
        again = Node(hub, tmp_path, "one", seed=8)
        async with running(again):
            assert again.registry.data_loss_alarm()
            assert again.registry.agents() == agents
            await renew(hub, [lost])
            await again.clock.advance(5)
            await until(lambda: not again.registry.data_loss_alarm())
            assert again.registry.agents() == []

    asyncio.run(scene())


def test_node_with_a_legacy_registry_snapshot_raises_an_alarm_only_if_nats_lost_its_agents(
    tmp_path: Path,
) -> None:
    async def scene() -> None:
        hub = Hub()
        one = Node(hub, tmp_path, "one")
        async with running(one):
            await enrolled(one, 3)
        view, _ = decode_local_copy(one.home.registry_view.read_bytes())
        assert view.table.id
        one.home.registry_view.write_bytes(
            encode_local_copy(RegistryView(agents=view.agents, position=view.position))
        )
        again = Node(hub, tmp_path, "one")
        async with running(again):
            assert not again.registry.data_loss_alarm()
        one.home.registry_view.write_bytes(
            encode_local_copy(RegistryView(agents=view.agents, position=view.position))
        )
        hub.lose_data()
        later = Node(hub, tmp_path, "one")
        async with running(later):
            assert later.registry.data_loss_alarm()
            assert len(later.registry.agents()) == 3

    asyncio.run(scene())


def test_mass_loss_of_agent_records_raises_an_alarm_but_regular_removal_does_not(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            await enrolled(one, 40)
            await until(lambda: len(two.registry.agents()) == 40)
            hub.cut("two")
            for number in range(1, 21):  # an order of an operator
                await one.registry.remove(f"{number:03}", purge=True)
            hub.heal("two")
            await until(lambda: len(two.registry.agents()) == 20)
            assert not two.registry.data_loss_alarm()
            hub.cut("two")
            for number in range(21, 36):  # the engine lost them: nobody removed them
                del hub.tables["agents"].entries[agent_key(f"{number:03}")]
            hub.heal("two")
            await until(two.registry.data_loss_alarm)
            assert "lacks 15 of the 20 agents" in two.registry.data_loss_alarm()
            assert len(two.registry.agents()) == 20
            await renew(hub, set())
            await until(lambda: len(two.registry.agents()) == 5)
            assert not two.registry.data_loss_alarm()

    asyncio.run(scene())


def test_restoring_older_nats_data_removes_no_agent_and_reuses_no_agent_id(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        worker = Node(hub, tmp_path, "worker")
        async with running(worker):
            await enrolled(worker, 20)
            copy = deepcopy(hub.tables)
            await worker.registry.enroll(order("later"))
            await until(lambda: worker.registry.sync.position >= worker.registry.agents()[-1].revision)
            hub.go_back(copy)
            await until(worker.registry.data_loss_alarm)
        again = Node(hub, tmp_path, "worker")
        async with running(again):
            assert "older agents" in again.registry.data_loss_alarm()
            assert again.registry.count_agents_needing_recovery() == 21
            with pytest.raises(ClusterUnavailable, match="garrison cluster recover"):
                await again.registry.enroll(order("new"))
            await restore_agents(
                await hub.link("worker").open_bucket("agents"),
                again.registry.list_including_removed(),
                again.registry.sync.get_table_origin(),
            )
            bucket, origin = await again.registry.sync.get_bucket(), again.registry.sync.get_table_origin()
            await supersede_table_copies(bucket, "table", [origin], SystemEntropy())
            await again.clock.advance(5)  # a node with an alarm looks for the recovery periodically
            await until(lambda: not again.registry.data_loss_alarm())
            await again.registry.enroll(order("new"))
            assert [agent.name for agent in again.registry.agents()[-2:]] == ["later", "new"]

    asyncio.run(scene())


@pytest.mark.parametrize("is_of_0_4_0", [False, True])
@played
async def test_a_copy_that_is_cut_at_a_line_end_is_read_again(tmp_path: Path, is_of_0_4_0: bool) -> None:
    hub = Hub()
    one = Node(hub, tmp_path, "one")
    async with running(one):
        await enrolled(one, 3)
        await one.registry.change_groups("001", lambda groups: ("web",))
        await until(lambda: one.registry.sync.position == hub.tables["agents"].revision)
    lines = one.home.registry_view.read_bytes().splitlines(keepends=True)
    if is_of_0_4_0:
        lines[0] = b'{"table":"%b"}\n' % one.registry.sync.get_table_origin().table.id.encode()
    one.home.registry_view.write_bytes(b"".join(lines[:-1]))
    again = Node(hub, tmp_path, "one")
    async with running(again):
        assert await again.registry.find("003") is not None
        assert again.registry.agents() == one.registry.agents() and not again.registry.data_loss_alarm()


@played
async def test_the_copy_on_disk_has_the_position_of_a_change_that_is_no_agent(tmp_path: Path) -> None:
    """Else a node that founds a cluster from its disk seems older than a worker with the same agents."""
    hub = Hub()
    one = Node(hub, tmp_path, "one")
    stop = Stop()
    run = start_task(one.registry.run(stop), name="one")
    await one.registry.caught_up.wait()
    await one.registry.local_copy.save()
    revision = await (await hub.link("one").open_bucket("agents")).put("other", b"{}")
    await until(lambda: one.registry.sync.position == revision)
    stop.set()
    await run
    assert decode_local_copy(one.home.registry_view.read_bytes())[0].position == revision
