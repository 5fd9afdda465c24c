"""Conditions that a simulated world must meet, always and at the end."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from garrison.cluster.balance import state as balance_course
from garrison.cluster.drain import plan as drain
from garrison.core.errors import PeerError
from garrison.registry import model
from garrison.registry.model import Agent

if TYPE_CHECKING:
    from tests.simulation.host import SimNode
    from tests.simulation.world import World


class Violation(AssertionError):
    """An invariant does not hold."""


@dataclass
class Ledger:
    """All acknowledged actions. The cluster must keep their results."""

    agents: dict[str, Agent] = field(default_factory=dict)
    groups: set[str] = field(default_factory=set)
    dropped_groups: set[str] = field(default_factory=set)
    used_groups: set[str] = field(default_factory=set)
    touched: set[tuple[str, str]] = field(default_factory=set)
    assigned: set[tuple[str, str]] = field(default_factory=set)
    unassigned: set[tuple[str, str]] = field(default_factory=set)
    highest_token: int = 0
    holder: str = ""
    _number: int = 0
    _sources: dict[str, str] = field(default_factory=dict)

    def next_number(self) -> int:
        self._number += 1
        return self._number

    def enrolled(self, agent: Agent, source: str) -> None:
        """An acknowledged enrollment; ids and names are unique among them."""
        known = self.agents.get(agent.id)
        if known is not None and (known.name, known.key) != (agent.name, agent.key):
            raise Violation(f"id {agent.id} was given to '{known.name}' and to '{agent.name}'")
        if self._sources.setdefault(agent.name, source) != source:
            raise Violation(
                f"the name '{agent.name}' was given to {self._sources[agent.name]} and to {source}"
            )
        self.agents[agent.id] = agent


def one_master(world: World, node: SimNode) -> None:
    """Check that at most one node acts as the master, and that the tokens of terms grow."""
    others = [other.node_name for other in world.live() if other is not node and other.lease.is_held()]
    if others:
        raise Violation(f"{node.node_name} and {', '.join(others)} act as the master at {world.now():.3f} s")
    token, ledger = node.lease.get_fencing_token(), world.ledger
    life = f"{node.node_name}/{node.presence.node_info().instance}"
    if ledger.holder != life and token <= ledger.highest_token:
        raise Violation(f"the term of {life} has token {token}, an earlier one had {ledger.highest_token}")
    ledger.holder, ledger.highest_token = life, max(token, ledger.highest_token)


def moves_are_bounded(world: World, name: str) -> None:
    """Check that a drain moves agents no faster than other nodes admit them, and that balancing moves one batch.

    An order of the balancer that was under way for long may be carried out beside the next one: hence twice the batch.
    """
    bound = drain.BATCH_SIZE_PER_NODE * (len(world.hosts) - 1)
    since = world.now() - drain.MIN_PAUSE_S * 0.95
    recent = [at for at, node in world.drained if node == name and at > since]
    if len(recent) > bound:
        raise Violation(
            f"{name} sent {len(recent)} agents away within {drain.MIN_PAUSE_S:g} s; the bound is {bound}"
        )
    since, bound = world.now() - balance_course.BETWEEN_BATCHES_S * 0.9, 2 * world.balance_batch
    recent = [at for at, _ in world.balanced if at > since]
    if len(recent) > bound:
        raise Violation(f"balancing moved {len(recent)} agents within a batch's time; the bound is {bound}")


# -- after healing ------------------------------------------------------------------------------------------------------


def what_is_not_well(world: World) -> list[str]:
    """The conditions that are not met yet, with a few examples of each kind."""
    nodes = world.live()
    problems = []
    for look in (_leadership, _members, _registry, _unique, _groups, _sessions, _statuses):
        problems += look(world, nodes)[:2]
    return problems


def _leadership(world: World, nodes: list[SimNode]) -> list[str]:
    holders = {node.lease.get_holder() for node in nodes}
    if len(holders) != 1 or None in holders:
        return [f"the master is {holders}"]
    return [] if sum(node.lease.is_held() for node in nodes) == 1 else ["nobody holds the lease"]


def _members(world: World, nodes: list[SimNode]) -> list[str]:
    return [
        f"{node.node_name} sees the nodes {seen}"
        for node in nodes
        if (seen := {node_info.name for node_info in node.presence.list_live_nodes()}) != set(world.hosts)
    ]


def _records(world: World) -> list[Agent]:
    table = world.hub.tables.get("agents")
    entries = table.entries.values() if table is not None else ()
    found = []
    for entry in entries:
        if entry.key.startswith("agent."):
            try:
                found.append(model.decode_agent(entry.value, entry.revision))
            except PeerError as error:
                raise Violation(f"{entry.key} is unreadable: {error}") from error
    return found


def _registry(world: World, nodes: list[SimNode]) -> list[str]:
    truth = sorted(_records(world), key=lambda agent: agent.id)
    problems = [
        f"{node.node_name} has another registry than the engine"
        for node in nodes
        if sorted(node.registry._agents.values(), key=lambda agent: agent.id) != truth
    ]
    texts = {node.home.client_keys.read_text() if node.home.client_keys.exists() else "" for node in nodes}
    if len(texts) > 1:
        problems.append("client.keys differs between nodes")
    live = {agent.id: agent for agent in truth if not agent.removed}
    for agent in world.ledger.agents.values():
        kept = live.get(agent.id)
        if kept is None or (kept.name, kept.key) != (agent.name, agent.key):
            problems.append(f"the acknowledged agent {agent.id} '{agent.name}' is lost")
    for identity, group in world.ledger.assigned:
        if identity in live and group not in live[identity].groups:
            problems.append(f"agent {identity} was put into {group} and is in {live[identity].groups}")
    for identity, group in world.ledger.unassigned:
        if identity in live and group in live[identity].groups:
            problems.append(f"agent {identity} was taken out of {group} and is in it")
    return problems


def _unique(world: World, nodes: list[SimNode]) -> list[str]:
    names: dict[str, str] = {}
    problems = []
    for agent in _records(world):
        if agent.removed:
            continue
        if agent.name in names:
            problems.append(f"agents {names[agent.name]} and {agent.id} have the name '{agent.name}'")
        names[agent.name] = agent.id
    return problems


def _groups(world: World, nodes: list[SimNode]) -> list[str]:
    problems = []
    for node in nodes:
        there = set(node.shared.list_groups())
        if missing := world.ledger.groups - there:
            problems.append(f"{node.node_name} lacks the groups {sorted(missing)}")
        if kept := world.ledger.dropped_groups & {
            name for name in there if node.shared.group_store.list_file_checksums(name) != []
        }:
            problems.append(f"{node.node_name} still has the groups {sorted(kept)}")
    return problems


def _sessions(world: World, nodes: list[SimNode]) -> list[str]:
    """Check that each agent has one live session, even when two hosts share its key."""
    problems = []
    hosts: dict[str, list[str]] = {}
    for agent in world.agents:
        if agent.agent is None:
            if not agent.refused:
                problems.append(f"{agent.name} from {agent.source} is not enrolled")
        else:
            hosts.setdefault(agent.agent.id, []).extend([agent.at] if agent.at else [])
    for identity, at in hosts.items():
        where = [node.node_name for node in nodes if identity in node.greeted()]
        if len(at) != 1 or where != at:
            problems.append(f"agent {identity} is connected to {at}, and {where} serve it")
    return problems


def _statuses(world: World, nodes: list[SimNode]) -> list[str]:
    problems = []
    for identity in {agent.agent.id: None for agent in world.agents if agent.agent is not None}:
        at = [node.node_name for node in nodes if identity in node.greeted()]
        seen = {
            (status.state, status.node) if (status := node.status_table.get(identity)) else None
            for node in nodes
        }
        if len(at) == 1 and seen != {("active", at[0])}:
            problems.append(f"agent {identity} is on {at[0]}, and the boards say {sorted(map(str, seen))}")
    return problems
