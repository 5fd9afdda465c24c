"""Removes agents that were disconnected for too long (`monitord.delete_old_agents`, in minutes), on the master only.

Source: docs/protocol/agent-channel.md 4.6, 8.5.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable

from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused
from garrison.core.tasks import Stop, every
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus

log = logging.getLogger(__name__)

CHECK_EVERY_S = 60.0

MAX_SHARE = 0.1
"""Largest share of all agents that is removed at once; more is a network failure."""

MIN_FOR_SHARE_CHECK = 10
"""Agents that are removed whatever their share is."""

EmitEvent = Callable[[Agent, bytes, bytes, float], None]


def overdue_agents(statuses: Iterable[AgentStatus], after_s: float, now: float) -> list[str]:
    """Return the ids of agents that were disconnected for at least `after_s` at `now`, seconds since 1970."""
    return [
        status.id
        for status in statuses
        if status.state == "disconnected"
        and status.disconnected_at
        and now - status.disconnected_at >= after_s
    ]


class OldAgents:
    """Removes agents from the registry after `after_s` seconds without a connection."""

    def __init__(
        self,
        after_s: float,
        clock: Clock,
        *,
        statuses: Callable[[], Iterable[AgentStatus]],
        agent_of: Callable[[str], Agent | None],
        count: Callable[[], int],
        remove: Callable[[str], Awaitable[object]],
        is_master: Callable[[], bool],
        emit: EmitEvent,
    ) -> None:
        self._after_s = after_s
        self._clock = clock
        self._statuses = statuses
        self._agent_of = agent_of
        self._count = count
        self._remove = remove
        self._is_master = is_master
        self._emit = emit
        self.fault = ""
        """Why agents that are due are not removed."""

    def problems(self) -> list[str]:
        """Return the faults for `garrison cluster status`."""
        return [self.fault] if self.fault else []

    async def run(self, stop: Stop) -> None:
        """Run `check` every minute until `stop`. Return at once when the option is off."""
        if self._after_s:
            await every(self._clock, CHECK_EVERY_S, self.check, stop, name="old agents")

    async def check(self) -> None:
        """Remove the agents that are due, unless they are too many at once."""
        self.fault = ""
        if not self._is_master():
            return
        now = self._clock.now().timestamp()
        due = [
            agent
            for agent_id in overdue_agents(self._statuses(), self._after_s, now)
            if (agent := self._agent_of(agent_id))
        ]
        if len(due) > max(MIN_FOR_SHARE_CHECK, MAX_SHARE * self._count()):
            self.fault = (
                f"{len(due)} agents are due for removal at once by monitord.delete_old_agents and stay: look at the "
                "network, or remove them with manage_agents -r ID"
            )
            log.error("%s", self.fault)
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
