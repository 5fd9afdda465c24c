"""Each turn of the event loop has a maximum of events, and later peers wait in order."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.analysis.native import MAX_STEP_MESSAGES
from garrison.core.limits.scheduler import MAX_EVENTS, FairScheduler
from garrison.registry.model import Agent
from garrison.wire import control
from garrison.wire.event_line import extract_agent_id
from tests.ingest.lab import Node, running, scene
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


def test_exhausted_event_budget_is_reset_in_the_next_loop_iteration() -> None:
    turns: FairScheduler[str] = FairScheduler(max_events=100)
    turns.count_events(99)
    assert not turns.is_budget_exhausted
    turns.count_events(5)
    assert turns.is_budget_exhausted and turns.pop_next_peer() is None
    for peer in ("a", "b", "a", "c"):
        turns.enqueue(peer)
    turns.remove_peer("b")
    turns.remove_peer("never")
    turns.begin_iteration()
    assert [turns.pop_next_peer(), turns.pop_next_peer(), turns.pop_next_peer()] == ["a", "c", None]


@pytest.mark.parametrize(
    ("messages", "events", "size_bytes", "served"),
    [(1, 1, 400, 512), (MAX_STEP_MESSAGES, 0, 400, 8), (1, 1, 65_000, 16)],
    ids=["one line", "no events", "long message"],
)
def test_number_of_peers_served_per_iteration_depends_on_message_count_and_size(
    messages: int, events: int, size_bytes: int, served: int
) -> None:
    """Turns of few single lines would be so costly that a node that once fell behind stayed behind."""
    turns: FairScheduler[int] = FairScheduler()
    for peer in range(1000):
        turns.enqueue(peer)
    turns.begin_iteration()
    while turns.pop_next_peer() is not None:
        turns.count_messages(messages, size_bytes)
        turns.count_events(events)
    assert len(turns) == 1000 - served and served in turns


def test_each_peer_is_served_at_most_once_per_loop_iteration() -> None:
    turns: FairScheduler[int] = FairScheduler()
    turns.enqueue(3)
    turns.enqueue(4)
    turns.begin_iteration()
    assert turns.pop_next_peer() == 3
    turns.enqueue(3)
    assert [turns.pop_next_peer(), turns.pop_next_peer()] == [4, None]


def test_the_per_iteration_event_limit_is_lifted_when_too_many_peers_are_waiting() -> None:
    turns: FairScheduler[int] = FairScheduler(max_events=1, max_waiting=2)
    turns.count_events(1)
    turns.enqueue(1)
    assert turns.is_budget_exhausted
    turns.enqueue(2)
    assert not turns.is_budget_exhausted


AGENTS = [Agent(id=f"{number:03d}", name=f"w{number}", ip="any", key="a" * 64) for number in range(10, 70)]
EACH = 100


def test_event_flood_from_many_agents_does_not_starve_other_tasks(tmp_path: Path) -> None:
    """Sixty agents send thousands of lines at once. Between two turns of another task some hundreds are processed."""

    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            node.known.update({agent.id: agent for agent in AGENTS})
            players = [await StockAgent(agent).connect(node.port) for agent in AGENTS]
            for player in players:
                assert await player.hello() == control.ACK
            maximum, before = 0, 0
            for player in players:
                player.send(*[f"1:a:{number}".encode() for number in range(EACH)])
            while len(node.events) < EACH * len(players):
                await asyncio.sleep(0)
                maximum, before = max(maximum, len(node.events) - before), len(node.events)
            assert maximum <= MAX_EVENTS + MAX_STEP_MESSAGES
            for agent in AGENTS:
                lines = [
                    int(event.message)
                    for event in node.events
                    if extract_agent_id(event.location) == agent.id
                ]
                assert lines == list(range(EACH))

    scene(play())


def test_queued_data_is_read_after_the_agent_disconnects(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            node.known.update({agent.id: agent for agent in AGENTS})
            players = [await StockAgent(agent).connect(node.port) for agent in AGENTS]
            for player in players:
                assert await player.hello() == control.ACK
            for player in players:
                player.send(*[b"1:a:x"] * EACH, control.SHUTDOWN)
                player.close()
            await until(lambda: len(node.events) == (EACH + 1) * len(players))

    scene(play())
