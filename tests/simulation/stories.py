"""Short, fixed courses of a simulated world. Each one leads to the moment at which one guard of the product matters."""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from tests.simulation.aftermath_world import CONFIRMED_S, SETTLED_S, AftermathWorld, go_back
from tests.simulation.host import NodeClasses
from tests.simulation.world import Plan, World, find_memory_folder

Story = Callable[[NodeClasses, int], None]
"""Runs with these classes and this seed, which only chooses delays. Raises `Violation`."""


def story(kind: type[World] = World, **sizes: int) -> Callable[[Callable[..., Awaitable[None]]], Story]:
    """Make a story of a course. It begins with all agents on m1, and all must become well after it."""
    plan = Plan(**{"workers": 0, "agents": 1, "balances": False, **sizes})

    def run(course: Callable[..., Awaitable[None]], node_classes: NodeClasses, seed: int) -> None:
        with tempfile.TemporaryDirectory(prefix="sim", dir=find_memory_folder()) as folder:
            world = kind(seed, plan, Path(folder), node_classes)
            for agent in world.agents:
                agent.servers.sort()
            world.run(world.stage(partial(course, world)))

    return lambda course: partial(run, course)


def _find_master(world: World) -> str:
    return next(node.node_name for node in world.live() if node.lease.is_held())


def _cut_off(world: World, *names: str) -> None:
    world.network.split((), names)
    world.hub.changed()


@story()
async def cut_off_the_master(world: World) -> None:
    _cut_off(world, _find_master(world))
    await asyncio.sleep(20)


@story()
async def freeze_the_master(world: World) -> None:
    world.loop.freeze(world.node(_find_master(world)).owner)
    await asyncio.sleep(20)


@story()
async def enroll_one_name_twice(world: World) -> None:
    await asyncio.gather(*(world.enroll(name, "twin", f"10.2.0.{name[1:]}") for name in world.hosts))


@story()
async def enroll_without_an_answer(world: World) -> None:
    await world.enroll("m1", "first", "10.2.0.1")  # so that the node has a free id
    world.network.loss = 1.0
    await world.enroll("m1", "second", "10.2.0.2")


@story()
async def assign_groups_at_once(world: World) -> None:
    (agent,) = world.ledger.agents
    for name in world.hosts:
        await world.tool(name, "add_group", group=name)
    await asyncio.sleep(5)
    await asyncio.gather(*(world.tool(name, "assign_group", id=agent, group=name) for name in world.hosts))
    world.ledger.assigned |= {(agent, name) for name in world.hosts}


@story()
async def connect_a_clone(world: World) -> None:
    world.start_clone(world.agents[0], "m3")
    await asyncio.sleep(10)


@story()
async def connect_a_clone_beyond_a_split(world: World) -> None:
    clone = world.start_clone(world.agents[0], "m3")
    _cut_off(world, "m3", clone.name)
    for _ in range(600):
        if clone.at:
            return
        await asyncio.sleep(0.1)
    raise AssertionError("m3 has not taken the clone")


@story(agents=8)
async def drain_a_full_node(world: World) -> None:
    await world.tool("m1", "drain", node="m1")
    await asyncio.sleep(10)


@story(agents=10, balances=True)
async def balance_a_full_node(world: World) -> None:
    await asyncio.sleep(40)


@story()
async def move_to_a_node_whose_clock_is_behind(world: World) -> None:
    world.hosts["m2"].clock.skew_s -= 3600
    _cut_off(world, "m1")
    await asyncio.sleep(45)


def roll_back_after(deed: Callable[[AftermathWorld], Awaitable[None]]) -> Story:
    """Return the story in which the only member returns to a snapshot from before `deed`."""

    @story(AftermathWorld, members=1, workers=1)
    async def course(world: AftermathWorld) -> None:
        async def act_and_spread() -> None:
            await deed(world)
            await asyncio.sleep(5)

        await asyncio.sleep(5)
        await go_back(world, ["m1"], meanwhile=act_and_spread)

    return course


@story(AftermathWorld, members=1, workers=1)
async def lose_alerts_by_a_snapshot(world: AftermathWorld) -> None:
    async def write_and_copy() -> None:
        world.write_alert(world.node("w5"))
        await asyncio.sleep(SETTLED_S + CONFIRMED_S)

    await write_and_copy()
    await go_back(world, ["w5"], meanwhile=write_and_copy)
    for _ in range(100):
        await world.search("m1")
        await asyncio.sleep(0.1)
