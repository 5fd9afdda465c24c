"""A fleet that returns at once is admitted at a bounded rate, in turns, and does not block connected agents."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.config.model import InternalOptions
from garrison.core.limits.admission_queue import BURST_S, MAX_QUEUE_TIME_S, AdmissionQueue
from garrison.core.limits.rate import RateLimit
from garrison.ingest import admission
from garrison.registry.model import Agent
from garrison.wire import control
from tests.ingest.lab import WEB, Node, running, scene
from tests.ingest.test_hand_over import is_open
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


@given(
    per_s=st.floats(0.5, 1000),
    burst=st.floats(0, 200),
    steps=st.lists(st.tuples(st.floats(-1, 3), st.integers(1, 30)), max_size=60),
)
def test_the_token_bucket_never_exceeds_its_rate_and_burst(
    per_s: float, burst: float, steps: list[tuple[float, int]]
) -> None:
    """For any clock, the bucket gives at most the burst and the rate, and the full burst after a pause."""
    bucket, now, first, latest = RateLimit(burst=burst, per_s=per_s), 100.0, 100.0, 100.0
    taken = int(bucket.try_acquire("", now))
    for later, tries in steps:
        now += later
        latest = max(latest, now)
        taken += sum(bucket.try_acquire("", now) for _ in range(tries))
        assert taken <= max(1.0, burst) + (latest - first) * per_s + 1e-6
    assert bucket.try_acquire("", latest + 2 / per_s), "a pause fills the bucket"


def test_sources_are_admitted_round_robin_so_a_busy_source_does_not_starve_others() -> None:
    stile: AdmissionQueue[str] = AdmissionQueue(10.0)
    burst = int(10 * BURST_S)
    assert [stile.admit_or_enqueue(f"crowd{n}", "crowd", 0, 0) for n in range(100)] == [True] * burst + [
        False
    ] * (100 - burst)
    assert not stile.admit_or_enqueue("one", "elsewhere", 0, 0)
    found = [peer for tick in range(1, 5) for peer in stile.pop_admitted(tick * 0.1, 0)]
    assert found == ["crowd2", "one", "crowd3", "crowd4"]
    stile.remove("crowd5")
    assert stile.pop_admitted(0.5, 0) == ["crowd6"] and len(stile) == 100 - burst - 5
    assert stile.delayed == 100 - burst + 1


def test_admission_pauses_while_unfinished_handshakes_are_at_the_limit() -> None:
    stile: AdmissionQueue[str] = AdmissionQueue(1000.0, max_unfinished=3)
    assert not stile.admit_or_enqueue("a", "s", 0, 3) and not stile.admit_or_enqueue("b", "s", 0, 0), (
        "a new connection does not overtake"
    )
    assert not stile.admit_or_enqueue("a", "s", 0, 3), "a second call keeps its place"
    assert (
        stile.pop_admitted(1, 3) == []
        and stile.pop_admitted(1, 2) == ["a"]
        and stile.pop_admitted(1, 0) == ["b"]
    )
    stile.remove("never there")
    assert len(stile) == 0


def test_full_queue_drops_the_newest_entry_of_the_busiest_source_and_old_entries_expire() -> None:
    stile: AdmissionQueue[str] = AdmissionQueue(1.0, max_queued=3)
    stile.admit_or_enqueue("in", "s", 0, 0)
    for number, (peer, source) in enumerate((("a1", "a"), ("a2", "a"), ("b1", "b"))):
        assert (
            not stile.admit_or_enqueue(peer, source, number, 0)
            and stile.pop_connection_over_queue_limit() is None
        )
    stile.admit_or_enqueue("b2", "b", 3, 0)
    assert stile.pop_connection_over_queue_limit() == "a2" and stile.pop_connection_over_queue_limit() is None
    stile.admit_or_enqueue("b3", "b", 4, 0)
    assert stile.pop_connection_over_queue_limit() == "b3"
    assert stile.pop_expired(MAX_QUEUE_TIME_S - 1) == [] and stile.pop_expired(MAX_QUEUE_TIME_S + 2) == [
        "a1",
        "b1",
    ]
    assert stile.pop_admitted(MAX_QUEUE_TIME_S + 2, 0) == ["b2"]


def test_without_a_rate_limit_all_agents_are_admitted() -> None:
    stile: AdmissionQueue[str] = AdmissionQueue(0)
    assert all(stile.admit_or_enqueue(str(number), "s", 0, 10_000) for number in range(10_000))


def crowd_of(node: Node, count: int) -> list[Agent]:
    agents = [
        Agent(id=f"{number + 100}", name=f"a{number}", ip="any", key=f"{number:064x}")
        for number in range(count)
    ]
    node.known.update({agent.id: agent for agent in agents})
    return agents


def options(**more: Any) -> InternalOptions:
    return InternalOptions(remoted_response_timeout_s=5, **more)


def test_rate_limit_delays_new_agents_but_not_already_connected_agents(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, options(garrison_admit_per_s=10))) as node:
            here = await StockAgent(WEB).connect(node.port)
            assert await here.hello() == control.ACK
            crowd = [await StockAgent(agent).connect(node.port) for agent in crowd_of(node, 30)]
            for each in crowd:
                each.send(control.encode_startup("v4.14.7"), b"1:a:its first line")
            await until(lambda: node.server.admission_queue_length() == 29)
            here.send(b"1:a:from one who is here")
            await until(
                lambda: [event.message for event in node.events if event.location.startswith(b"[001]")]
            )
            for second in range(1, 3):
                await node.clock.advance(1.0)
                await until(
                    lambda second=second: (
                        node.server.count_connected_agents() + node.server.admission_queue_length() == 31
                    )
                )
                assert 1 + 10 * second <= node.server.count_connected_agents() <= 2 + 10 * second
            await node.clock.advance(1.1)
            await until(lambda: node.server.count_connected_agents() == 31)
            assert node.server.admission_queue_length() == 0 and node.server.count_delayed_connections() == 29
            for each in crowd:
                assert await each.receive() == control.ACK
            await until(lambda: len(node.events) == 31)
            late = await StockAgent(crowd_of(node, 31)[-1]).connect(node.port)
            await node.clock.advance(1.0)
            assert await late.hello() == control.ACK, "the queue is empty afterwards"

    scene(play())


def test_waiting_agents_are_removed_from_the_admission_queue_after_the_maximum_wait_time(
    tmp_path: Path,
) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, options(garrison_admit_per_s=1))) as node:
            crowd = [await StockAgent(agent).connect(node.port) for agent in crowd_of(node, 5)]
            for each in crowd:
                each.send(control.encode_startup("v4.14.7"))
            await until(lambda: node.server.admission_queue_length() == 4)
            await node.clock.advance(MAX_QUEUE_TIME_S + 1)
            await until(lambda: node.server.admission_queue_length() == 0)

    scene(play())


def test_the_memory_of_queued_connections_is_bounded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "MAX_UNIDENTIFIED_BYTES", 64 * 1024)

    async def play() -> None:
        async with running(Node(tmp_path, options(garrison_admit_per_s=1))) as node:
            first = await StockAgent(WEB).connect(node.port)
            await first.hello()
            peers = [await StockAgent(WEB).connect(node.port) for _ in range(4)]
            for peer in peers:
                peer.send_raw(b"\xff\x7f\x00\x00" + b"x" * 30_000)
            await until(lambda: node.server.admission_queue_length() == 2)
            assert [await peer.receive() for peer in peers[2:]] == [b"", b""]

    scene(play())


def test_a_node_at_its_max_agents_limit_rejects_the_handshake_of_another_agent(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, options(garrison_max_agents=3))) as node:
            assert node.server.max_agents() == 3
            agents = crowd_of(node, 4)
            peers = [await StockAgent(agent).connect(node.port) for agent in agents]
            answers = [await peer.hello() for peer in peers]
            assert answers == [control.ACK] * 3 + [
                control.encode_handshake_error(admission.REFUSAL_NODE_FULL)
            ]
            assert await peers[3].receive() == b"" and is_open(node.port)
            peers[0].close()
            await until(lambda: node.server.count_connected_agents() == 2)
            again = await StockAgent(agents[3]).connect(node.port)
            assert await again.hello() == control.ACK

    scene(play())
