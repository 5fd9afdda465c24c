"""The hub's side of the analyzer process. It has the methods of an `AlertSink`, which it replaces."""

from __future__ import annotations

import logging

from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.cluster.rpc.nodes import ProcessStatus
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError
from garrison.core.tally import AlertCounts
from garrison.core.tasks import Stop, TaskSet
from garrison.pipeline.event_counts_store import EventCounts
from garrison.pipeline.listeners import AnalysisListeners
from garrison.processes import messages
from garrison.processes.analyzer.events import AnalyzerEvents
from garrison.processes.analyzer.ruleset import AnalyzerRuleset
from garrison.processes.messages import (
    AgentDescription,
    AnalyzerFigures,
    BeginAnalyzer,
    Message,
    Request,
    Value,
)
from garrison.processes.supervisor import Child, ChildRole, run_together
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.store import AgentStatusTable

MODULE = "garrison.processes.analyzer.process"

MAX_SENT_AT_ONCE = 500
"""Agents whose facts a new analyzer gets before the hub waits for it."""

log = logging.getLogger(__name__)


class AnalyzerClient:
    """One analyzer process. `events` and `ruleset` are its other parts."""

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
        self.ruleset = AnalyzerRuleset(config, lambda: self._child.link, lambda: self.events.figures)
        self.opened = self.events.is_open
        self.lost_events = 0
        role = ChildRole(
            name="analyzer", module=MODULE, message_union=messages.FromAnalyzer, dies_with_hub=False
        )
        self._child = Child(
            role,
            clock,
            entropy,
            begin=lambda: BeginAnalyzer(str(self._home.root), self._host_name, self.ruleset.config),
            receive=self._handle_message,
            answer=self._reject_request,
            events=self.events.make_sender,
            ended=self._handle_process_exit,
        )

    async def run(self, stop: Stop) -> None:
        """Keeps the analyzer running until `stop`. It then analyzes the events in progress and ends."""
        inner = Stop()

        async def end() -> None:
            await stop.wait()
            self.events.close()
            inner.set()

        ending = self._task_set.start(end(), name="end")
        try:
            await run_together([self._child], inner)
        finally:
            ending.cancel()
            await self._task_set.end()
            if left := self.events.waiting_batches:
                log.error("%d batches of events came after the analyzer's end and are lost.", left)

    def _handle_message(self, message: Message) -> None:
        match message:
            case AnalyzerFigures():
                self.events.update(message)
            case messages.EventsWritten(count=count):
                self.events.record_written(count)
            case messages.ResponseOrdered(order=order):
                self._listeners.on_response(order)
            case messages.RequestResults(agent=agent, policy=policy, is_first=is_first):
                self._listeners.on_dump_request(DumpRequest(agent, policy, is_first))
            case messages.ChildReady():
                self._task_set.start(self._send_initial_state(), name="open")
            case messages.Alerts(batch=batch):
                self._listeners.on_alerts(batch)
            case _:
                raise PeerError("a message that analyzers do not send")

    async def _reject_request(self, request: Request) -> Value:
        raise PeerError("analyzers ask nothing")

    async def _send_initial_state(self) -> None:
        """Sends the facts about agents that alerts contain, then the events."""
        link = self._child.link
        self.watch_alerts(self._min_level)
        for place, status in enumerate(self._status_table.all()):
            if link is None:
                return
            if status.address is not None or status.labels is not None:
                link.send(AgentDescription(status.id, status.address, status.labels))
            if place % MAX_SENT_AT_ONCE == 0:
                await link.wait_for_room()
        if self._child.link is link and self.events.begin():
            self._was_open = True

    def _handle_process_exit(self, how: str) -> None:
        self._earlier_counts += self.events.figures.counts
        again, lost = self.events.ended()
        self.lost_events += lost
        log.error(
            "The analyzer was %s and is restarted; agents are not read meanwhile. %d events that it held are analyzed "
            "again, %d are lost. Its statistics of earlier events begin anew.",
            how,
            again,
            lost,
        )

    # -- facts for the analyzer

    def status_changed(self, before: AgentStatus | None, after: AgentStatus) -> None:
        """Sends the address and labels of an agent when they changed."""
        if before is None or (before.address, before.labels) != (after.address, after.labels):
            self._child.send(AgentDescription(after.id, after.address, after.labels))

    def agent_changed(self, agent: Agent) -> None:
        """Makes the analyzer forget a removed agent."""
        if agent.removed:
            self._child.send(messages.AgentRemoved(agent.id))

    def watch_alerts(self, min_level: int | None) -> None:
        """See `AlertTap`."""
        self._min_level = min_level
        self._child.send(messages.WatchAlerts(min_level))

    # -- see `AlertSink`

    def accept_remaining(self) -> None:
        """See `AlertSink`."""
        self._child.send(messages.TakeAllEvents())

    def counts(self) -> AlertCounts:
        """See `AlertSink`."""
        return self._earlier_counts + self.events.figures.counts

    @property
    def pending_bytes(self) -> int:
        """Bytes that are not in a file yet. An event without a known result counts as one byte."""
        return self.events.figures.pending_bytes + self.events.unwritten

    def healthy(self) -> bool:
        """False while alerts cannot be written, or the analyzer is away."""
        return self.events.figures.is_healthy and (self.opened.is_set() or not self._was_open)

    def reason(self) -> str:
        """The reason why `healthy` is False."""
        if self._was_open and not self.opened.is_set():
            return "the analyzer is restarting"
        return self.events.figures.reason

    def row(self) -> ProcessStatus:
        """The state of the process, for operators."""
        return ProcessStatus(
            name="analyzer",
            pid=self._child.pid,
            open=self.opened.is_set(),
            agents=0,
            starts=self._child.starts,
            events=self.events.figures.received,
            dropped=0,
        )
