"""An agent that moves between three nodes under faults: late reports, cuts, lost answers, clocks that jump.

A failure prints its seed and what happened.
"""

from __future__ import annotations

import asyncio
import itertools
import random
from datetime import datetime, timedelta

import pytest

from garrison.core.tasks import Stop, start_task
from garrison.registry.statuses.model import AgentStatus, decode_status
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire.keepalive import Keepalive
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub

NAMES = ("a", "b", "c")
AGENT = "001"
STEPS = 60
SEEDS = 20
NEWS_S = 3.0
"""Longest delay of a keepalive between connected nodes."""


APART_S = 0.5
"""The clocks are moved one after the other, in steps of so much."""


class JumpingClock(FakeClock):
    off_s = 0.0

    def now(self) -> datetime:
        return super().now() + timedelta(seconds=self.off_s)


class World:
    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)
        self.hub = Hub()
        self.clocks = {name: JumpingClock() for name in NAMES}
        self.boards: dict[str, AgentStatusTable] = {}
        self.cut: set[str] = set()
        self.told: list[str] = []
        self.number = 0
        self.node, self.session = "", ""
        self.former: list[tuple[str, str]] = []
        self.is_ended = False
        self.heard_at = 0.0
        for name in NAMES:
            self.clocks[name].off_s = self.dice.uniform(-7200, 7200)
            status_table = self.boards[name] = AgentStatusTable(self.hub.link(name), name, self.clocks[name])
            status_table.add_change_listener(lambda before, after, name=name: self._changed(name, after))

    def _changed(self, name: str, after: AgentStatus) -> None:
        """As a node does: a connection whose agent is served elsewhere is ended."""
        if name == self.node and after.is_live and after.node != name:
            self.is_ended = True

    @property
    def now(self) -> float:
        return self.clocks["a"].monotonic()

    async def advance(self, seconds: float) -> None:
        while seconds > 0.001:
            for clock in self.clocks.values():
                await clock.advance(min(seconds, APART_S))
            seconds -= APART_S

    def connect(self, name: str) -> None:
        if self.session:
            self.former.append((self.node, self.session))
        self.number += 1
        self.node, self.session, self.is_ended = name, f"s{self.number}", False
        self.heard_at = self.now
        self.boards[name].record_startup(AGENT, self.session, "v4.14.7")

    def keepalive(self) -> None:
        if self.is_ended:
            self.connect(self.dice.choice(NAMES))
        else:
            self._alive(self.node, self.session)
            self.heard_at = self.now

    def _alive(self, node: str, session: str) -> None:
        said = Keepalive(uname=self.dice.choice(["x", "y"]), config_sum=None, merged_sum=None)
        self.boards[node].record_keepalive(AGENT, session, said, synced=self.dice.random() < 0.5)

    def late(self) -> None:
        """A node reads a late message of a connection that the agent has left. It knows only its newest connection."""
        newest = dict(self.former)
        newest.pop(self.node, None)
        if newest:
            node = self.dice.choice(sorted(newest))
            if self.dice.random() < 0.5:
                self._alive(node, newest[node])
            else:
                self.boards[node].record_shutdown(AGENT, newest[node])

    async def mark(self) -> None:
        status_table = self.boards[self.dice.choice(NAMES)]
        judged = status_table.get(AGENT)
        if judged is not None and status_table.seconds_since_last_message(AGENT) > 10:
            await status_table.corrector.mark_overdue_agents_disconnected([judged], lambda: True)

    async def trouble(self) -> None:
        name = self.dice.choice(NAMES)
        what = self.dice.choice(
            ["keepalive"] * 5
            + ["move", "move", "late", "late", "cut", "heal", "heal", "jump", "mark", "lose"]
        )
        self.told.append(f"{self.now:.1f} {what} {name}")
        if what == "keepalive":
            self.keepalive()
        elif what == "move":
            self.connect(name)
        elif what == "late":
            self.late()
        elif what == "cut":
            self.hub.cut(name)
        elif what == "heal":
            self.hub.heal(name)
        elif what == "jump":
            self.clocks[name].off_s += self.dice.uniform(-7200, 7200)
        elif what == "mark":
            await self.mark()
        else:
            self.hub.lose_answers(name, 1)

    async def calm(self) -> None:
        for name in NAMES:
            self.hub.heal(name)
            self.hub.lose_answers(name, 0)
        for _ in range(12):
            await self.advance(2)
            self.keepalive()
        await self.advance(NEWS_S)

    def history(self) -> list[AgentStatus]:
        return [decode_status(change.value) for change in self.hub.tables["status"].log]  # type: ignore[union-attr]


