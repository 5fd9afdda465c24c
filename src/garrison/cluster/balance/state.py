"""The state of balancing over time: the next batch, the agents that may move, and the result of the last batch. Pure.

    idle ──a plan with moves──▶ batch under way ──all arrived, or too late──▶ evaluated ──▶ idle

The first batch moves only one agent as a test, because a load balancer that hashes client addresses sends every agent
back. A moved agent is not moved again for COOLDOWN_S. An agent that returns to its former node has no other address
that accepts it, so it stays there for PINNED_S. A batch without an improvement doubles the pause before the next one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from garrison.cluster.balance.plan import Move

REFUSED_FOR_S = 60.0
"""How long a node refuses an agent that it has just moved away.

A stock agent tries 5 times in 40 s before it uses its next address.
"""

PASSED_ON_FOR_S = 15.0
"""How long the other overloaded nodes refuse a moved agent, so that a round-robin load balancer sends it elsewhere.

This is long enough for two connection attempts.
"""

MOVE_TIMEOUT_S = 150.0
"""Time in which a moved agent must arrive at another node."""

EVALUATION_DELAY_S = 7.0
"""Delay between the arrival of a batch's last agent and the evaluation of the batch."""

BETWEEN_BATCHES_S = 5.0

COOLDOWN_S = 3600.0
"""Time before the same agent is moved again."""

PINNED_S = 86400.0
"""How long an agent is excluded from moves after it failed to reach another node."""

MAX_PAUSE_S = 3600.0
"""Maximum pause before the next batch of agent moves, after batches that did not improve the balance."""

MAX_REMEMBERED_AGENTS = 50_000
"""Maximum number of agents in the cooldown table and in the pinned table; the oldest entries are dropped first."""

STEADY_AFTER_ELECTION_S = 60.0
"""How long a newly elected master waits before it moves agents, so that it has learned the status of all agents."""

STEADY_AFTER_TROUBLE_S = 15.0
"""How long the cluster must be free of problems before agents are moved."""

MISSING_NODE_EXPIRY_S = 600.0
"""How long a missing node counts as down before it is considered removed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Health:
    """The cluster conditions that decide whether agents may be moved. Nodes are given by name."""

    has_quorum: bool
    elected_for_s: float
    away: Collection[str] = ()
    drained: Collection[str] = ()
    closed: Mapping[str, str] = field(default_factory=dict)
    takers: int = 0
    healthy_for_s: float = 1e9
    """Seconds since the cluster last had a problem that forbids moving agents."""


def find_cluster_problem(health: Health) -> str | None:
    """Return a description of the cluster problem that currently forbids moving agents, or None if there is none."""
    if not health.has_quorum:
        return "this node has lost the majority of the cluster"
    if health.away:
        return f"not every node is there: {', '.join(sorted(health.away))}"
    if health.drained:
        return f"a node is drained: {', '.join(sorted(health.drained))}"
    if health.closed:
        summary = "; ".join(f"{node}: {reason}" for node, reason in sorted(health.closed.items()))
        return f"a node takes no agents: {summary}"
    if health.takers < 2:
        return "fewer than two nodes take agents"
    return None


def find_reason_not_to_move_agents(cluster_health: Health) -> str | None:
    """Return the reason why no agent may be moved to another node now, or None if agents may be moved."""
    if (problem := find_cluster_problem(cluster_health)) is not None:
        return problem
    if cluster_health.healthy_for_s < STEADY_AFTER_TROUBLE_S:
        left_s = STEADY_AFTER_TROUBLE_S - cluster_health.healthy_for_s
        return f"a node had a problem a moment ago: try again in {left_s:.0f} s"
    if cluster_health.elected_for_s < STEADY_AFTER_ELECTION_S:
        left_s = STEADY_AFTER_ELECTION_S - cluster_health.elected_for_s
        return f"the master was elected less than a minute ago: try again in {left_s:.0f} s"
    return None


@dataclass(frozen=True, slots=True)
class AgentPlacement:
    """The node of an agent and its session there. A new session on the same node means that the agent returned."""

    node: str
    session: str


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveBatch:
    """A batch of agent moves in progress.

    `left` maps each agent that is still in transit to its former node and session. `uneven` is the load unevenness
    before the batch. `seen_at` is the time of the last arrival.
    """

    left: Mapping[str, AgentPlacement]
    size: int
    began_at: float
    uneven: float
    seen_at: float
    landed: int = 0
    returned: int = 0
    last_failure: str = ""
    """The reason why the last failed move did not bring its agent to another node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceState:
    """The agent balancer's state between two steps. Times are monotonic seconds."""

    pause_s: float
    next_at: float = 0.0
    batch: MoveBatch | None = None
    cooling: Mapping[str, float] = field(default_factory=dict)
    pinned: Mapping[str, float] = field(default_factory=dict)
    moved: int = 0
    unhelpful: int = 0
    """Number of successive batches without an improvement."""
    has_landed: bool = False
    """True once a moved agent has reached another node. Until then, each batch moves only one agent as a test."""


