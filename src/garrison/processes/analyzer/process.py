"""Entry point of the analyzer process, which runs decoders and rules.

The main process starts it as `python -m garrison.processes.analyzer.process CONTROL EVENTS`.

It gets batches of events from the main process, analyzes them, and writes the alerts of the node.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from pathlib import Path
from typing import Any, cast

import uvloop

from garrison.alerts.plan import build_sink_plan
from garrison.alerts.sink import AlertSink
from garrison.config.home import Home
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import PeerError
from garrison.core.garbage import collect_and_freeze
from garrison.core.tasks import Stop, TaskSet, run_with_restart_on_error, sleep_or_stop
from garrison.correlation.messages import AnyCommand, Command, decode, encode
from garrison.history.search.live import AlertBatch
from garrison.pipeline.alert_context import build_alert_context
from garrison.pipeline.alert_tap import AlertTap
from garrison.pipeline.event_counts_store import WRITTEN, EventCounts
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.response_orders import ActiveResponseTrigger
from garrison.pipeline.ruleset_reloader import RulesetReloader
from garrison.processes import messages
from garrison.processes.child import BaseChildProcess, init_child_logs, init_child_process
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

BACKLOG_POLL_S = 0.02

METRICS_INTERVAL_S = 0.25

DRAIN_TIMEOUT_S = 8.0
"""Seconds allowed at shutdown for analyzing the remaining events."""

log = logging.getLogger(__name__)


class AnalyzerProcess(BaseChildProcess[BeginAnalyzer]):
    """A child process that analyzes the events from the main process and writes the node's alerts."""

    def __init__(self) -> None:
        super().__init__()
        self._agents: dict[str, tuple[str | None, str | None]] = {}
        self.link = ControlLink(
            messages.ToAnalyzer,
            self._dispatch_main_process_message,
            self._respond_to_request,
            self._stop_after_main_process_exit,
        )
        self.event_receiver = EventReceiver(self._analyze_batch, self._wait_for_output_room)
        self._ruleset_reloader: RulesetReloader
        self._outputs: AlertSink
        self._orders: ActiveResponseTrigger
        self._pipeline: EventPipeline | None = None
        self._tap: AlertTap | None = None
        self._min_level: int | None = None
        self._is_ready = asyncio.Event()
        self._written = 0
        self._counts: EventCounts

    async def run(self) -> None:
        """Wait for the configuration from the main process, then analyze events until the main process orders a stop."""
        begin = await self._begin
        home = Home(Path(begin.home))
        init_child_logs(home)
        context = build_alert_context(
            begin.config, begin.host_name, self._get_agent_address, self._get_agent_labels
        )
        self._ruleset_reloader = ruleset_reloader = RulesetReloader(home, begin.config, begin.host_name)
        self._counts = EventCounts(home.root)
        plan = build_sink_plan(begin.config)
        self._outputs = AlertSink(home.logs, plan, context, self._clock, unwritten_path=home.unwritten_alerts)
        self._orders = ActiveResponseTrigger(
            begin.config,
            self._outputs.format_alert_line,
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
            on_written=self._publish_written_event_count,
            session=ruleset_reloader.make_session(
                self._clock, SystemEntropy(), lambda: self.link.send(messages.SessionWake())
            ),
        )
        pipeline.recent.load(home.recent_event_ids)
        ruleset_reloader.swap = pipeline.replace_analyzer
        self._pipeline = pipeline
        tap = self._tap = AlertTap(pipeline, self._clock, self._send_alerts)
        tap.watch_alerts(self._min_level)
        self._is_ready.set()
        collect_and_freeze()
        stop_outputs = Stop()
        task_set = TaskSet("analyzer")
        work = [
            task_set.start(
                run_with_restart_on_error(self._clock, self._outputs.run, stop_outputs, name="outputs"),
                name="outputs",
            ),
            task_set.start(
                run_with_restart_on_error(
                    self._clock,
                    partial(ruleset_reloader.save_memory_periodically, self._clock),
                    stop_outputs,
                    name="memory",
                ),
                name="memory",
            ),
        ]
        self._send_metrics()
        self.link.send(ChildReady(True))
        while await sleep_or_stop(self._clock, METRICS_INTERVAL_S, self._stop):
            self._send_metrics()
        await self._drain_events()
        pipeline.finish_waiting_events()
        tap.watch_alerts(None)
        stop_outputs.set()
        await asyncio.wait(work)
        pipeline.save_recent_event_ids(home.recent_event_ids)
        self._send_metrics()
        await task_set.cancel_all()
        self.link.close()
        await self.link.closed.wait()

    def _publish_written_event_count(self, event_count: int) -> None:
        """Report to the main process how many events have their results written to files.

        If this process is killed, only later events are resent or lost.
        """
        self._written = event_count
        self._counts.set_count(WRITTEN, event_count)
        self.link.send(messages.EventsWritten(event_count))

    async def _drain_events(self) -> None:
        try:
            async with asyncio.timeout(DRAIN_TIMEOUT_S):
                await self.event_receiver.closed.wait()
        except TimeoutError:
            log.error("The last events are lost, because the queue was full at shutdown.")
        await self.event_receiver.abort()

    def _send_metrics(self) -> None:
        ruleset_reloader, outputs, pipeline = self._ruleset_reloader, self._outputs, self._pipeline
        assert pipeline is not None
        self.link.send(
            AnalyzerFigures(
                received=pipeline.received,
                written=self._written,
                alerts=pipeline.alerts,
                counts=outputs.alert_counts(),
                failed=pipeline.failed,
                unfinished=pipeline.timed_out,
                rules=ruleset_reloader.rule_count,
                pending_bytes=outputs.pending_bytes,
                forgotten=dict(ruleset_reloader.eviction_counts()),
                is_judging=ruleset_reloader.has_usable_rules,
                has_room=outputs.has_room(),
                is_healthy=outputs.is_healthy(),
                reason=outputs.failure_reason(),
                fault=ruleset_reloader.error_message,
                faults=ruleset_reloader.ruleset_errors,
                dropped_responses=self._orders.dropped,
                problems=ruleset_reloader.list_detection_gaps(self._clock.now().timestamp()),
            )
        )

    # -- events

    def _analyze_batch(self, batch: bytes) -> bool:
        if self._pipeline is None:
            raise PeerError("events before the beginning")
        self._pipeline.submit_encoded_batch(batch)
        return self._pipeline.has_room()

    async def _wait_for_output_room(self) -> None:
        await self._outputs.wait_for_room()

    def _send_alerts(self, batch: AlertBatch) -> None:
        """Send copies of alerts to the main process for live streams.

        They are dropped if the link is full, which leaves a gap in their sequence numbers.
        """
        if self.link.has_room:
            self.link.send(messages.Alerts(batch))

    # -- messages from the main process

    def _get_agent_address(self, agent_id: str) -> str | None:
        metadata = self._agents.get(agent_id)
        return metadata[0] if metadata is not None else None

    def _get_agent_labels(self, agent_id: str) -> str | None:
        metadata = self._agents.get(agent_id)
        return metadata[1] if metadata is not None else None

    def _dispatch_main_process_message(self, message: Message) -> None:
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
                    self._outputs.raise_limit_for_shutdown()
            case messages.EndChild():
                self._stop.set()
            case _:
                raise PeerError("an order that analyzers do not know")

    async def _respond_to_request(self, request: Request) -> Value:
        match request:
            case Reload(config=config):
                await self._is_ready.wait()
                self._orders.apply_config(config)
                done = await self._ruleset_reloader.reload(config)
                self._send_metrics()
                return Reloaded(done)
            case messages.AwaitEvents(count=count) if self._pipeline is not None:
                deadline = self._clock.monotonic() + DRAIN_TIMEOUT_S
                while self._pipeline.received < count and self._clock.monotonic() < deadline:
                    await self._clock.sleep(BACKLOG_POLL_S)
                return None
            case messages.SessionCommand(command=encoded) if self._pipeline is not None:
                command: Command[object] = decode(encoded, cast(Any, AnyCommand))
                return encode(await self._pipeline.execute(command))
        raise PeerError("a request that analyzers do not know")


async def _run_analyzer_process() -> None:
    analyzer = AnalyzerProcess()
    await analyzer.connect_streams_and_run(analyzer.event_receiver)


if __name__ == "__main__":
    init_child_process()
    uvloop.run(_run_analyzer_process())
