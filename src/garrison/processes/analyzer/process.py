"""The process of an analyzer. The hub starts it as `python -m garrison.processes.analyzer.process CONTROL EVENTS`.

It gets batches of events from the hub, analyzes them, and writes the alerts of the node.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from pathlib import Path

import uvloop

from garrison.alerts.plan import sink_plan
from garrison.alerts.sink import AlertSink
from garrison.config.home import Home
from garrison.core.errors import PeerError
from garrison.core.garbage import freeze
from garrison.core.tasks import Stop, TaskSet, keep_running, pause
from garrison.history.search.live import AlertBatch
from garrison.pipeline.alert_context import alert_context
from garrison.pipeline.alert_tap import AlertTap
from garrison.pipeline.event_counts_store import WRITTEN, EventCounts
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.response_orders import RuleOrders
from garrison.pipeline.ruleset_reloader import RulesetReloader
from garrison.processes import messages
from garrison.processes.child import HubChild, init_child_logs, init_child_process
from garrison.processes.control_link import ControlLink
from garrison.processes.event_link import EventReceiver
from garrison.processes.messages import (
    AnalyzerFigures,
    BeginAnalyzer,
    ChildReady,
    Message,
    Reload,
    Reloaded,
    Request,
    ResponseOrdered,
    Value,
)

FIGURES_EVERY_S = 0.25

FINISH_WITHIN_S = 8.0
"""Time to analyze the remaining events at the end."""

log = logging.getLogger(__name__)


class AnalyzerProcess(HubChild[BeginAnalyzer]):
    """One analyzer."""

    def __init__(self) -> None:
        super().__init__()
        self._agents: dict[str, tuple[str | None, str | None]] = {}
        self.link = ControlLink(messages.ToAnalyzer, self._receive, self._answer, self._lost)
        self.inlet = EventReceiver(self._analyze_batch, self._wait_for_output_room)
        self._ruleset_reloader: RulesetReloader
        self._outputs: AlertSink
        self._orders: RuleOrders
        self._pipeline: EventPipeline | None = None
        self._tap: AlertTap | None = None
        self._min_level: int | None = None
        self._is_ready = asyncio.Event()
        self._written = 0
        self._counts: EventCounts

    async def run(self) -> None:
        """Runs from the hub's first message to its last one."""
        begin = await self._begin
        home = Home(Path(begin.home))
        init_child_logs(home)
        context = alert_context(begin.config, begin.host_name, self._address_of, self._labels_of)
        self._ruleset_reloader = ruleset_reloader = RulesetReloader(home, begin.config, begin.host_name)
        self._counts = EventCounts(home.root)
        plan = sink_plan(begin.config)
        self._outputs = AlertSink(home.logs, plan, context, self._clock, unwritten=home.unwritten_alerts)
        self._orders = RuleOrders(
            begin.config,
            self._outputs.line_of,
            lambda order: self.link.send(ResponseOrdered(order)),
            self._clock,
        )
        pipeline = EventPipeline(
            ruleset_reloader.analyzer,
            self._outputs,
            lambda: self._clock.now().timestamp(),
            self._orders,
            on_dump_request=lambda request: self.link.send(
                messages.RequestResults(request.agent, request.policy, request.is_first)
            ),
            on_written=self._record_written,
        )
        pipeline.recent.load(home.recent_event_ids)
        ruleset_reloader.swap = pipeline.replace_analyzer
        self._pipeline = pipeline
        tap = self._tap = AlertTap(pipeline, self._clock, self._send_alerts)
        tap.watch_alerts(self._min_level)
        self._is_ready.set()
        freeze()
        stop_outputs = Stop()
        task_set = TaskSet("analyzer")
        work = [
            task_set.start(
                keep_running(self._clock, self._outputs.run, stop_outputs, name="outputs"), name="outputs"
            ),
            task_set.start(
                keep_running(
                    self._clock, partial(ruleset_reloader.keep, self._clock), stop_outputs, name="memory"
                ),
                name="memory",
            ),
        ]
        self._send_state()
        self.link.send(ChildReady(True))
        while await pause(self._clock, FIGURES_EVERY_S, self._stop):
            self._send_state()
        await self._finish()
        tap.watch_alerts(None)
        stop_outputs.set()
        await asyncio.wait(work)
        pipeline.save_recent(home.recent_event_ids)
        self._send_state()
        await task_set.end()
        self.link.close()
        await self.link.closed.wait()

    def _record_written(self, events: int) -> None:
        """Counts the events whose results are written, so that a killed process loses only the others."""
        self._written = events
        self._counts.note(WRITTEN, events)
        self.link.send(messages.EventsWritten(events))

    async def _finish(self) -> None:
        try:
            async with asyncio.timeout(FINISH_WITHIN_S):
                await self.inlet.closed.wait()
        except TimeoutError:
            log.error("The last events are lost, because the queue was full at shutdown.")
        await self.inlet.end()

    def _send_state(self) -> None:
        ruleset_reloader, outputs, pipeline = self._ruleset_reloader, self._outputs, self._pipeline
        assert pipeline is not None
        self.link.send(
            AnalyzerFigures(
                received=pipeline.received,
                written=self._written,
                alerts=pipeline.alerts,
                counts=outputs.counts(),
                failed=pipeline.failed,
                unfinished=pipeline.timed_out,
                rules=ruleset_reloader.rules,
                pending_bytes=outputs.pending_bytes,
                forgotten=dict(ruleset_reloader.forgotten()),
                is_judging=ruleset_reloader.is_judging,
                has_room=outputs.has_room(),
                is_healthy=outputs.healthy(),
                reason=outputs.reason(),
                fault=ruleset_reloader.fault,
                faults=ruleset_reloader.faults,
                dropped_responses=self._orders.dropped,
                problems=ruleset_reloader.problems(self._clock.now().timestamp()),
            )
        )

    # -- events

    def _analyze_batch(self, batch: bytes) -> bool:
        if self._pipeline is None:
            raise PeerError("events before the beginning")
        self._pipeline.offer_batch(batch)
        return self._pipeline.has_room()

    async def _wait_for_output_room(self) -> None:
        await self._outputs.wait_for_room()

    def _send_alerts(self, batch: AlertBatch) -> None:
        """Sends alerts for live views. A hub that is too slow misses some, and sees the gap in their numbers."""
        if self.link.has_room:
            self.link.send(messages.Alerts(batch))

    # -- messages of the hub

    def _address_of(self, identity: str) -> str | None:
        facts = self._agents.get(identity)
        return facts[0] if facts is not None else None

    def _labels_of(self, identity: str) -> str | None:
        facts = self._agents.get(identity)
        return facts[1] if facts is not None else None

    def _receive(self, message: Message) -> None:
        match message:
            case BeginAnalyzer():
                if not self._begin.done():
                    self._begin.set_result(message)
            case messages.AgentDescription(identity=identity, address=address, labels=labels):
                self._agents[identity] = (address, labels)
            case messages.AgentRemoved(identity=identity):
                self._agents.pop(identity, None)
            case messages.WatchAlerts(min_level=min_level):
                self._min_level = min_level
                if self._tap is not None:
                    self._tap.watch_alerts(min_level)
            case messages.TakeAllEvents():
                if self._pipeline is not None:
                    self._outputs.accept_remaining()
            case messages.EndChild():
                self._stop.set()
            case _:
                raise PeerError("an order that analyzers do not know")

    async def _answer(self, request: Request) -> Value:
        match request:
            case Reload(config=config):
                await self._is_ready.wait()
                self._orders.use(config)
                done = await self._ruleset_reloader.reload(config)
                self._send_state()
                return Reloaded(done)
        raise PeerError("a question that analyzers do not know")


async def _serve() -> None:
    analyzer = AnalyzerProcess()
    await analyzer.serve(analyzer.inlet)


if __name__ == "__main__":
    init_child_process()
    uvloop.run(_serve())
