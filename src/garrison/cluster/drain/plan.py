"""Decides whether a node may be drained, and which agents are asked to leave next. Pure.

    blocker(agents, neighbors)      why the other nodes cannot take the agents; None when they can
    next_batch(view, before)        the agents to ask now, and the state afterwards

The node accepts no new agents during a drain. Agents choose their next node themselves, so each batch is limited by the
free places of the other nodes and by the number of agents that they can accept at once. When asked agents arrive
nowhere, the pause between batches doubles.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from garrison.coordination.identity.node_info import NodeInfo

BATCH_OF_NEIGHBOR = 25
"""Agents per batch for each node that accepts agents."""

MIN_PAUSE_S = 1.0

MAX_PAUSE_S = 60.0


ARRIVES_WITHIN_S = 120.0
"""Time in which an asked agent must arrive. A stock agent tries 5 times with 10 s after each, then enrolls, and then
uses its next address."""

ASK_AGAIN_S = 90.0
"""Time before an agent that did not leave is asked again."""

MAX_STRAYED = 1000
"""Missing agents that are remembered by id; the rest is only counted."""


def find_drain_blocker(agents: int, neighbors: Sequence[NodeInfo]) -> str | None:
    """Return why these nodes cannot take `agents` agents; None when they can."""
    if not neighbors:
        return "no other node is alive that could take its agents"
    takers = [neighbor for neighbor in neighbors if not neighbor.closed]
    if not takers:
        summary = "; ".join(f"{neighbor.name}: {neighbor.closed}" for neighbor in neighbors)
        return f"no other node takes agents now ({summary})"
    room = sum(neighbor.room for neighbor in takers)
    if room < agents:
        names = ", ".join(neighbor.name for neighbor in takers)
        return f"it has {agents} agents, and the others ({names}) have room for {room}"
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainView:
    """The facts on the drained node. `here` has its connected agents, and `arrived` the asked agents that another node
    serves now."""

    now: float
    here: Sequence[str]
    arrived: Collection[str]
    neighbors: Sequence[NodeInfo]
    is_forced: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainState:
    """The progress of a drain. `asked` has the agents under way with the time when each was asked; `strayed` those that
    arrived nowhere."""

    asked: Mapping[str, float] = field(default_factory=dict)
    moved: int = 0
    strayed: tuple[str, ...] = ()
    strayed_count: int = 0
    next_at: float = 0.0
    pause_s: float = MIN_PAUSE_S

    @property
    def under_way(self) -> int:
        """Number of agents that were asked and have not arrived yet."""
        return len(self.asked)


def plan_next_batch(view: DrainView, before: DrainState) -> tuple[tuple[str, ...], DrainState]:
    """Return the agents to ask now, perhaps none, and the state after that."""
    drain_state = _update_drain_state(view, before)
    if view.now < drain_state.next_at:
        return (), drain_state
    size = _compute_batch_size(view, drain_state)
    chosen = tuple(agent for agent in view.here if _may_be_asked(agent, drain_state, view.now))[:size]
    if not chosen:
        return (), drain_state
    asked = {**drain_state.asked, **dict.fromkeys(chosen, view.now)}
    return chosen, replace(drain_state, asked=asked, next_at=view.now + drain_state.pause_s)


def _update_drain_state(view: DrainView, before: DrainState) -> DrainState:
    """Return the state without the agents that arrived or went missing. Arrivals halve the pause, and missing agents
    double it."""
    here, arrived = set(view.here), set(view.arrived)
    came = [agent for agent in before.asked if agent in arrived and agent not in here]
    late = [
        agent
        for agent, at in before.asked.items()
        if agent not in arrived and agent not in here and view.now - at >= ARRIVES_WITHIN_S
    ]
    asked = {agent: at for agent, at in before.asked.items() if agent not in came and agent not in late}
    pause_s, next_at = before.pause_s, before.next_at
    if len(late) > len(came):
        pause_s = min(pause_s * 2, MAX_PAUSE_S)
        next_at = max(next_at, view.now + pause_s)
    elif came:
        pause_s = max(MIN_PAUSE_S, pause_s / 2)
    still_missing = [agent for agent in before.strayed if agent not in arrived and agent not in here]
    back = len(before.strayed) - len(still_missing)
    return replace(
        before,
        asked=asked,
        moved=before.moved + len(came) + back,
        strayed=(*still_missing, *late)[:MAX_STRAYED],
        strayed_count=before.strayed_count + len(late) - back,
        pause_s=pause_s,
        next_at=next_at,
    )


def _may_be_asked(agent: str, drain_state: DrainState, now: float) -> bool:
    at = drain_state.asked.get(agent)
    return at is None or now - at >= ASK_AGAIN_S


def _compute_batch_size(view: DrainView, drain_state: DrainState) -> int:
    takers = [neighbor for neighbor in view.neighbors if not neighbor.closed]
    if not takers:
        return BATCH_OF_NEIGHBOR if view.is_forced else 0
    size = BATCH_OF_NEIGHBOR * len(takers)
    if view.is_forced:
        return size
    here = set(view.here)
    gone = sum(agent not in here for agent in drain_state.asked)
    return max(0, min(size, sum(taker.room for taker in takers) - gone))
