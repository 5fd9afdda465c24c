"""The main process's client for the analyzer process. It has the methods of an `AlertSink`, which it replaces."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TypeVar, cast

from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.cluster.rpc.nodes import ProcessStatus
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError
from garrison.core.tally import AlertCounts
from garrison.core.tasks import Stop, TaskSet
from garrison.correlation.messages import Command, decode, encode
from garrison.pipeline.event_counts_store import EventCounts
from garrison.pipeline.listeners import AnalysisListeners
from garrison.processes import messages
from garrison.processes.analyzer.events import AnalyzerEvents
from garrison.processes.analyzer.ruleset import AnalyzerRuleset
from garrison.processes.control_link import ProcessUnavailable
from garrison.processes.messages import (
    AgentDescription,
    AnalyzerFigures,
    BeginAnalyzer,
    Message,
    Request,
    Value,
)
from garrison.processes.supervisor import ChildRole, ChildSupervisor, supervise_children
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.store import AgentStatusTable

MODULE = "garrison.processes.analyzer.process"

MAX_AGENTS_PER_BURST = 500
"""Number of agent metadata messages that the main process sends to a new analyzer in one burst.

After each burst it waits for room in the control link.
"""

log = logging.getLogger(__name__)

R = TypeVar("R")


class AnalyzerClient:
    """Supervises the analyzer process and exchanges messages with it.

    `events` sends events to it, and `ruleset` reloads its rules.
    """

    def __init__(
        self,
        home: Home,
        config: ManagerConfig,
        host_name: str,
        status_table: AgentStatusTable,
        clock: Clock,
        entropy: Entropy,
        counts: EventCounts,
        listeners: AnalysisListeners,
    ) -> None:
        self._listeners = listeners
        self._home = home
        self._host_name = host_name
        self._status_table = status_table
        self._task_set = TaskSet("analyzer")
        self._earlier_counts = AlertCounts()
        self._was_open = False
        self._min_level: int | None = None
        self.events = AnalyzerEvents(clock, counts, listeners.on_events)
        self.ruleset = AnalyzerRuleset(config, lambda: self._child.link, lambda: self.events.metrics)
        self.opened = self.events.is_open
        self.lost_events = 0
        role = ChildRole(
            name="analyzer", module=MODULE, message_union=messages.FromAnalyzer, dies_with_parent=False
        )
        self._child = ChildSupervisor(
            role,
            clock,
            entropy,
            make_first_message=lambda: BeginAnalyzer(
                str(self._home.root), self._host_name, self.ruleset.config
            ),
            on_message=self._dispatch_analyzer_message,
            on_request=self._reject_analyzer_request,
            make_event_protocol=self.events.make_sender,
            on_exit=self._clean_up_after_analyzer_exit,
        )

    async def run(self, stop: Stop) -> None:
        """Keep the analyzer process running until `stop`. The analyzer then finishes the events in progress and exits."""
        inner = Stop()

        async def close_events_on_stop() -> None:
            await stop.wait()
            self.events.close()
            inner.set()

        ending = self._task_set.start(close_events_on_stop(), name="end")
        try:
            await supervise_children([self._child], inner)
        finally:
            ending.cancel()
            await self._task_set.cancel_all()
            if left := self.events.waiting_batches:
                log.error("%d batches of events came after the analyzer's end and are lost.", left)

    def _dispatch_analyzer_message(self, message: Message) -> None:
        match message:
            case AnalyzerFigures():
                self.events.update_metrics(message)
            case messages.EventsWritten(count=count):
                self.events.release_written_events(count)
            case messages.ResponseOrdered(order=order):
                self._listeners.on_response(order)
            case messages.RequestResults(agent=agent, policy=policy, is_first=is_first):
                self._listeners.on_dump_request(DumpRequest(agent, policy, is_first))
            case messages.SessionWake():
                self._listeners.on_session_wake()
            case messages.ChildReady():
                self._task_set.start(self._send_agent_metadata_then_events(), name="open")
            case messages.Alerts(batch=batch):
                self._listeners.on_alerts(batch)
            case _:
                raise PeerError("a message that analyzers do not send")

    async def execute(self, command: Command[R]) -> R:
        """Return the result of a command to the analyzer's session. Raises `GarrisonError` while it is not running."""
        if (link := self._child.link) is None:
            raise ProcessUnavailable("the analyzer is starting")
        result = await link.request(messages.SessionCommand(encode(command)))
        if not isinstance(result, bytes):
            raise PeerError("a result of the wrong type")
        return cast(R, decode(result, command.result_type))

    async def wait_for_backlog(self) -> None:
        """Return when the analyzer has taken all events that were sent to it so far, or has ended."""
        if self.events.backlog and (link := self._child.link) is not None:
            with suppress(ProcessUnavailable):
                await link.request(messages.AwaitEvents(self.events.metrics.received + self.events.backlog))

    async def _reject_analyzer_request(self, request: Request) -> Value:
        raise PeerError("analyzers ask nothing")

    async def _send_agent_metadata_then_events(self) -> None:
        """Send a newly started analyzer the agent addresses and labels that alerts need, then start the event stream."""
        link = self._child.link
        self.watch_alerts(self._min_level)
        for index, status in enumerate(self._status_table.list_statuses()):
            if link is None:
                return
            if status.address is not None or status.labels is not None:
                link.send(AgentDescription(status.id, status.address, status.labels))
            if index % MAX_AGENTS_PER_BURST == 0:
                await link.wait_for_room()
        if self._child.link is link and self.events.start_sending():
            self._was_open = True

    def _clean_up_after_analyzer_exit(self, exit_reason: str) -> None:
        self._earlier_counts += self.events.metrics.counts
        resent, lost = self.events.requeue_unfinished_events()
        self.lost_events += lost
        log.error(
            "The analyzer was %s and is restarted; agents are not read meanwhile. %d events that it held are analyzed "
            "again, %d are lost. Its statistics of earlier events begin anew.",
            exit_reason,
            resent,
            lost,
        )

    # -- agent metadata for the analyzer

    def on_status_changed(self, before: AgentStatus | None, after: AgentStatus) -> None:
        """Send an agent's address and labels to the analyzer if they changed."""
        if before is None or (before.address, before.labels) != (after.address, after.labels):
            self._child.send(AgentDescription(after.id, after.address, after.labels))

    def on_agent_changed(self, agent: Agent) -> None:
        """Notify the analyzer process if the agent was removed, so that it drops the agent's data."""
        if agent.removed:
            self._child.send(messages.AgentRemoved(agent.id))

    def watch_alerts(self, min_level: int | None) -> None:
        """Make the analyzer send copies of the alerts of at least `min_level` to the main process.

        None stops the copies.
        """
        self._min_level = min_level
        self._child.send(messages.WatchAlerts(min_level))

    # -- see `AlertSink`

    def raise_limit_for_shutdown(self) -> None:
        """Make the analyzer accept all events in progress even if its outputs are full, because the node is stopping."""
        self._child.send(messages.TakeAllEvents())

    def alert_counts(self) -> AlertCounts:
        """Return the alert counts of the current analyzer process plus those of its predecessors."""
        return self._earlier_counts + self.events.metrics.counts

    @property
    def pending_bytes(self) -> int:
        """Bytes of output that the analyzer has not written to files yet.

        Each event that the analyzer has not yet confirmed as written adds one byte.
        """
        return self.events.metrics.pending_bytes + self.events.unwritten_count

    def is_healthy(self) -> bool:
        """Return False while alerts cannot be written or the analyzer is restarting."""
        return self.events.metrics.is_healthy and (self.opened.is_set() or not self._was_open)

    def failure_reason(self) -> str:
        """Return the reason why alerts cannot be written at present, as a text for operators."""
        if self._was_open and not self.opened.is_set():
            return "the analyzer is restarting"
        return self.events.metrics.reason

    def process_status(self) -> ProcessStatus:
        """Return the status of the analyzer process, for display to operators."""
        return ProcessStatus(
            name="analyzer",
            pid=self._child.pid,
            open=self.opened.is_set(),
            agents=0,
            starts=self._child.starts,
            events=self.events.metrics.received,
            dropped=0,
        )
