"""Each turn of the event loop has a maximum of events, and later peers wait in order."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.core.limits.scheduler import MAX_EVENTS, FairScheduler
from garrison.ingest.protocol.session import MAX_STEP_MESSAGES
from garrison.registry.model import Agent
from garrison.wire import control
from tests.ingest.lab import Node, running, scene
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


def test_an_exhausted_budget_is_renewed_in_the_next_turn() -> None:
    turns: FairScheduler[str] = FairScheduler(maximum=100)
    turns.spend(99)
    assert not turns.is_spent
    turns.spend(5)
    assert turns.is_spent and turns.next() is None
    for peer in ("a", "b", "a", "c"):
        turns.wait(peer)
    turns.leave("b")
    turns.leave("never")
    turns.begin()
    assert [turns.next(), turns.next(), turns.next()] == ["a", "c", None]


@pytest.mark.parametrize(
    ("messages", "events", "size_bytes", "served"),
    [(1, 1, 400, 256), (MAX_STEP_MESSAGES, 0, 400, 4), (1, 1, 65_000, 8)],
    ids=["one line", "no events", "long message"],
)
def test_a_turn_serves_peers_by_their_work(messages: int, events: int, size_bytes: int, served: int) -> None:
    """Turns of few single lines would be so costly that a node that once fell behind stayed behind."""
    turns: FairScheduler[int] = FairScheduler()
    for peer in range(1000):
        turns.wait(peer)
    turns.begin()
    while turns.next() is not None:
        turns.spend_messages(messages, size_bytes)
        turns.spend(events)
    assert len(turns) == 1000 - served and served in turns


def test_each_peer_has_one_step_in_a_turn() -> None:
    turns: FairScheduler[int] = FairScheduler()
    turns.wait(3)
    turns.wait(4)
    turns.begin()
    assert turns.next() == 3
    turns.wait(3)
    assert [turns.next(), turns.next()] == [4, None]


def test_the_number_of_waiting_peers_is_bounded() -> None:
    turns: FairScheduler[int] = FairScheduler(maximum=1, max_waiting=2)
    turns.spend(1)
    turns.wait(1)
    assert turns.is_spent
    turns.wait(2)
    assert not turns.is_spent


AGENTS = [Agent(id=f"{number:03d}", name=f"w{number}", ip="any", key="a" * 64) for number in range(10, 70)]
EACH = 100


def test_a_flood_of_many_agents_leaves_everybody_else_a_turn(tmp_path: Path) -> None:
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
                lines = [int(event.text) for event in node.events if event.agent.id == agent.id]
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
