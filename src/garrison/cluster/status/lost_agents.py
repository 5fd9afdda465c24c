"""Finds agents that lost their connection, and the loss of many agents at once. Pure.

The API has the states of 4.x: an agent is `active` until its keepalives are overdue. A connection that ends without a
message of the agent is known at once, so the console and the status show it earlier.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from garrison.registry.model import Agent
from garrison.registry.statuses.model import NO_KEEPALIVE, SHUTDOWN_RECEIVED, AgentStatus

FALL_WITHIN_S = 300.0
"""Losses within this time count as one."""

FALL_KEPT_S = 24 * 3600.0
"""A loss of many agents stays a problem for this time, unless they return."""

MIN_FALL = 3
"""Agents that make a warning."""

MAX_NAMED = 20
"""Agents without a node that a drain and the status name. The others are counted."""

WARNING_SHARE, CRITICAL_SHARE = 0.1, 0.5


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentLosses:
    """Counts of connected and lost agents, and the largest loss of the last day.

    `lost` agents have no connection but are not reported as disconnected yet; `last_at` is the time of the last one.
    """

    connected: int = 0
    lost: int = 0
    last_at: float = 0.0
    fallen: int = 0
    fallen_at: float = 0.0
    fallen_from: str = ""
    """The node that served most of these agents."""

    @property
    def share(self) -> float:
        """The share of all agents in this loss."""
        return self.fallen / max(1, self.connected + max(self.lost, self.fallen))


@dataclass(frozen=True, slots=True, kw_only=True)
class StrandedAgents:
    """The agents that left a drained node and reached no other. `named` has the first ones as `003 (web01)`."""

    node: str = ""
    count: int = 0
    named: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """The named agents, and the number of the others."""
        more = self.count - len(self.named)
        return ", ".join(self.named) + (f" (+{more})" if more > 0 else "")


def find_stranded_agents(
    nodes: Iterable[str], statuses: Iterable[AgentStatus], agent_of: Callable[[str], Agent | None]
) -> dict[str, StrandedAgents]:
    """Return, for each of these drained nodes, the agents that are disconnected since it sent them away."""
    names: dict[str, list[str]] = {node: [] for node in nodes}
    for status in statuses:
        if status.node in names and status.is_sent_away and (agent := agent_of(status.id)) is not None:
            names[status.node].append(f"{agent.id} ({agent.name})")
    return {
        node: StrandedAgents(node=node, count=len(agents), named=tuple(sorted(agents)[:MAX_NAMED]))
        for node, agents in names.items()
    }


def lost_since(status: AgentStatus, live: Collection[str], left: Mapping[str, float], at: float) -> float:
    """Return when the agent lost its connection; 0 for a connected agent, or for one that is reported as disconnected.

    `live` are the running nodes. `left` has the times when other nodes stopped, because a connection ends with its
    node.
    """
    if not status.is_live:
        return 0.0
    if status.lost_at or not status.node or status.node in live:
        return status.lost_at
    return left.get(status.node) or at


def find_agent_losses(
    statuses: Iterable[AgentStatus], live: Collection[str], left: Mapping[str, float], at: float
) -> AgentLosses:
    """Return the losses among all agents. Stopped agents count for a fall, because intruders stop them too."""
    connected = lost = 0
    last_at, gone = 0.0, list[tuple[float, str]]()
    for status in statuses:
        if status.is_live:
            since = lost_since(status, live, left, at)
            if not since:
                connected += 1
                continue
            lost += 1
            last_at = max(last_at, since)
            gone.append((since, status.node))
        elif status.status_code in (NO_KEEPALIVE, SHUTDOWN_RECEIVED):
            gone.append((status.lost_at or status.disconnected_at, status.node))
    fallen = _find_largest_mass_loss([loss for loss in gone if at - loss[0] < FALL_KEPT_S])
    nodes = Counter(node for _, node in fallen)
    return AgentLosses(
        connected=connected,
        lost=lost,
        last_at=last_at,
        fallen=len(fallen),
        fallen_at=fallen[-1][0] if fallen else 0.0,
        fallen_from=nodes.most_common(1)[0][0] if nodes else "",
    )


def _find_largest_mass_loss(gone: list[tuple[float, str]]) -> list[tuple[float, str]]:
    """Return the largest set of losses within FALL_WITHIN_S, the first loss first."""
    gone.sort()
    best, first = (0, 0), 0
    for end, (since, _) in enumerate(gone, 1):
        while since - gone[first][0] > FALL_WITHIN_S:
            first += 1
        if end - first > best[1] - best[0]:
            best = first, end
    return gone[best[0] : best[1]]
