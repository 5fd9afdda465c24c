"""Faults of a simulated world. Each fault is created for a world, begins, and ends; a second end changes nothing."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.simulation.world import World


@dataclass(frozen=True)
class Diagnostic:
    """One fault with its description."""

    text: str
    begin: Callable[[], None]
    end: Callable[[], None]


def _node(world: World) -> str:
    """Return a random node, with a bias toward the master."""
    if world.random.random() < 0.4:
        holders = [node.node_name for node in world.live() if node.lease.is_held()]
        if holders:
            return holders[0]
    return world.random.choice(list(world.hosts))


def kill_process(world: World) -> Diagnostic:
    chosen: list[str] = []

    def begin() -> None:
        chosen.append(_node(world))
        world.kill(chosen[0])

    return Diagnostic("kill -9 of a node", begin, lambda: world.start(chosen[0]) if chosen else None)


def lose_host(world: World) -> Diagnostic:
    chosen: list[str] = []

    def begin() -> None:
        chosen.append(_node(world))
        world.kill(chosen[0], with_engine=True, is_silent=True)

    return Diagnostic("a node's host is gone", begin, lambda: world.start(chosen[0]) if chosen else None)


def kill_in_step(world: World) -> Diagnostic:
    """Kill a node after a random number of steps."""
    chosen: list[str] = []

    def begin() -> None:
        node = world.node(_node(world))
        if node is not None:
            chosen.append(node.node_name)
            node.owner.steps_left = int(10 ** world.random.uniform(0.0, 3.3))

    return Diagnostic(
        "kill -9 in the middle of a step", begin, lambda: world.start(chosen[0]) if chosen else None
    )


def stop_engine(world: World) -> Diagnostic:
    name = world.random.choice(world.hub.members)

    def begin() -> None:
        world.hub.up.discard(name)
        world.hub.changed()

    def end() -> None:
        if world.node(name) is not None:
            world.hub.up.add(name)
            world.hub.changed()

    return Diagnostic(f"the engine of {name} is down", begin, end)


def stop_all_engines(world: World) -> Diagnostic:
    def begin() -> None:
        world.hub.up.clear()
        world.hub.changed()

    def end() -> None:
        world.hub.up.update(name for name in world.hub.members if world.node(name) is not None)
        world.hub.changed()

    return Diagnostic("all engines are down", begin, end)


def freeze(world: World) -> Diagnostic:
    frozen: list[object] = []

    def begin() -> None:
        node = world.node(_node(world))
        if node is not None:
            frozen.append(node.owner)
            world.loop.freeze(node.owner)

    def end() -> None:
        for owner in frozen:
            world.loop.thaw(owner)  # type: ignore[arg-type]

    return Diagnostic("SIGSTOP of a node", begin, end)


def split(world: World) -> Diagnostic:
    def begin() -> None:
        hosts = list(world.hosts)
        alone = {_node(world)}
        if world.random.random() < 0.3:
            alone.add(world.random.choice(hosts))
        with_them = {agent.name for agent in world.agents if world.random.random() < 0.4}
        world.say(f"cut off: {sorted(alone | with_them)}")
        rest = set(hosts) | {agent.name for agent in world.agents}
        world.network.split(rest - alone - with_them, alone | with_them)
        world.hub.changed()

    def end() -> None:
        world.network.heal()
        world.hub.changed()

    return Diagnostic("the network is split", begin, end)


def flap(world: World) -> Diagnostic:
    """A link that fails and recovers repeatedly."""
    name = _node(world)
    is_on: list[bool] = []

    def toggle(left: int) -> None:
        if not is_on or left == 0:
            world.network.heal()
        elif left % 2:
            world.network.split(set(world.hosts) - {name}, {name})
        else:
            world.network.heal()
        world.hub.changed()
        if is_on and left:
            world.loop.call_later(world.random.uniform(0.2, 3.0), toggle, left - 1)

    def begin() -> None:
        is_on.append(True)
        toggle(9)

    return Diagnostic(f"the link of {name} flaps", begin, is_on.clear)


def lossy(world: World) -> Diagnostic:
    share = world.random.choice((0.05, 0.2, 0.5))

    def set_(value: float) -> None:
        world.network.loss = value

    return Diagnostic(f"{share:.0%} of the messages are lost", lambda: set_(share), lambda: set_(0.0))


def slow(world: World) -> Diagnostic:
    max_s = world.random.choice((0.2, 1.0, 3.0))

    def set_(value: float) -> None:
        world.network.max_delay_s = value

    return Diagnostic(f"messages take up to {max_s} s", lambda: set_(max_s), lambda: set_(0.004))


def clock_jump(world: World) -> Diagnostic:
    name = world.random.choice(list(world.hosts))
    by_s = world.random.choice((-3600.0, -90.0, 90.0, 3600.0))

    def begin() -> None:
        world.hosts[name].clock.skew_s += by_s

    return Diagnostic(f"the wall clock of {name} jumps by {by_s:g} s", begin, lambda: None)


def restart(world: World) -> Diagnostic:
    chosen: list[str] = []

    def begin() -> None:
        node = world.node(_node(world))
        if node is not None:
            chosen.append(node.node_name)
            world.loop.call_soon(node.stop.set, context=node.owner.context)

    def end() -> None:
        for name in chosen:
            world.kill(name)
            world.start(name)

    return Diagnostic("a node is restarted", begin, end)


FAULTS: dict[str, Callable[[World], Diagnostic]] = {
    "kill": kill_process,
    "host": lose_host,
    "step": kill_in_step,
    "engine": stop_engine,
    "engines": stop_all_engines,
    "freeze": freeze,
    "split": split,
    "flap": flap,
    "lossy": lossy,
    "slow": slow,
    "clock": clock_jump,
    "restart": restart,
}
