"""Finds agents that lost their connection, and the loss of many agents at once. Pure.

The REST API uses the agent states of Wazuh 4.x, where an agent stays `active` until its keepalives are overdue. A
broken connection is detected immediately, so the console and the cluster status report such an agent as lost before
that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from garrison.registry.model import Agent
from garrison.registry.statuses.model import NO_KEEPALIVE, SHUTDOWN_RECEIVED, AgentStatus

MASS_LOSS_WINDOW_S = 300.0
"""Agents that lose their connection within this time window count as one mass loss."""

MASS_LOSS_RETENTION_S = 24 * 3600.0
"""How long a mass loss of agents remains a problem in the status, unless the agents return."""

MIN_MASS_LOSS_AGENTS = 3
"""Minimum number of agents that must be lost together to raise a warning."""

MAX_LISTED_AGENTS = 20
"""Maximum number of stranded agents that a drain or the status lists by name. The others are only counted."""

WARNING_SHARE, CRITICAL_SHARE = 0.1, 0.5


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentLosses:
    """Counts of connected and lost agents, and the largest mass loss of agents (`fallen`) in the last day.

    A lost agent has no connection but is not reported as disconnected yet. `last_at` is the Unix time of the most
    recent such loss.
    """

    connected: int = 0
    lost: int = 0
    last_at: float = 0.0
    fallen: int = 0
    fallen_at: float = 0.0
    fallen_from: str = ""
    """The node that served most of the agents in the mass loss."""

    @property
    def mass_loss_fraction(self) -> float:
        """The fraction of all agents that lost their connection in the largest mass loss (many disconnections within a
        short time).
        """
        return self.fallen / max(1, self.connected + max(self.lost, self.fallen))


@dataclass(frozen=True, slots=True, kw_only=True)
class StrandedAgents:
    """The agents that left a drained node and did not connect to another node.

    `named` lists the first of these agents in the form `003 (web01)`.
    """

    node: str = ""
    count: int = 0
    named: tuple[str, ...] = ()

    @property
    def summary_text(self) -> str:
        """A comma-separated list of the stranded agents.

        If the list is truncated, it ends with the number of omitted agents, such as `(+3)`.
        """
        more = self.count - len(self.named)
        return ", ".join(self.named) + (f" (+{more})" if more > 0 else "")


def find_stranded_agents(
    drained_nodes: Iterable[str], statuses: Iterable[AgentStatus], find_agent: Callable[[str], Agent | None]
) -> dict[str, StrandedAgents]:
    """Return, for each drained node, the agents that it moved away and that have not reconnected anywhere."""
    names: dict[str, list[str]] = {node: [] for node in drained_nodes}
    for status in statuses:
        if status.node in names and status.is_sent_away and (agent := find_agent(status.id)) is not None:
            names[status.node].append(f"{agent.id} ({agent.name})")
    return {
        node: StrandedAgents(node=node, count=len(agents), named=tuple(sorted(agents)[:MAX_LISTED_AGENTS]))
        for node, agents in names.items()
    }


def find_connection_loss_time(
    status: AgentStatus, live_nodes: Collection[str], node_stop_times: Mapping[str, float], wall_time: float
) -> float:
    """Return the Unix time at which the agent lost its connection.

    Return 0 if the agent is still connected or is already reported as disconnected.

    If the agent's node is not in `live_nodes`, the connection ended when that node stopped. `node_stop_times` provides
    that time.
    """
    if not status.is_live:
        return 0.0
    if status.lost_at or not status.node or status.node in live_nodes:
        return status.lost_at
    return node_stop_times.get(status.node) or wall_time


def summarize_lost_agent_connections(
    statuses: Iterable[AgentStatus],
    live_nodes: Collection[str],
    node_stop_times: Mapping[str, float],
    wall_time: float,
) -> AgentLosses:
    """Count connected and lost agents, and find the largest recent mass loss.

    Agents that were shut down cleanly also count toward a mass loss, because an intruder may have stopped them.
    """
    connected = lost = 0
    last_at, losses = 0.0, list[tuple[float, str]]()
    for status in statuses:
        if status.is_live:
            since = find_connection_loss_time(status, live_nodes, node_stop_times, wall_time)
            if not since:
                connected += 1
                continue
            lost += 1
            last_at = max(last_at, since)
            losses.append((since, status.node))
        elif status.status_code in (NO_KEEPALIVE, SHUTDOWN_RECEIVED):
            losses.append((status.lost_at or status.disconnected_at, status.node))
    mass_loss = _find_largest_mass_loss(
        [loss for loss in losses if wall_time - loss[0] < MASS_LOSS_RETENTION_S]
    )
    nodes = Counter(node for _, node in mass_loss)
    return AgentLosses(
        connected=connected,
        lost=lost,
        last_at=last_at,
        fallen=len(mass_loss),
        fallen_at=mass_loss[-1][0] if mass_loss else 0.0,
        fallen_from=nodes.most_common(1)[0][0] if nodes else "",
    )


def _find_largest_mass_loss(losses: list[tuple[float, str]]) -> list[tuple[float, str]]:
    """Return the largest group of agent losses that happened within MASS_LOSS_WINDOW_S, oldest first."""
    losses.sort()
    best, first = (0, 0), 0
    for end, (since, _) in enumerate(losses, 1):
        while since - losses[first][0] > MASS_LOSS_WINDOW_S:
            first += 1
        if end - first > best[1] - best[0]:
            best = first, end
    return losses[best[0] : best[1]]
