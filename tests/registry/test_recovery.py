"""Agents go back into an engine that lost them: ids, keys and groups, beside hosts that enrolled anew meanwhile."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

from garrison.coordination.table_id import TableCopy
from garrison.core.errors import ClusterUnavailable
from garrison.registry.model import Agent
from garrison.registry.recovery_store import plan_recovery, restore_agents
from tests.registry.test_lost_engine import enrolled, renew
from tests.registry.test_store import Node, order, running
from tests.support.memory_coordination import Hub
from tests.support.wait import until


def agent(identity: str, name: str, key: str = "", **more: object) -> Agent:
    return Agent(id=identity, name=name, ip="any", key=(key or name) * 8, groups=("web",), **more)  # type: ignore[arg-type]


FORMER = [agent("001", "a"), agent("002", "b"), agent("003", "c", removed=True), agent("004", "d")]


def test_recovery_restores_all_agent_records_into_empty_nats_and_is_idempotent() -> None:
    plan = plan_recovery(FORMER, [])
    assert plan.add == tuple(FORMER) and not (plan.change or plan.drop or plan.left)
    again = plan_recovery(FORMER, plan.add)
    assert again.present == 4 and not (again.add or again.change or again.drop or again.left)


def test_recovery_keeps_the_new_keys_of_re_enrolled_agents_and_resolves_id_conflicts() -> None:
    newer = [
        agent("001", "d", "new"),
        agent("009", "b", "new"),
        replace(FORMER[0], id="010", name="z", key="z"),
    ]
    plan = plan_recovery(FORMER, newer)
    after = {each.id: each for each in [*newer, *plan.add]}
    live = {each.name: each.id for each in after.values() if not each.removed}
    assert live == {"a": "001", "b": "009", "z": "010"}  # d enrolls once more, nobody has its name
    assert {each.id for each in after.values() if each.removed} == {"002", "003", "004"}
    assert [each.id for each in plan.drop] == ["001"]
    assert len(plan.left) == 3 and any("'d' got id 001 of 'a'" in line for line in plan.left)


def test_recovery_restores_the_groups_of_an_agent_that_lost_them() -> None:
    plan = plan_recovery(FORMER[:1], [replace(FORMER[0], groups=("default",), revision=7)])
    assert [(each.groups, each.revision) for each in plan.change] == [(("web",), 7)]


def test_recovery_restores_the_agents_on_all_nodes_after_nats_data_loss(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        worker, other = Node(hub, tmp_path, "worker"), Node(hub, tmp_path, "other")
        async with running(worker, other):
            await enrolled(worker, 700)
            await worker.registry.remove("002", purge=False)
            await until(lambda: other.registry.agents() == worker.registry.agents())
            agents, lost = worker.registry.agents(), worker.registry.sync.get_table_origin()
            hub.lose_data()
            master = Node(hub, tmp_path, "master", seed=8)
            async with running(master):
                await until(lambda: worker.registry.data_loss_alarm() and other.registry.data_loss_alarm())
                await master.registry.enroll(order("host-5"))
                hub.lose_answers("worker", 4)  # at every step
                plan = await restore_agents(
                    await hub.link("worker").open_bucket("agents"),
                    worker.registry.list_including_removed(),
                    lost,
                )
                assert len(plan.add) == 700 and len(plan.left) == 2
                await renew(hub, [lost])
                for node in (worker, other):
                    await node.clock.advance(5)
                    await until(lambda node=node: not node.registry.data_loss_alarm())
                expected = [each for each in agents if each.name != "host-5"]
                for node in (master, worker, other):
                    await until(lambda node=node: node.registry.agents() == expected)
                assert (await master.registry.enroll(order("host-5"))).id == "701"

    asyncio.run(scene())


def test_recovery_fails_with_an_error_if_nats_stays_unavailable(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        bucket = await hub.link("one").open_bucket("agents")
        hub.cut("one")
        try:
            await restore_agents(bucket, FORMER, TableCopy())
        except ClusterUnavailable:
            return
        raise AssertionError("nothing was written, and nobody was told")

    asyncio.run(scene())
