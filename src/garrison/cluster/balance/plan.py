"""Plans which nodes give agents away, and how many. Pure.

    plan(nodes, candidates, settings) -> BalancePlan(moves)

A node's load is counted in agents: two thirds for its agents, and one third for its share of the events. A plan begins
when a node lies outside mean +- tolerance. It takes one agent after the other from the heaviest node, as long as this
node does not become lighter than the lightest one. No node both gives and takes, so the next plan never undoes this
one. Each moved agent chooses its new node itself: see `state`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from garrison.coordination.identity.node_info import NodeInfo

EVENTS_SHARE = 1 / 3
"""Part of the load that comes from events."""

MIN_EVENTS_PER_S = 10.0
"""Events per second of all nodes, below which only agents count."""

MIN_MEAN_AGENTS = 10
"""Mean number of agents per node, below which only agents count."""

_SLACK = 1e-9


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceSettings:
    """`tolerance` is a share of the mean. `batch` is the largest number of moves in one plan."""

    tolerance: float = 0.1
    batch: int = 20


@dataclass(frozen=True, slots=True)
class Move:
    """An agent that shall leave this node."""

    agent: str
    node: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancePlan:
    """The agents to move. `loads` are counted in agents, and `is_balanced` is True when no move is needed."""

    moves: tuple[Move, ...]
    loads: Mapping[str, float]
    is_balanced: bool


def loads(nodes: Sequence[NodeInfo]) -> dict[str, float]:
    """Return node -> load in agents. The loads add up to the number of agents."""
    agents = sum(node.agents for node in nodes)
    events = sum(node.events_per_s for node in nodes)
    if events < MIN_EVENTS_PER_S or agents < MIN_MEAN_AGENTS * len(nodes):
        return {node.name: float(node.agents) for node in nodes}
    return {
        node.name: node.agents * (1 - EVENTS_SHARE) + EVENTS_SHARE * agents * node.events_per_s / events
        for node in nodes
    }


def compute_load_spread(found: Mapping[str, float]) -> float:
    """Return the difference between the heaviest and the lightest node, in agents."""
    return max(found.values()) - min(found.values()) if found else 0.0


def compute_unevenness(found: Mapping[str, float]) -> float:
    """Return the sum of the squared distances from the mean. Every move from a heavier to a lighter node reduces it."""
    mean = sum(found.values()) / len(found) if found else 0.0
    return sum((load - mean) ** 2 for load in found.values())


def is_within_tolerance(found: Mapping[str, float], tolerance: float) -> bool:
    """Return True when every load is within the tolerance around the mean, or when no move could improve it."""
    if len(found) < 2:
        return True
    mean = sum(found.values()) / len(found)
    width = mean * tolerance + _SLACK
    return compute_load_spread(found) < 2 or all(abs(load - mean) <= width for load in found.values())


def plan_moves(
    nodes: Sequence[NodeInfo], candidates: Mapping[str, Sequence[str]], settings: BalanceSettings
) -> BalancePlan:
    """Return the moves for now. `candidates` has the agents that may move, by node, the preferred ones first."""
    node_loads = loads(nodes)
    if is_within_tolerance(node_loads, settings.tolerance):
        return BalancePlan(moves=(), loads=node_loads, is_balanced=True)
    counts = _count_agents_to_move(nodes, candidates, node_loads, settings)
    moves = [Move(agent, name) for name, count in counts.items() for agent in candidates[name][:count]]
    return BalancePlan(moves=tuple(moves), loads=node_loads, is_balanced=False)


def _count_agents_to_move(
    nodes: Sequence[NodeInfo],
    candidates: Mapping[str, Sequence[str]],
    found: Mapping[str, float],
    settings: BalanceSettings,
) -> dict[str, int]:
    """Return node -> number of agents to give away."""
    now = dict(found)
    room = {node.name: node.room for node in nodes}
    weight = {
        node.name: max(found[node.name] / node.agents, 1 - EVENTS_SHARE) for node in nodes if node.agents
    }
    counts: dict[str, int] = {}
    for _ in range(settings.batch):
        if is_within_tolerance(now, settings.tolerance / 2):
            break
        giving = [name for name in weight if counts.get(name, 0) < len(candidates.get(name, ()))]
        taking = [name for name in now if room[name] > 0 and name not in counts]
        if not giving or not taking:
            break
        giver, taker = max(giving, key=lambda name: now[name]), min(taking, key=lambda name: now[name])
        if now[giver] - weight[giver] < now[taker] + weight[giver] - _SLACK:
            break
        counts[giver] = counts.get(giver, 0) + 1
        now[giver] -= weight[giver]
        now[taker] += weight[giver]
        room[taker] -= 1
    return counts
