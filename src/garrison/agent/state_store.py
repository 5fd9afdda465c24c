"""The agent's state: for `getstate` requests, and in the state file that operators read.

Source: docs/protocol/agent-channel.md 4.4, 7.1.
"""

from __future__ import annotations

from datetime import timedelta

from garrison.agent.assembly import format_internal_options
from garrison.agent.commands import Status
from garrison.agent.connection.session_driver import AgentSessionDriver
from garrison.agent.log import AgentLog
from garrison.agent.requests import AgentState, AgentView, format_state_file
from garrison.agent.sources.collector import Collector
from garrison.agent.store import AgentStore
from garrison.config.model import AgentConfig
from garrison.core.clock import Clock
from garrison.core.errors import StoreError


class StateReport:
    """Gathers the state from the parts of a running agent."""

    def __init__(
        self, driver: AgentSessionDriver, collector: Collector, store: AgentStore, clock: Clock, log: AgentLog
    ) -> None:
        self._driver = driver
        self._collector = collector
        self._store = store
        self._clock = clock
        self._log = log
        self._written: Status | None = None

    def view(self, config: AgentConfig) -> AgentView:
        """Everything that a manager may ask for."""
        return AgentView(
            config=config,
            internal=format_internal_options(config.internal),
            state=self._current_state(),
            collected=self._collector.statistics(),
        )

    async def write(self) -> None:
        """Replace the state file."""
        self._written = self._driver.session.status
        try:
            self._store.write_state(format_state_file(self._current_state()))
        except StoreError as error:
            self._log.error(str(error))

    async def write_changed_status(self) -> None:
        """Replace the state file when the connection status changed."""
        if self._driver.session.status is not self._written:
            await self.write()

    def _current_state(self) -> AgentState:
        session, buffer = self._driver.session, self._driver.buffer
        return AgentState(
            status=session.status.value,
            last_keepalive=self._local_time(session.liveness.last_keepalive_at),
            last_ack=self._local_time(session.liveness.last_ack_at),
            msg_count=buffer.offered,
            msg_sent=self._driver.link.sent,
            msg_buffer=len(buffer),
            buffer_enabled=buffer.settings.enabled,
            log_sources=self._collector.sources(),
        )

    def _local_time(self, at: float | None) -> str:
        """Local time of a moment in monotonic seconds; empty for None."""
        if at is None:
            return ""
        ago = timedelta(seconds=self._clock.monotonic() - at)
        return (self._clock.now() - ago).astimezone().strftime("%Y-%m-%d %H:%M:%S")
