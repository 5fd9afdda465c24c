"""Plans a rebalance: how many agents to move off which nodes. Pure.

    plan(nodes, candidates, settings) -> BalancePlan(moves)

A node's load is measured in agents. Its agent count has a weight of two thirds, and its share of the events one third.
Moves are planned when a node's load is outside mean +- tolerance. Agents are taken one by one from the most loaded
node, as long as its load stays at or above the lowest load. No node both loses and gains agents, so the next plan never
undoes this plan. Each moved agent chooses its new node itself: see `state`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from garrison.coordination.identity.node_info import NodeInfo

EVENTS_SHARE = 1 / 3
"""Weight of the event rate in a node's load; the agent count makes up the remainder."""

MIN_EVENTS_PER_S = 10.0
"""Cluster-wide event rate below which a node's load is only its agent count."""

MIN_MEAN_AGENTS = 10
"""Mean number of agents per node below which a node's load is only its agent count."""

_EPSILON = 1e-9


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceSettings:
    """Rebalancing settings. `tolerance` is the allowed deviation from the mean load, as a fraction; `batch` is the
    maximum number of moves per plan.
    """

    tolerance: float = 0.1
    batch: int = 20


@dataclass(frozen=True, slots=True)
class Move:
    """A planned move: `agent` must leave `node`."""

    agent: str
    node: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancePlan:
    """One batch of planned agent moves.

    `loads` holds each node's current load, measured in agents. `is_balanced` is True if no move is needed.
    """

    moves: tuple[Move, ...]
    loads: Mapping[str, float]
    is_balanced: bool


def compute_node_loads(nodes: Sequence[NodeInfo]) -> dict[str, float]:
    """Return each node's load, keyed by node name. The load combines the node's agent count and event rate.

    Loads are measured in agents, so they add up to the total number of agents.
    """
    agents = sum(node.agents for node in nodes)
    events = sum(node.events_per_s for node in nodes)
    if events < MIN_EVENTS_PER_S or agents < MIN_MEAN_AGENTS * len(nodes):
        return {node.name: float(node.agents) for node in nodes}
    return {
        node.name: node.agents * (1 - EVENTS_SHARE) + EVENTS_SHARE * agents * node.events_per_s / events
        for node in nodes
    }


def compute_load_spread(node_loads: Mapping[str, float]) -> float:
    """Return the load difference between the most and the least loaded node, measured in agents."""
    return max(node_loads.values()) - min(node_loads.values()) if node_loads else 0.0


def compute_load_unevenness(node_loads: Mapping[str, float]) -> float:
    """Return the sum of the squared deviations of the node loads from their mean.

    The value falls when an agent moves to a less loaded node.
    """
    mean = sum(node_loads.values()) / len(node_loads) if node_loads else 0.0
    return sum((load - mean) ** 2 for load in node_loads.values())


def are_loads_within_tolerance(node_loads: Mapping[str, float], tolerance: float) -> bool:
    """Return True if every node's load is within `tolerance` of the mean, or if moving an agent could not improve the
    balance.
    """
    if len(node_loads) < 2:
        return True
    mean = sum(node_loads.values()) / len(node_loads)
    width = mean * tolerance + _EPSILON
    return compute_load_spread(node_loads) < 2 or all(
        abs(load - mean) <= width for load in node_loads.values()
    )


def plan_agent_moves(
    nodes: Sequence[NodeInfo], movable_agents_by_node: Mapping[str, Sequence[str]], settings: BalanceSettings
) -> BalancePlan:
    """Plan the next batch of agent moves to even out the node loads.

    `movable_agents_by_node` lists each node's movable agents, preferred ones first.
    """
    node_loads = compute_node_loads(nodes)
    if are_loads_within_tolerance(node_loads, settings.tolerance):
        return BalancePlan(moves=(), loads=node_loads, is_balanced=True)
    counts = _count_agents_to_move(nodes, movable_agents_by_node, node_loads, settings)
    moves = [
        Move(agent, name) for name, count in counts.items() for agent in movable_agents_by_node[name][:count]
    ]
    return BalancePlan(moves=tuple(moves), loads=node_loads, is_balanced=False)


def _count_agents_to_move(
    nodes: Sequence[NodeInfo],
    candidates: Mapping[str, Sequence[str]],
    node_loads: Mapping[str, float],
    settings: BalanceSettings,
) -> dict[str, int]:
    """Return how many agents to move off each overloaded node, by node name."""
    projected_loads = dict(node_loads)
    room = {node.name: node.free_agent_capacity for node in nodes}
    weight = {
        node.name: max(node_loads[node.name] / node.agents, 1 - EVENTS_SHARE) for node in nodes if node.agents
    }
    counts: dict[str, int] = {}
    for _ in range(settings.batch):
        if are_loads_within_tolerance(projected_loads, settings.tolerance / 2):
            break
        sources = [name for name in weight if counts.get(name, 0) < len(candidates.get(name, ()))]
        destinations = [name for name in projected_loads if room[name] > 0 and name not in counts]
        if not sources or not destinations:
            break
        source, destination = (
            max(sources, key=lambda name: projected_loads[name]),
            min(destinations, key=lambda name: projected_loads[name]),
        )
        if (
            projected_loads[source] - weight[source]
            < projected_loads[destination] + weight[source] - _EPSILON
        ):
            break
        counts[source] = counts.get(source, 0) + 1
        projected_loads[source] -= weight[source]
        projected_loads[destination] += weight[source]
        room[destination] -= 1
    return counts
