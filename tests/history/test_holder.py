"""A node and its holder judge a copy, in one process and on a fake clock."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from garrison.coordination.identity.copy_map import CopyMap, Fate
from garrison.coordination.identity.history_info import CopyInfo, make_history_key
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import NodeUnavailable
from garrison.history.copies.copy_store import CopyStore
from garrison.history.copies.holder import MAX_SILENCE_S, PROBE_INTERVAL_S, CopyHolder
from garrison.history.copies.service import SINGLE_COPY_NOTICE_S, CopyDependencies, HistoryCopies
from tests.history.test_placement import COMPLETE, CONFIG, KEY, LOSS, NEW, node
from tests.support.clock import FakeClock
from tests.support.played import played

SEALED = replace(COMPLETE, is_sealed=True)


class Holder:
    """The node m1 with a copy of m2. No node answers its calls, and alerts of the copy still wait for an output."""

    node_name = "m1"

    def __init__(self, logs: Path) -> None:
        CopyStore(logs, KEY).create(SEALED)
        self.clock, self.is_node_running = FakeClock(), False
        double: Any = self
        self.holder = CopyHolder(double, logs, CONFIG, self.clock, double, self.probe_node)

    async def probe_node(self, node: NodeInfo) -> bool:
        return self.is_node_running

    async def call(self, *arguments: object) -> bytes:
        raise NodeUnavailable("m2")

    async def deliver_copy(self, *arguments: object) -> bool:
        return False

    def get_copy(self) -> CopyInfo:
        return next(copy for copy in self.holder.list_copies() if copy.key == KEY)

    def map_cluster(self, *others: NodeInfo, absent: tuple[NodeInfo, ...] = ()) -> CopyMap:
        return CopyMap([node("m1", self.get_copy()), *others], absent)

    async def pass_time(self, seconds: float) -> None:
        for _ in range(int(seconds / PROBE_INTERVAL_S)):
            await self.clock.advance(PROBE_INTERVAL_S)


@pytest.mark.parametrize("heir_has_copy", [False, True])
@played
async def test_third_disk_refills_from_the_first_copy_unless_the_copy_of_the_second_includes_it(
    tmp_path: Path, heir_has_copy: bool
) -> None:
    m1 = Holder(tmp_path)
    heir = node("m2", id=NEW, absorbed=(SEALED,), absorbed_at=LOSS + 100)
    copy_of_heir = replace(
        COMPLETE, key=make_history_key("m2", NEW), until=LOSS + (101 if heir_has_copy else 99)
    )
    await m1.holder.reconcile(m1.map_cluster(heir, node("m3", copy_of_heir)))
    await m1.holder.shut_down()
    fate = m1.map_cluster(node("m2", id="2" * 16)).get_fate(KEY, "m2")
    assert fate is (Fate.ABSORBED if heir_has_copy else Fate.REFILLING)


@played
async def test_copy_is_incomplete_if_another_copy_shows_that_the_lost_disk_had_newer_alerts(
    tmp_path: Path,
) -> None:
    m1 = Holder(tmp_path)
    newer = replace(COMPLETE, until=LOSS + 3600, is_complete=False)
    await m1.holder.reconcile(m1.map_cluster(node("m2", id=NEW), node("m3", newer)))
    await m1.holder.shut_down()
    assert not m1.get_copy().is_complete


@pytest.mark.parametrize(("running_s", "is_complete"), [(10, True), (MAX_SILENCE_S + 10, False)])
@played
async def test_copy_stays_incomplete_only_if_its_node_ran_long_without_the_cluster(
    tmp_path: Path, running_s: float, is_complete: bool
) -> None:
    m1 = Holder(tmp_path)
    m1.is_node_running = True
    await m1.holder.reconcile(m1.map_cluster(absent=(replace(node("m2"), left_at=LOSS + 10),)))
    await m1.pass_time(running_s)
    assert not m1.get_copy().has_newest_alerts
    m1.is_node_running = False
    await m1.pass_time(10)
    await m1.holder.shut_down()
    assert m1.get_copy().has_newest_alerts == is_complete


class Nodes:
    """The list of live nodes, as m2 sees it."""

    node_name = "m2"

    def __init__(self) -> None:
        self.own, self.holder, self.settled = node("m2"), node("m1"), asyncio.Event()
        self.settled.set()

    def update_node_info(self, **values: Any) -> None:
        self.own = replace(self.own, **values)

    def list_live_nodes(self) -> tuple[NodeInfo, ...]:
        return self.own, self.holder

    def is_cut_off_from_cluster(self) -> bool:
        return False


@pytest.mark.parametrize("does_copy_advance", [True, False])
@played
async def test_status_names_a_single_copy_when_the_holder_repeats_its_last_announcement(
    tmp_path: Path, does_copy_advance: bool
) -> None:
    clock, nodes = FakeClock(), Nodes()
    double: Any = nodes
    deps = CopyDependencies(
        link=double,
        presence=double,
        clock=clock,
        entropy=SystemEntropy(),
        outputs=double,
        list_absent_nodes=list,
        is_restricted=lambda name: False,
        knows_nodes=lambda: True,
        lacks_node_list=lambda: False,
        is_master=lambda: False,
        probe_node=double,
    )
    copies = HistoryCopies(tmp_path, CONFIG, deps)
    copies.announce()
    for second in range(int(SINGLE_COPY_NOTICE_S) + 2):
        copy = replace(COMPLETE, key=copies.source.key, until=LOSS + second * does_copy_advance)
        nodes.holder = node("m1", copy, wants_copy=False)
        await copies.reconcile()
        await clock.advance(1)
    _, notices = copies.describe_state()
    assert any("only one copy" in notice for notice in notices) != does_copy_advance
