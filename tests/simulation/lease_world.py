"""A cluster of leases on a hand-moved clock, over the engine in memory, with seeded faults.

    python -m tests.simulation.lease_world --seed 17        prints one run

Each step takes a tenth of a second. A frozen node runs no tasks, but its monotonic clock continues.
Wall clocks jump. The engine cuts nodes off, loses answers of writes, and is
down as a whole for a while.
"""

from __future__ import annotations

import argparse
import asyncio
import random
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from garrison.coordination.lease import HOLD_S, LEASE_TTL_S, TAKE_AFTER_S, Lease
from garrison.core.tasks import Stop, start_task
from tests.support.memory_coordination import Hub

STEP_S = 0.1
RUN_S = 60.0
CALM_S = 30.0
"""Time for all nodes to agree on a master after the last fault has ended."""


class NodeClock:
    """One node's view of the simulated time. Sleeping tasks of a frozen node wake late."""

    def __init__(self, world: World, shift_s: float) -> None:
        self._world = world
        self.shift_s = shift_s
        self.is_frozen = False
        self._sleepers: list[tuple[float, asyncio.Future[None]]] = []

    def monotonic(self) -> float:
        return self._world.now_s

    def now(self) -> datetime:
        return datetime(2026, 11, 25, tzinfo=UTC) + timedelta(seconds=self._world.now_s + self.shift_s)

    def start_timer(self, seconds: float) -> asyncio.Future[None]:
        alarm: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._sleepers.append((self._world.now_s + max(seconds, 0.0), alarm))
        return alarm

    async def sleep(self, seconds: float) -> None:
        await self.start_timer(seconds)

    def wake(self) -> None:
        """Wake the tasks whose deadline has passed."""
        if self.is_frozen:
            return
        due = [pair for pair in self._sleepers if pair[0] <= self._world.now_s]
        self._sleepers = [
            pair for pair in self._sleepers if pair[0] > self._world.now_s and not pair[1].done()
        ]
        for _, waker in sorted(due, key=lambda pair: pair[0]):
            if not waker.done():
                waker.set_result(None)


@dataclass
class Candidate:
    """One node: its clock, its lease, its task."""

    name: str
    clock: NodeClock
    lease: Lease
    stop: Stop
    task: asyncio.Task[None]
    was_master: bool = False


@dataclass
class RunResult:
    """The result of a run. `terms` are (token, node) of each new master, in the order of time."""

    faults: list[str] = field(default_factory=list)
    terms: list[tuple[int, str]] = field(default_factory=list)
    both: list[str] = field(default_factory=list)
    without_s: float = 0.0
    agreed: str | None = None


