"""The state of balancing over time: the next batch, the agents that may move, and the result of the last batch. Pure.

    idle ──a plan with moves──▶ batch under way ──all arrived, or too late──▶ evaluated ──▶ idle

The first batch has one agent, because a balancer that chooses by a hash sends every agent back.
A moved agent is not moved again for COOLDOWN_S. An agent that returns to its former node has no other address that
accepts it, so it stays there for PINNED_S. A batch without an improvement doubles the pause before the next one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from garrison.cluster.balance.plan import Move

REFUSED_FOR_S = 60.0
"""Time that the former node refuses a moved agent. A stock agent tries 5 times in 40 s before it uses its next
address."""

PASSED_ON_FOR_S = 15.0
"""Time that the other nodes which give agents away refuse a moved agent, so that a balancer that takes the nodes in turn
passes it on. It covers two attempts of an agent."""

MOVED_WITHIN_S = 150.0
"""Time in which a moved agent must arrive at another node."""

EVALUATED_AFTER_S = 7.0
"""Time between the last arrival and the evaluation."""

BETWEEN_BATCHES_S = 5.0

COOLDOWN_S = 3600.0
"""Time before the same agent is moved again."""

PINNED_S = 86400.0
"""Time for which an agent that knows no other address is left alone."""

MAX_PAUSE_S = 3600.0
"""The longest pause after batches that did not help."""

MAX_REMEMBERED = 50_000
"""Remembered agents of each kind; the oldest are forgotten first."""

STEADY_AFTER_ELECTION_S = 60.0
"""Time for a new master to learn of all agents before it plans."""

STEADY_AFTER_TROUBLE_S = 15.0
"""Time without trouble before agents move."""

AWAY_FOR_S = 600.0
"""Time that a missing node counts as down rather than removed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Health:
    """The condition of the cluster. Nodes are given by name."""

    has_quorum: bool
    elected_for_s: float
    away: Collection[str] = ()
    drained: Collection[str] = ()
    closed: Mapping[str, str] = field(default_factory=dict)
    takers: int = 0
    healthy_for_s: float = 1e9
    """Time since `find_cluster_problem` last returned a reason."""


def find_cluster_problem(health: Health) -> str | None:
    """Return the present fault of the cluster that forbids moves, or None."""
    if not health.has_quorum:
        return "this node has lost the majority of the cluster"
    if health.away:
        return f"not every node is there: {', '.join(sorted(health.away))}"
    if health.drained:
        return f"a node is drained: {', '.join(sorted(health.drained))}"
    if health.closed:
        summary = "; ".join(f"{node}: {why}" for node, why in sorted(health.closed.items()))
        return f"a node takes no agents: {summary}"
    if health.takers < 2:
        return "fewer than two nodes take agents"
    return None


def find_move_blocker(health: Health) -> str | None:
    """Return why no agent may move now; None when agents may move."""
    if (wrong := find_cluster_problem(health)) is not None:
        return wrong
    if health.healthy_for_s < STEADY_AFTER_TROUBLE_S:
        left_s = STEADY_AFTER_TROUBLE_S - health.healthy_for_s
        return f"a node had a problem a moment ago: try again in {left_s:.0f} s"
    if health.elected_for_s < STEADY_AFTER_ELECTION_S:
        left_s = STEADY_AFTER_ELECTION_S - health.elected_for_s
        return f"the master was elected less than a minute ago: try again in {left_s:.0f} s"
    return None


@dataclass(frozen=True, slots=True)
class AgentPlacement:
    """The node of an agent and its session there. A new session on the same node means that the agent returned."""

    node: str
    session: str


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveBatch:
    """The moves under way. `left` has the former place of each agent, `uneven` the unevenness before, and `seen_at` the
    time of the last arrival."""

    left: Mapping[str, AgentPlacement]
    size: int
    began_at: float
    uneven: float
    seen_at: float
    landed: int = 0
    returned: int = 0
    last_failure: str = ""
    """The reason why the last failed move brought its agent to no other node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceState:
    """The state between two checks. Times are monotonic."""

    pause_s: float
    next_at: float = 0.0
    batch: MoveBatch | None = None
    cooling: Mapping[str, float] = field(default_factory=dict)
    pinned: Mapping[str, float] = field(default_factory=dict)
    moved: int = 0
    unhelpful: int = 0
    """Number of successive batches without an improvement."""
    has_landed: bool = False
    """True once an agent has reached another node. Until then, a batch has one agent."""


def start_batch(
    state: BalanceState,
    moves: Sequence[Move],
    places: Mapping[str, AgentPlacement],
    uneven: float,
    now: float,
) -> BalanceState:
    """Return the state after these moves were ordered."""
    left = {move.agent: places.get(move.agent, AgentPlacement(move.node, "")) for move in moves}
    cooling = {agent: until for agent, until in state.cooling.items() if until > now and agent not in left}
    cooling |= dict.fromkeys(left, now + COOLDOWN_S)
    batch = MoveBatch(left=left, size=len(left), began_at=now, uneven=uneven, seen_at=now)
    return replace(state, batch=batch, cooling=_keep_newest_entries(cooling))


def track_batch(state: BalanceState, places: Mapping[str, AgentPlacement], now: float) -> BalanceState:
    """Return the state after a check of where the agents of the batch are."""
    batch = state.batch
    if batch is None:
        return state
    left, landed, returned, failure = {}, 0, [], batch.last_failure
    is_late = now - batch.began_at >= MOVED_WITHIN_S
    for agent, was in batch.left.items():
        place = places.get(agent)
        if place is not None and place.node != was.node:
            landed += 1
        elif place is not None and place.session != was.session:
            returned.append(agent)
            failure = (
                f"agent {agent} came back to {was.node}. A balancer that chooses by a hash of the address sends every "
                "agent back: let it take the nodes in turn. Without such a balancer, only this agent knows no other "
                "node: run this again"
            )
        elif is_late:
            returned.append(agent)
            failure = f"agent {agent} left {was.node} and reached no other node: see its log"
        else:
            left[agent] = was
    if not landed and not returned:
        return state
    pinned = {agent: until for agent, until in state.pinned.items() if until > now and agent not in returned}
    pinned |= dict.fromkeys(returned, now + PINNED_S)
    after = replace(
        batch,
        left=left,
        landed=batch.landed + landed,
        returned=batch.returned + len(returned),
        last_failure=failure,
        seen_at=now,
    )
    return replace(state, batch=after, pinned=_keep_newest_entries(pinned), moved=state.moved + landed)


def is_batch_over(state: BalanceState, now: float) -> bool:
    """Return True when the batch has ended and the node list shows its result."""
    batch = state.batch
    return batch is not None and not batch.left and now - batch.seen_at >= EVALUATED_AFTER_S


def evaluate_batch(state: BalanceState, uneven: float, interval_s: float, now: float) -> BalanceState:
    """Return the state after the batch, with a longer pause when it did not help."""
    assert state.batch is not None
    if state.batch.landed > 0 and (not state.has_landed or uneven < state.batch.uneven - 0.5):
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


def may_move(state: BalanceState, agent: str, now: float) -> bool:
    """Return True unless the agent was moved lately or cannot move."""
    return state.cooling.get(agent, now) <= now and state.pinned.get(agent, now) <= now


def _keep_newest_entries(table: dict[str, float]) -> dict[str, float]:
    """Return the newest entries, at most MAX_REMEMBERED."""
    excess = len(table) - MAX_REMEMBERED
    return table if excess <= 0 else dict(list(table.items())[excess:])
