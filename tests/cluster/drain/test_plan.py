"""Plans of a drain, the stored marks, and a node that drains itself."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.cluster.drain.plan import (
    ARRIVAL_TIMEOUT_S,
    BATCH_SIZE_PER_NODE,
    MAX_PAUSE_S,
    MIN_PAUSE_S,
    MOVE_RETRY_S,
    DrainState,
    DrainView,
    find_drain_blocker,
    plan_next_batch,
)
from garrison.cluster.drain.service import NodeDrainer
from garrison.cluster.drain.store import DrainMark, DrainMarks, decode_mark, encode_mark
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import PeerError
from garrison.core.tasks import Stop, start_task
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub
from tests.support.wait import until

W2 = NodeInfo(name="w2", address="", most_agents=100)
W3 = NodeInfo(name="w3", address="", most_agents=10)
FULL_DISK = NodeInfo(name="w4", closed="the disk is full", address="", most_agents=1000)


@pytest.mark.parametrize(
    ("agents", "neighbors", "expected"),
    [
        (110, [W2, W3], None),
        (0, [W2], None),
        (5, [], "no other node is alive that could take its agents"),
        (5, [FULL_DISK], "no other node takes agents now (w4: the disk is full)"),
        (0, [FULL_DISK], "no other node takes agents now (w4: the disk is full)"),
        (111, [W2, W3, FULL_DISK], "it has 111 agents, and the others (w2, w3) have room for 110"),
    ],
)
def test_a_drain_is_blocked_unless_other_nodes_can_take_the_agents(
    agents: int, neighbors: list[NodeInfo], expected: str | None
) -> None:
    assert find_drain_blocker(agents, neighbors) == expected


def test_a_batch_is_limited_by_the_admission_rate_and_capacity_of_other_nodes() -> None:
    here = [f"{number:03}" for number in range(200)]
    batch, drain_state = plan_next_batch(
        DrainView(now=0, here=here, arrived=(), neighbors=[W2, W3]), DrainState()
    )
    assert batch == tuple(here[: 2 * BATCH_SIZE_PER_NODE]) and drain_state.in_transit_count == len(batch)
    left = here[len(batch) :]
    assert plan_next_batch(DrainView(now=0.5, here=left, arrived=(), neighbors=[W2]), drain_state)[0] == (), (
        "at its pace"
    )
    batch, _ = plan_next_batch(DrainView(now=MIN_PAUSE_S, here=left, arrived=(), neighbors=[W3]), drain_state)
    assert batch == (), "who is under way takes up room"
    batch, _ = plan_next_batch(
        DrainView(now=MIN_PAUSE_S, here=left, arrived=(), neighbors=[FULL_DISK]), drain_state
    )
    assert batch == ()
    batch, _ = plan_next_batch(
        DrainView(now=MIN_PAUSE_S, here=left, arrived=(), neighbors=[], is_forced=True), drain_state
    )
    assert len(batch) == BATCH_SIZE_PER_NODE, "by force without anybody who takes them"


def test_move_request_is_repeated_after_a_delay_if_the_agent_is_still_connected() -> None:
    _, drain_state = plan_next_batch(DrainView(now=0, here=["1"], arrived=(), neighbors=[W2]), DrainState())
    assert (
        plan_next_batch(DrainView(now=MOVE_RETRY_S - 1, here=["1"], arrived=(), neighbors=[W2]), drain_state)[
            0
        ]
        == ()
    )
    assert plan_next_batch(DrainView(now=MOVE_RETRY_S, here=["1"], arrived=(), neighbors=[W2]), drain_state)[
        0
    ] == ("1",)


def test_drain_backs_off_when_moved_agents_do_not_reconnect_to_another_node() -> None:
    here = [str(number) for number in range(60)]
    batch, drain_state = plan_next_batch(
        DrainView(now=0, here=here, arrived=(), neighbors=[W2]), DrainState()
    )
    rest = here[len(batch) :]
    now = ARRIVAL_TIMEOUT_S
    batch, drain_state = plan_next_batch(
        DrainView(now=now, here=rest, arrived=(), neighbors=[W2]), drain_state
    )
    assert (
        batch == ()
        and drain_state.pause_s == 2 * MIN_PAUSE_S
        and drain_state.strayed_count == BATCH_SIZE_PER_NODE
    )
    batch, drain_state = plan_next_batch(
        DrainView(now=now + 2 * MIN_PAUSE_S, here=rest, arrived=(), neighbors=[W2]), drain_state
    )
    assert len(batch) == BATCH_SIZE_PER_NODE
    _, drain_state = plan_next_batch(
        DrainView(now=now + 10, here=[], arrived=here, neighbors=[W2]), drain_state
    )
    assert (
        drain_state.strayed_count == 0
        and drain_state.moved == 2 * BATCH_SIZE_PER_NODE
        and drain_state.pause_s == MIN_PAUSE_S
    )


@pytest.mark.long
@settings(max_examples=60, deadline=None)
@given(
    agents=st.integers(0, 300),
    rooms=st.lists(st.integers(0, 200), min_size=1, max_size=4),
    travel_s=st.integers(0, 100),
    stubborn=st.integers(0, 5),
)
def test_a_drain_terminates_and_never_exceeds_the_capacity_of_other_nodes(
    agents: int, rooms: list[int], travel_s: int, stubborn: int
) -> None:
    """Agents need some time to reach another node, and some must be asked twice."""
    here = [f"{number:03}" for number in range(agents)]
    need = {agent: 2 if int(agent) < stubborn else 1 for agent in here}
    total = sum(rooms)
    arrived: set[str] = set()
    travel: dict[str, float] = {}
    drain_state, now, longest = DrainState(), 0.0, 0
    for _ in range(2000):
        arrived |= {agent for agent, at in travel.items() if now >= at}
        free = total - len(arrived)
        neighbors = [NodeInfo(name="all", address="", most_agents=free)] + [
            NodeInfo(name=f"w{n}", address="", most_agents=0) for n in rooms[1:]
        ]
        batch, drain_state = plan_next_batch(
            DrainView(now=now, here=here, arrived=arrived, neighbors=neighbors), drain_state
        )
        assert len(batch) <= BATCH_SIZE_PER_NODE * len(neighbors)
        longest = max(longest, len(batch))
        for agent in batch:
            need[agent] -= 1
            if need[agent] == 0:
                here.remove(agent)
                travel[agent] = now + travel_s
        assert len(arrived | set(travel)) <= total, "never more than the others have room for"
        assert MIN_PAUSE_S <= drain_state.pause_s <= MAX_PAUSE_S
        now += 1.0
    if agents <= total:
        assert here == [] and len(arrived) == agents and drain_state.moved == agents
        assert drain_state.in_transit_count == drain_state.strayed_count == 0


@pytest.mark.parametrize(
    "text", [b"", b"[]", b"{}", b'{"at":"x"}', b'{"at":true}', b'{"at":1,"forced":1}', b"\xff"]
)
def test_decoding_a_malformed_drain_record_raises_peer_error(text: bytes) -> None:
    with pytest.raises(PeerError):
        decode_mark(text)


def test_an_encoded_drain_record_decodes_unchanged_and_unknown_fields_are_ignored() -> None:
    mark = DrainMark(at=1.5, forced=True)
    assert decode_mark(encode_mark(mark)) == mark
    assert decode_mark(b'{"at":3,"later":"member"}') == DrainMark(at=3)


class Agents:
    def __init__(self, *here: str) -> None:
        self.here = list(here)
        self.moved: list[str] = []
        self.under_way = 0

    def count_draining_connections(self) -> int:
        return self.under_way

    def list_connected_agent_ids(self) -> list[str]:
        return list(self.here)

    def move_agent(self, agent_id: str, refused_for_s: float) -> bool:
        self.moved.append(agent_id)
        self.here.remove(agent_id)
        return True


class One:
    """One node of a hub, with its marks and its drain."""

    def __init__(self, hub: Hub, name: str, folder: Path, clock: FakeClock, agents: Agents) -> None:
        self.marks = DrainMarks(hub.link(name), clock, folder / f"{name}.json")
        self.agents = agents
        self.elsewhere: set[str] = set()
        self.set_draining: list[bool] = []
        self.flushed = True
        self.draining = NodeDrainer(
            self.marks,
            agents,
            clock,
            find_agent_node=lambda identity: "w2" if identity in self.elsewhere else None,
            list_other_nodes=lambda: [W2],
            set_draining=self.set_draining.append,
            is_flushed=lambda: self.flushed,
        )


@asynccontextmanager
async def following(one: One) -> Any:
    stop = Stop()
    task = start_task(one.marks.run(stop), name="marks")
    try:
        yield one
    finally:
        stop.set()
        await asyncio.wait_for(task, 60)


def play(scene: Coroutine[Any, Any, None]) -> None:
    asyncio.run(scene)


def test_a_node_marked_as_drained_moves_all_its_agents_and_stays_drained_after_a_restart(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)

    async def scene() -> None:
        clock = FakeClock()
        hub = Hub(clock)
        master = DrainMarks(hub.link("m1"), clock, tmp_path / "m1.json")
        async with following(One(hub, "w1", tmp_path, clock, Agents("001", "002"))) as node:
            await until(node.marks.settled.is_set)
            await node.draining.move_next_batch()
            assert node.draining.progress().state == "open" and node.set_draining == []
            await master.mark_drained("w1", DrainMark(at=7))
            await until(lambda: node.set_draining == [True])
            assert node.draining.progress().state == "draining"
            await node.draining.move_next_batch()
            assert node.agents.moved == ["001", "002"]
            node.agents.under_way = 1
            assert node.draining.progress().state == "draining", "a connection is still read"
            node.agents.under_way = 0
            node.flushed = False
            assert node.draining.progress().state == "draining", "alerts are not on the disk yet"
            node.flushed = True
            node.elsewhere.add("001")
            await node.draining.move_next_batch()
            found = node.draining.progress()
            assert (found.state, found.agents, found.moved, found.under_way) == ("drained", 0, 1, 1)
            assert caplog.text.count("it may be stopped without losing an event") == 1

        hub.cut("w1")
        async with following(One(hub, "w1", tmp_path, clock, Agents())) as again:
            await until(lambda: again.set_draining == [True])
            assert again.draining.progress().state == "drained", "its own copy tells, without the engine"
            assert not again.marks.settled.is_set()
            assert await master.unmark_drained("w1") and not await master.unmark_drained("w1")
            hub.heal("w1")
            await clock.advance(1.5)
            await until(lambda: again.set_draining == [True, False])
            assert not (tmp_path / "w1.json").exists() and again.draining.progress().state == "open"

    play(scene())


def test_a_damaged_drain_mark_does_not_end_the_drain(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def scene() -> None:
        clock = FakeClock()
        hub = Hub(clock)
        (tmp_path / "w1.json").write_text("nonsense")
        bucket = await hub.link("m1").open_bucket("drains")
        await bucket.put("w1", b"nonsense")
        async with following(One(hub, "w1", tmp_path, clock, Agents("001"))) as node:
            await until(node.marks.settled.is_set)
            assert (
                node.set_draining == [True]
                and "so this node counts as drained" in caplog.text
                and "The entry w1 of drains" in caplog.text
            )

    play(scene())


def test_failure_to_save_the_drain_marker_to_disk_is_logged_and_the_drain_starts(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def scene() -> None:
        clock = FakeClock()
        hub = Hub(clock)
        async with following(One(hub, "w1", tmp_path / "absent", clock, Agents())) as node:
            await node.marks.mark_drained("w1", DrainMark(at=1))
            assert node.set_draining == [True] and "cannot be written" in caplog.text

    play(scene())