class World:
    """The candidates and the engine of one run."""

    def __init__(self, seed: int, names: tuple[str, ...] = ("m1", "m2", "m3")) -> None:
        self.now_s = 100.0
        self.dice = random.Random(seed)
        self.hub_clock = NodeClock(self, 0.0)
        self.hub = Hub(self.hub_clock)
        self.names = names
        self.nodes: dict[str, Candidate] = {}
        self.told = RunResult()
        self._life = 0

    def begin(self, name: str) -> None:
        """Start or restart the node's process."""
        self._life += 1
        clock = NodeClock(self, self.dice.uniform(-3600, 3600))
        lease = Lease(self.hub.link(name), clock, f"life {self._life}", is_candidate=True)
        stop = Stop()
        self.nodes[name] = Candidate(name, clock, lease, stop, start_task(lease.run(stop), name=name))

    async def crash(self, name: str) -> None:
        """Kill the node's process without releasing its lease."""
        node = self.nodes.pop(name)
        self.hub.cut(name)
        node.task.cancel()
        await asyncio.gather(node.task, return_exceptions=True)
        self.told.faults.append(f"{self.now_s:.1f} {name} crashes")

    async def step(self) -> None:
        """Advance the time by a tenth of a second."""
        self.now_s += STEP_S
        self.hub.expire()
        self.hub_clock.wake()
        for node in list(self.nodes.values()):
            node.clock.wake()
        for _ in range(40):
            await asyncio.sleep(0)
        self._look()

    def _look(self) -> None:
        acting = [node for node in self.nodes.values() if node.lease.is_held() and not node.clock.is_frozen]
        if len(acting) > 1:
            self.told.both.append(f"{self.now_s:.1f} {sorted(node.name for node in acting)}")
        for node in self.nodes.values():
            is_master = node.lease.is_held() and not node.clock.is_frozen
            if is_master and not node.was_master:
                self.told.terms.append((node.lease.get_fencing_token(), node.name))
            node.was_master = is_master
        self.told.without_s = 0.0 if acting else self.told.without_s + STEP_S

    async def trouble(self) -> None:
        """Begin or end at most one random fault."""
        dice, name = self.dice, self.dice.choice(self.names)
        node = self.nodes.get(name)
        what = dice.choice(
            ["nothing"] * 6
            + ["cut", "heal", "crash", "begin", "freeze", "thaw", "lose", "jump", "down", "up"]
        )
        if what == "nothing":
            return
        if what == "cut":
            self.hub.cut(name)
        elif what == "heal" and node is not None:
            self.hub.heal(name)
        elif what == "crash" and node is not None:
            await self.crash(name)
        elif what == "begin" and node is None:
            self.begin(name)
            self.hub.heal(name)
        elif what in ("freeze", "thaw") and node is not None:
            node.clock.is_frozen = what == "freeze"
        elif what == "lose" and node is not None:
            self.hub.lose_answers(name, dice.randint(1, 3))
        elif what == "jump" and node is not None:
            node.clock.shift_s += dice.uniform(-7200, 7200)
        elif what == "down":
            self.hub.cut_all()
        elif what == "up":
            for each in self.nodes:
                self.hub.heal(each)
        self.told.faults.append(f"{self.now_s:.1f} {name} {what}")

    async def calm(self) -> None:
        """End all faults, and give the nodes time to agree."""
        for name in self.names:
            if name not in self.nodes:
                self.begin(name)
            self.hub.heal(name)
            self.hub.lose_answers(name, 0)
            self.nodes[name].clock.is_frozen = False
        for _ in range(round(CALM_S / STEP_S)):
            await self.step()
        holders = {node.lease.get_holder() for node in self.nodes.values()}
        self.told.agreed = holders.pop() if len(holders) == 1 else None

    async def end(self) -> None:
        """End all processes."""
        for node in self.nodes.values():
            node.task.cancel()
        await asyncio.gather(*(node.task for node in self.nodes.values()), return_exceptions=True)


async def _run(seed: int) -> RunResult:
    world = World(seed)
    for name in world.names:
        world.hub.link(name)
        world.begin(name)
    try:
        while world.now_s < 100.0 + RUN_S:
            for _ in range(world.dice.randint(1, 20)):
                await world.step()
            await world.trouble()
        await world.calm()
    finally:
        await world.end()
    return world.told


def run(seed: int) -> RunResult:
    """One whole run."""
    return asyncio.run(_run(seed))


def faults_of(told: RunResult) -> list[str]:
    """The violations of a run as texts; empty for a correct run."""
    found = [f"two act at once: {when}" for when in told.both]
    tokens = [token for token, _ in told.terms]
    if tokens != sorted(set(tokens)):
        found.append(f"fencing tokens do not grow from term to term: {told.terms}")
    if told.agreed is None:
        found.append("after everything was healed the nodes do not agree who is master")
    if told.without_s > TAKE_AFTER_S + LEASE_TTL_S:
        found.append(f"{told.without_s:.1f} s without a master at the end")
    return found


def main() -> int:
    """Run one seed and print the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, required=True)
    told = run(parser.parse_args().seed)
    print("\n".join(told.faults))
    print("terms:", told.terms)
    found = faults_of(told)
    print("\n".join(found) or f"good; holds {HOLD_S} s, taken after {TAKE_AFTER_S} s")
    return 1 if found else 0


if __name__ == "__main__":
    raise SystemExit(main())
