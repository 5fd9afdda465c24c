"""Each turn of the event loop has a maximum of events, and later peers wait in order."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.channel.protocol.session import MAX_STEP_MESSAGES
from garrison.ground.limits.scheduler import MAX_EVENTS, MIN_TURN, FairScheduler
from garrison.registry.model import Agent
from garrison.wire import control
from tests.channel.lab import Node, running, scene
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


def test_a_round_is_spent_and_the_next_begins_anew() -> None:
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


def test_a_turn_counts_even_without_events_and_each_has_one() -> None:
    turns: FairScheduler[int] = FairScheduler(maximum=3 * MIN_TURN)
    for peer in range(5):
        turns.wait(peer)
    turns.begin()
    assert [turns.next() for _ in range(4)] == [0, 1, 2, None]
    assert len(turns) == 2 and 3 in turns
    turns.begin()
    found = turns.next()
    assert found == 3
    turns.wait(found)
    assert [turns.next(), turns.next()] == [4, None]


def test_those_who_wait_are_bounded() -> None:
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


def test_what_waits_for_its_turn_is_read_although_the_agent_goes(tmp_path: Path) -> None:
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
