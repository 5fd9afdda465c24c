"""Reports the agent's state, in responses to `getstate` and in the state file that operators read.

Source: docs/protocol/agent-channel.md 4.4, 7.1.
"""

from __future__ import annotations

from datetime import timedelta

from garrison.agent.assembly import format_internal_options
from garrison.agent.commands import Status
from garrison.agent.connection.session_driver import AgentSessionDriver
from garrison.agent.log import AgentLog
from garrison.agent.requests import AgentState, AgentView, format_state_file
from garrison.agent.sources.collector import LogCollector
from garrison.agent.store import AgentStore
from garrison.config.model import AgentConfig
from garrison.core.clock import Clock
from garrison.core.errors import StoreError


class AgentStateReporter:
    """Collects the running agent's connection status and counters, for `getstate` requests and the state file."""

    def __init__(
        self,
        driver: AgentSessionDriver,
        collector: LogCollector,
        store: AgentStore,
        clock: Clock,
        log: AgentLog,
    ) -> None:
        self._driver = driver
        self._collector = collector
        self._store = store
        self._clock = clock
        self._log = log
        self._written: Status | None = None

    def build_snapshot(self, config: AgentConfig) -> AgentView:
        """Return a snapshot of the configuration, state and statistics that a manager can request."""
        return AgentView(
            config=config,
            internal=format_internal_options(config.internal),
            state=self._current_state(),
            collected=self._collector.statistics(),
        )

    async def write_state_file(self) -> None:
        """Write the agent's current status and counters to the state file."""
        self._written = self._driver.session.status
        try:
            self._store.write_state_file(format_state_file(self._current_state()))
        except StoreError as error:
            self._log.error(str(error))

    async def write_if_status_changed(self) -> None:
        """Replace the state file when the connection status changed."""
        if self._driver.session.status is not self._written:
            await self.write_state_file()

    def _current_state(self) -> AgentState:
        session, buffer = self._driver.session, self._driver.buffer
        return AgentState(
            status=session.status.value,
            last_keepalive=self._format_monotonic_time(session.liveness.last_keepalive_at),
            last_ack=self._format_monotonic_time(session.liveness.last_ack_at),
            msg_count=buffer.offered,
            msg_sent=self._driver.link.sent,
            msg_buffer=len(buffer),
            buffer_enabled=buffer.settings.enabled,
            log_sources=self._collector.count_sources(),
        )

    def _format_monotonic_time(self, monotonic_time: float | None) -> str:
        """Format a monotonic timestamp as local date and time. Returns an empty string for None."""
        if monotonic_time is None:
            return ""
        ago = timedelta(seconds=self._clock.monotonic() - monotonic_time)
        return (self._clock.now() - ago).astimezone().strftime("%Y-%m-%d %H:%M:%S")
