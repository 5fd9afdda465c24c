"""Marks silent agents as disconnected and raises the alerts about them, on the master only.

Source: docs/protocol/agent-channel.md 4.6.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

from garrison.config.model import GlobalConfig
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, every
from garrison.registry.model import Agent
from garrison.registry.statuses.model import NO_KEEPALIVE
from garrison.registry.statuses.store import AgentStatusTable

log = logging.getLogger(__name__)

CHECK_EVERY_S = 5.0

TAKEOVER_S = 15.0
"""A new master also raises alerts that were due within this time before."""

EmitEvent = Callable[[Agent, bytes, bytes, float], None]


class AgentWatch:
    """Watches the keepalives of all agents."""

    def __init__(
        self,
        status_table: AgentStatusTable,
        agent_of: Callable[[str], Agent | None],
        config: GlobalConfig,
        clock: Clock,
        is_master: Callable[[], bool],
        emit: EmitEvent,
    ) -> None:
        self._status_table = status_table
        self._agent_of = agent_of
        self._config = config
        self._clock = clock
        self._is_master = is_master
        self._emit = emit
        self._alerts_due: dict[str, float] = {}
        self._was_master = False

    async def run(self, stop: Stop) -> None:
        """Run `check` periodically until `stop`."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="agent watch")

    async def check(self) -> None:
        """Mark agents whose keepalive is overdue, and raise the alerts that are due."""
        was_master, self._was_master = self._was_master, self._is_master()
        if not self._was_master:
            self._alerts_due.clear()
            return
        if not was_master:
            self._inherit_pending_alerts()
        await self._status_table.marks.correct(self._is_master)
        late = self._status_table.overdue(self._config.agents_disconnection_time_s)
        silences = {status.id: silent_s for status, silent_s in late}
        for status in await self._status_table.marks.mark_disconnected(
            [status for status, _ in late], self._is_master
        ):
            log.info("Agent %s is disconnected: no keepalive for %d s", status.id, silences[status.id])
            due = self._clock.monotonic() + self._config.agents_disconnection_alert_time_s
            self._alerts_due[status.id] = due
        self._raise_due_alerts(self._clock.monotonic())

    def _inherit_pending_alerts(self) -> None:
        """Add the alerts that the former master had not raised yet."""
        now, at = self._clock.monotonic(), self._clock.now().timestamp()
        for status in self._status_table.all():
            if status.state == "disconnected" and status.status_code == NO_KEEPALIVE:
                wait_s = status.disconnected_at + self._config.agents_disconnection_alert_time_s - at
                if wait_s > -TAKEOVER_S:
                    self._alerts_due[status.id] = now + wait_s

    def _raise_due_alerts(self, now: float) -> None:
        for identity, due in list(self._alerts_due.items()):
            status = self._status_table.get(identity)
            if status is None or status.is_live:
                del self._alerts_due[identity]
            elif now >= due:
                del self._alerts_due[identity]
                agent = self._agent_of(identity)
                if agent is not None:
                    text = f"ossec: Agent disconnected: '{agent.name}-{agent.ip}'.".encode()
                    self._emit(agent, b"wazuh-monitord", text, self._clock.now().timestamp())
