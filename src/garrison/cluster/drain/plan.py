"""Decides whether a node may be drained, and which agents are asked to leave next. Pure.

    blocker(agents, neighbors)      why the other nodes cannot take the agents; None when they can
    next_batch(view, before)        the agents to ask now, and the state afterwards

The node accepts no new agents during a drain. Agents choose their next node themselves, so each batch is limited by the
free places of the other nodes and by the number of agents that they can accept at once. When most moved agents reach no
other node in time, the pause between batches doubles.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from garrison.coordination.identity.node_info import NodeInfo

BATCH_SIZE_PER_NODE = 25
"""Number of agents in a drain batch for each other node that accepts agents."""

MIN_PAUSE_S = 1.0

MAX_PAUSE_S = 60.0


ARRIVAL_TIMEOUT_S = 120.0
"""Timeout for an agent that was asked to leave to connect to another node.

A stock agent tries 5 times with 10 s after each, then enrolls, and then uses its next address.
"""

MOVE_RETRY_S = 90.0
"""Delay before an agent that ignored the request to leave is asked again."""

MAX_TRACKED_MISSING = 1000
"""Maximum number of ids remembered for agents that left but reached no other node; further ones are only counted."""


def find_drain_blocker(agent_count: int, other_nodes: Sequence[NodeInfo]) -> str | None:
    """Return the reason why the other nodes cannot accept `agent_count` agents from a drained node, or None if they
    can.
    """
    if not other_nodes:
        return "no other node is alive that could take its agents"
    open_nodes = [neighbor for neighbor in other_nodes if not neighbor.closed]
    if not open_nodes:
        summary = "; ".join(f"{neighbor.name}: {neighbor.closed}" for neighbor in other_nodes)
        return f"no other node takes agents now ({summary})"
    room = sum(neighbor.free_agent_capacity for neighbor in open_nodes)
    if room < agent_count:
        names = ", ".join(neighbor.name for neighbor in open_nodes)
        return f"it has {agent_count} agents, and the others ({names}) have room for {room}"
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainView:
    """A snapshot of a draining node, used to plan the next batch.

    `here` lists its connected agents, and `arrived` the moved agents that another node now serves.
    """

    now: float
    here: Sequence[str]
    arrived: Collection[str]
    neighbors: Sequence[NodeInfo]
    is_forced: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainState:
    """The progress of a drain.

    `asked` maps each agent in transit to the time when it was asked to leave; `strayed` lists agents that reached no
    other node.
    """

    asked: Mapping[str, float] = field(default_factory=dict)
    moved: int = 0
    strayed: tuple[str, ...] = ()
    strayed_count: int = 0
    next_at: float = 0.0
    pause_s: float = MIN_PAUSE_S

    @property
    def in_transit_count(self) -> int:
        """Number of agents that were asked to leave and have not reached another node yet."""
        return len(self.asked)


def plan_next_batch(snapshot: DrainView, previous_state: DrainState) -> tuple[tuple[str, ...], DrainState]:
    """Return the next agents to move off the draining node (possibly none), and the updated drain state."""
    drain_state = _update_drain_state(snapshot, previous_state)
    if snapshot.now < drain_state.next_at:
        return (), drain_state
    size = _count_agents_for_next_batch(snapshot, drain_state)
    chosen = tuple(
        agent for agent in snapshot.here if _can_ask_agent_to_leave(agent, drain_state, snapshot.now)
    )[:size]
    if not chosen:
        return (), drain_state
    asked = {**drain_state.asked, **dict.fromkeys(chosen, snapshot.now)}
    return chosen, replace(drain_state, asked=asked, next_at=snapshot.now + drain_state.pause_s)


def _update_drain_state(snapshot: DrainView, previous_state: DrainState) -> DrainState:
    """Return the drain state updated for agents that reached another node or timed out.

    The pause between batches doubles if more agents timed out than arrived. Otherwise any arrival halves the pause.
    """
    here, arrived = set(snapshot.here), set(snapshot.arrived)
    new_arrivals = [agent for agent in previous_state.asked if agent in arrived and agent not in here]
    timed_out = [
        agent
        for agent, asked_at in previous_state.asked.items()
        if agent not in arrived and agent not in here and snapshot.now - asked_at >= ARRIVAL_TIMEOUT_S
    ]
    asked = {
        agent: asked_at
        for agent, asked_at in previous_state.asked.items()
        if agent not in new_arrivals and agent not in timed_out
    }
    pause_s, next_at = previous_state.pause_s, previous_state.next_at
    if len(timed_out) > len(new_arrivals):
        pause_s = min(pause_s * 2, MAX_PAUSE_S)
        next_at = max(next_at, snapshot.now + pause_s)
    elif new_arrivals:
        pause_s = max(MIN_PAUSE_S, pause_s / 2)
    still_missing = [agent for agent in previous_state.strayed if agent not in arrived and agent not in here]
    reappeared_count = len(previous_state.strayed) - len(still_missing)
    return replace(
        previous_state,
        asked=asked,
        moved=previous_state.moved + len(new_arrivals) + reappeared_count,
        strayed=(*still_missing, *timed_out)[:MAX_TRACKED_MISSING],
        strayed_count=previous_state.strayed_count + len(timed_out) - reappeared_count,
        pause_s=pause_s,
        next_at=next_at,
    )


def _can_ask_agent_to_leave(agent: str, drain_state: DrainState, now: float) -> bool:
    asked_at = drain_state.asked.get(agent)
    return asked_at is None or now - asked_at >= MOVE_RETRY_S


def _count_agents_for_next_batch(snapshot: DrainView, drain_state: DrainState) -> int:
    open_nodes = [neighbor for neighbor in snapshot.neighbors if not neighbor.closed]
    if not open_nodes:
        return BATCH_SIZE_PER_NODE if snapshot.is_forced else 0
    size = BATCH_SIZE_PER_NODE * len(open_nodes)
    if snapshot.is_forced:
        return size
    here = set(snapshot.here)
    in_transit = sum(agent not in here for agent in drain_state.asked)
    return max(0, min(size, sum(node.free_agent_capacity for node in open_nodes) - in_transit))