def start_move_batch(
    state: BalanceState,
    moves: Sequence[Move],
    placements: Mapping[str, AgentPlacement],
    unevenness: float,
    now: float,
) -> BalanceState:
    """Return a new balancer state that tracks `moves` as the current batch.

    The moved agents are excluded from further moves for `COOLDOWN_S`.
    """
    left = {move.agent: placements.get(move.agent, AgentPlacement(move.node, "")) for move in moves}
    cooling = {agent: until for agent, until in state.cooling.items() if until > now and agent not in left}
    cooling |= dict.fromkeys(left, now + COOLDOWN_S)
    batch = MoveBatch(left=left, size=len(left), began_at=now, uneven=unevenness, seen_at=now)
    return replace(state, batch=batch, cooling=_keep_newest_entries(cooling))


def update_move_batch_progress(
    state: BalanceState, placements: Mapping[str, AgentPlacement], now: float
) -> BalanceState:
    """Return a new balancer state that records the progress of the current batch of agent moves.

    `placements` holds each agent's current node and session. An agent that came back or timed out is excluded from
    moves for `PINNED_S`.
    """
    batch = state.batch
    if batch is None:
        return state
    left, landed, returned, failure = {}, 0, [], batch.last_failure
    is_late = now - batch.began_at >= MOVE_TIMEOUT_S
    for agent, origin in batch.left.items():
        placement = placements.get(agent)
        if placement is not None and placement.node != origin.node:
            landed += 1
        elif placement is not None and placement.session != origin.session:
            returned.append(agent)
            failure = (
                f"agent {agent} came back to {origin.node}. A balancer that chooses by a hash of the address sends every "
                "agent back: let it take the nodes in turn. Without such a balancer, only this agent knows no other "
                "node: run this again"
            )
        elif is_late:
            returned.append(agent)
            failure = f"agent {agent} left {origin.node} and reached no other node: see its log"
        else:
            left[agent] = origin
    if not landed and not returned:
        return state
    pinned = {agent: until for agent, until in state.pinned.items() if until > now and agent not in returned}
    pinned |= dict.fromkeys(returned, now + PINNED_S)
    updated_batch = replace(
        batch,
        left=left,
        landed=batch.landed + landed,
        returned=batch.returned + len(returned),
        last_failure=failure,
        seen_at=now,
    )
    return replace(
        state, batch=updated_batch, pinned=_keep_newest_entries(pinned), moved=state.moved + landed
    )


def is_move_batch_finished(state: BalanceState, now: float) -> bool:
    """Return True if no agent of the batch is still in transit, and the node list has had time to show the new loads."""
    batch = state.batch
    return batch is not None and not batch.left and now - batch.seen_at >= EVALUATION_DELAY_S


def close_and_evaluate_move_batch(
    state: BalanceState, unevenness: float, interval_s: float, now: float
) -> BalanceState:
    """Close the current batch of moves and return the new balancer state.

    If the batch did not improve the balance, the pause before the next batch doubles.
    """
    assert state.batch is not None
    if state.batch.landed > 0 and (not state.has_landed or unevenness < state.batch.uneven - 0.5):
        next_at = now + BETWEEN_BATCHES_S
        return replace(state, batch=None, unhelpful=0, has_landed=True, pause_s=interval_s, next_at=next_at)
    pause_s = min(max(state.pause_s, interval_s) * 2, MAX_PAUSE_S)
    unhelpful = state.unhelpful + 1
    return replace(
        state,
        batch=None,
        unhelpful=unhelpful,
        has_landed=state.batch.landed > 0,
        pause_s=pause_s,
        next_at=now + pause_s,
    )


def can_move_agent(state: BalanceState, agent_id: str, now: float) -> bool:
    """Return True unless the agent was moved recently, or is excluded from moves because an earlier move failed."""
    return state.cooling.get(agent_id, now) <= now and state.pinned.get(agent_id, now) <= now


def _keep_newest_entries(expiry_by_agent: dict[str, float]) -> dict[str, float]:
    """Return only the newest `MAX_REMEMBERED_AGENTS` entries of a mapping from agent id to expiry time."""
    excess = len(expiry_by_agent) - MAX_REMEMBERED_AGENTS
    return expiry_by_agent if excess <= 0 else dict(list(expiry_by_agent.items())[excess:])
