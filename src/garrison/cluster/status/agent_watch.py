"""Marks silent agents as disconnected and raises the alerts about them, on the master only.

Source: docs/protocol/agent-channel.md 4.6.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

from garrison.config.model import GlobalConfig
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, run_periodically
from garrison.registry.model import Agent
from garrison.registry.statuses.model import NO_KEEPALIVE
from garrison.registry.statuses.store import AgentStatusTable

log = logging.getLogger(__name__)

CHECK_INTERVAL_S = 5.0

TAKEOVER_GRACE_S = 15.0
"""A newly elected master also raises the disconnection alerts that fell due up to this long before it took over."""

EmitEvent = Callable[[Agent, bytes, bytes, float], None]


class AgentWatch:
    """Marks agents with overdue keepalives as disconnected, and raises the disconnection alerts.

    This work is done only while this node is the master.
    """

    def __init__(
        self,
        status_table: AgentStatusTable,
        find_agent: Callable[[str], Agent | None],
        config: GlobalConfig,
        clock: Clock,
        is_master: Callable[[], bool],
        emit_event: EmitEvent,
    ) -> None:
        self._status_table = status_table
        self._find_agent = find_agent
        self._config = config
        self._clock = clock
        self._is_master = is_master
        self._emit = emit_event
        self._alerts_due: dict[str, float] = {}
        self._was_master = False

    async def run(self, stop: Stop) -> None:
        """Periodically check for agents with overdue keepalives, until `stop` is set."""
        await run_periodically(
            self._clock, CHECK_INTERVAL_S, self.mark_silent_agents_disconnected, stop, name="agent watch"
        )

    async def mark_silent_agents_disconnected(self) -> None:
        """On the master, mark agents with overdue keepalives as disconnected, and raise the disconnection alerts that
        are due.
        """
        was_master, self._was_master = self._was_master, self._is_master()
        if not self._was_master:
            self._alerts_due.clear()
            return
        if not was_master:
            self._inherit_alerts_of_former_master()
        await self._status_table.corrector.repair_keepalive_times(self._is_master)
        late = self._status_table.list_silent_agents(self._config.agents_disconnection_time_s)
        silences = {status.id: silent_s for status, silent_s in late}
        for status in await self._status_table.corrector.mark_overdue_agents_disconnected(
            [status for status, _ in late], self._is_master
        ):
            log.info("Agent %s is disconnected: no keepalive for %d s", status.id, silences[status.id])
            due = self._clock.monotonic() + self._config.agents_disconnection_alert_time_s
            self._alerts_due[status.id] = due
        self._raise_due_disconnection_alerts(self._clock.monotonic())

    def _inherit_alerts_of_former_master(self) -> None:
        """Schedule the disconnection alerts that the former master had not raised yet."""
        now, wall_time = self._clock.monotonic(), self._clock.now().timestamp()
        for status in self._status_table.list_statuses():
            if status.state == "disconnected" and status.status_code == NO_KEEPALIVE:
                wait_s = status.disconnected_at + self._config.agents_disconnection_alert_time_s - wall_time
                if wait_s > -TAKEOVER_GRACE_S:
                    self._alerts_due[status.id] = now + wait_s

    def _raise_due_disconnection_alerts(self, now: float) -> None:
        for agent_id, due in list(self._alerts_due.items()):
            status = self._status_table.get(agent_id)
            if status is None or status.is_live:
                del self._alerts_due[agent_id]
            elif now >= due:
                del self._alerts_due[agent_id]
                agent = self._find_agent(agent_id)
                if agent is not None:
                    text = f"ossec: Agent disconnected: '{agent.name}-{agent.ip}'.".encode()
                    self._emit(agent, b"wazuh-monitord", text, self._clock.now().timestamp())