def faults_of(history: list[AgentStatus]) -> list[str]:
    found, over = [], set()
    for before, after in itertools.pairwise(history):
        if after.epoch < before.epoch:
            found.append(f"epoch {after.epoch} of {after.node} over {before.epoch} of {before.node}")
        if after.session != before.session:
            over.add(before.session)
            if after.epoch == before.epoch:
                found.append(f"{after.session} over {before.session} of the same epoch")
        if after.session in over:
            found.append(f"{after.session} came back")
    return found


async def _run(seed: int) -> None:
    world, stop = World(seed), Stop()
    tasks = [start_task(status_table.run(stop), name=name) for name, status_table in world.boards.items()]
    world.connect(world.dice.choice(NAMES))
    try:
        for _ in range(STEPS):
            await world.advance(world.dice.choice([0.1, 0.3, 1.0, 4.0]))
            await world.trouble()
        await world.calm()
        words = f"seed {seed}\n" + "\n".join(world.told)
        assert faults_of(world.history()) == [], words
        expected = (world.node, world.session, "active")
        for name, status_table in world.boards.items():
            status = status_table.get(AGENT)
            assert status is not None, words
            assert (status.node, status.session, status.state) == expected, f"{name}: {status}\n{words}"
            silent_s, true_s = status_table.seconds_since_last_message(AGENT), world.now - world.heard_at
            assert abs(silent_s - true_s) <= NEWS_S, f"{name}: {silent_s} for {true_s}\n{words}"
            assert silent_s <= true_s + APART_S, f"never longer than it is: {silent_s} for {true_s}"
        for clock in world.clocks.values():
            clock.off_s += world.dice.uniform(-7200, 7200)
        await world.advance(20)
        for status_table in world.boards.values():
            assert status_table.list_silent_agents(world.now - world.heard_at + APART_S) == [], (
                f"not before\n{words}"
            )
        master = world.boards[world.dice.choice(NAMES)]
        late = [status for status, _ in master.list_silent_agents(18)]
        assert await master.corrector.mark_overdue_agents_disconnected(late, lambda: True) == late != [], (
            words
        )
        await world.advance(1)
        states = {status_table.get(AGENT).state for status_table in world.boards.values()}  # type: ignore[union-attr]
        assert states == {"disconnected"}, words
    finally:
        stop.set()
        for clock in world.clocks.values():
            await clock.advance(5)
        await asyncio.gather(*tasks)


@pytest.mark.parametrize("part", range(4))
def test_agent_status_converges_to_its_current_node_under_simulated_network_and_clock_faults(
    part: int,
) -> None:
    for seed in range(part * SEEDS // 4, (part + 1) * SEEDS // 4):
        asyncio.run(_run(seed))


@pytest.mark.parametrize("broken", ["outranks", "_former"])
def test_the_simulation_detects_injected_bugs_in_the_ordering_of_agent_sessions(
    broken: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if broken == "outranks":
        by_clock = lambda new, old: old is None or (new.since, new.session) > (old.since, old.session)  # noqa: E731
        monkeypatch.setattr("garrison.registry.statuses.model.is_newer_session", by_clock)
    else:
        monkeypatch.setattr(AgentStatusTable, "_begin_session", lambda self, identity, session: None)
        accept = AgentStatusTable.apply_cluster_status

        def forgetful(self: AgentStatusTable, status: AgentStatus, silent_s: float) -> None:
            accept(self, status, silent_s)
            self._replaced_sessions.clear()

        monkeypatch.setattr(AgentStatusTable, "apply_cluster_status", forgetful)
    with pytest.raises(AssertionError):
        for seed in range(30):
            asyncio.run(_run(seed))
