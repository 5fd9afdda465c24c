"""Removes agents that were disconnected for too long (`monitord.delete_old_agents`, in minutes), on the master only.

Source: docs/protocol/agent-channel.md 4.6, 8.5.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable

from garrison.core.clock import Clock
from garrison.core.clock_guard import is_in_doubt
from garrison.core.errors import CoordinationError, Refused
from garrison.core.tasks import Stop, run_periodically
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus

log = logging.getLogger(__name__)

CHECK_INTERVAL_S = 60.0

MAX_REMOVAL_FRACTION = 0.1
"""Largest fraction of all agents that is removed at once.

If more agents are due, a network failure is the likely cause, and no agent is removed.
"""

MIN_FOR_SHARE_CHECK = 10
"""Number of agents that may always be removed at once, regardless of MAX_REMOVAL_FRACTION."""

EmitEvent = Callable[[Agent, bytes, bytes, float], None]


def find_long_disconnected_agents(
    statuses: Iterable[AgentStatus], min_disconnected_s: float, now: float
) -> list[str]:
    """Return the ids of the agents that have been disconnected for at least `min_disconnected_s` at the Unix time
    `now`.
    """
    return [
        status.id
        for status in statuses
        if status.state == "disconnected"
        and status.disconnected_at
        and now - status.disconnected_at >= min_disconnected_s
    ]


class OldAgentRemover:
    """Removes agents from the registry once they have been disconnected for `max_disconnected_s` seconds."""

    def __init__(
        self,
        max_disconnected_s: float,
        clock: Clock,
        *,
        list_statuses: Callable[[], Iterable[AgentStatus]],
        find_agent: Callable[[str], Agent | None],
        count_agents: Callable[[], int],
        remove_agent: Callable[[str], Awaitable[object]],
        is_master: Callable[[], bool],
        emit_event: EmitEvent,
    ) -> None:
        self._after_s = max_disconnected_s
        self._clock = clock
        self._statuses = list_statuses
        self._find_agent = find_agent
        self._count_agents = count_agents
        self._remove = remove_agent
        self._is_master = is_master
        self._emit = emit_event
        self.removal_problem = ""
        """The reason why long-disconnected agents are not being removed; empty if there is none."""

    def list_agent_removal_problems(self) -> list[str]:
        """Return the problems with removing old agents, to show in `garrison cluster status`."""
        return [self.removal_problem] if self.removal_problem else []

    async def run(self, stop: Stop) -> None:
        """Remove long-disconnected agents every minute until `stop` is set.

        Return immediately if `monitord.delete_old_agents` is off.
        """
        if self._after_s:
            await run_periodically(
                self._clock, CHECK_INTERVAL_S, self.remove_overdue_agents, stop, name="old agents"
            )

    async def remove_overdue_agents(self) -> None:
        """On the master, remove the agents that have been disconnected for too long, unless suspiciously many are due
        at once.
        """
        self.removal_problem = ""
        if not self._is_master() or is_in_doubt(self._clock):
            return
        now = self._clock.now().timestamp()
        due = [
            agent
            for agent_id in find_long_disconnected_agents(self._statuses(), self._after_s, now)
            if (agent := self._find_agent(agent_id))
        ]
        if len(due) > max(MIN_FOR_SHARE_CHECK, MAX_REMOVAL_FRACTION * self._count_agents()):
            self.removal_problem = (
                f"{len(due)} agents are due for removal at once by monitord.delete_old_agents and stay: look at the "
                "network, or remove them with manage_agents -r ID"
            )
            log.error("%s", self.removal_problem)
            return
        for agent in due:
            if not self._is_master():
                return
            try:
                await self._remove(agent.id)
            except (Refused, CoordinationError) as error:
                log.warning("Agent %s is due for removal but could not be removed: %s", agent.id, error)
                continue
            log.info(
                "Agent %s is removed: disconnected for %d minutes or more", agent.id, self._after_s // 60
            )
            text = f"ossec: Agent removed: '{agent.name}-{agent.ip}'.".encode()
            self._emit(agent, b"wazuh-monitord", text, now)
