"""Actions of people and tools in a simulated world. The ledger notes each acknowledged action."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from garrison.core.errors import GarrisonError

if TYPE_CHECKING:
    from tests.simulation.world import World


def step(world: World) -> Any:
    """Return a random action."""
    deed = world.random.choices(
        (make_group, assign, unassign, drop_group, step_down, promote, drain, undrain),
        (6, 10, 3, 1, 1, 1, 1, 1),
    )[0]
    server = world.random.choice(list(world.hosts))
    return deed(world, server)


def _is_done(outcome: Any) -> bool:
    return outcome is not None and not isinstance(outcome, GarrisonError)


async def make_group(world: World, server: str) -> None:
    name = f"g{world.ledger.next_number()}"
    if _is_done(await world.tool(server, "add_group", group=name)):
        world.ledger.groups.add(name)


async def drop_group(world: World, server: str) -> None:
    free = sorted(world.ledger.groups - world.ledger.used_groups)
    if not free:
        return
    name = world.random.choice(free)
    world.ledger.groups.discard(name)
    if _is_done(await world.tool(server, "remove_group", group=name)):
        world.ledger.dropped_groups.add(name)


async def assign(world: World, server: str) -> None:
    """Add an agent to a group. Sometimes two tools do this at once on two nodes."""
    ledger = world.ledger
    agents = sorted(ledger.agents)
    if not agents or not ledger.groups:
        return
    agent, group = world.random.choice(agents), world.random.choice(sorted(ledger.groups))
    if (agent, group) in ledger.touched:
        return
    ledger.touched.add((agent, group))
    ledger.used_groups.add(group)
    if _is_done(await world.tool(server, "assign_group", id=agent, group=group)):
        ledger.assigned.add((agent, group))


async def unassign(world: World, server: str) -> None:
    ledger = world.ledger
    if not ledger.assigned:
        return
    pair = world.random.choice(sorted(ledger.assigned))
    ledger.assigned.discard(pair)
    if _is_done(await world.tool(server, "unassign_group", id=pair[0], group=pair[1])):
        ledger.unassigned.add(pair)


async def step_down(world: World, server: str) -> None:
    await world.tool(server, "step_down")


async def promote(world: World, server: str) -> None:
    await world.tool(server, "promote", node=world.random.choice(world.hub.members))


async def drain(world: World, server: str) -> None:
    await world.tool(server, "drain", node=world.random.choice(list(world.hosts)))


async def undrain(world: World, server: str) -> None:
    await world.tool(server, "undrain", node=world.random.choice(list(world.hosts)))
