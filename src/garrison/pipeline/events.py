"""Analyzes events in order, and writes alerts and archives.

The servers submit batches and never wait. When the outputs cannot take more, for example because the disk is full, the
result of `submit_events` applies backpressure: the servers stop reading until `wait_for_room` returns.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TypeVar, cast

from msgspec import Struct

from garrison.alerts.relay import RecordRelay, RelayedRecords
from garrison.alerts.response import ResponseOrder
from garrison.alerts.rotation import ALERTS_JSON
from garrison.alerts.sink import AlertSink
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.analysis.native import Verdicts
from garrison.analysis.run import Analyzer
from garrison.analysis.state import DifferenceKey, SeenLine
from garrison.core.errors import Refused
from garrison.core.tasks import start_task
from garrison.correlation.messages import MAIN, Checkpoint, Command, Receive, Save, Saved
from garrison.correlation.session import NOT_COUNTING, DetectionSession
from garrison.ingest.ports import AgentEvent
from garrison.pipeline.event_batch import Event, to_event_tuple
from garrison.pipeline.progress import WrittenEvents
from garrison.pipeline.recent_store import RecentEventIds
from garrison.pipeline.response_orders import ActiveResponseTrigger
from garrison.pipeline.router import EventRouter, Part
from garrison.registry.model import Agent
from garrison.wire.event_line import format_agent_location

log = logging.getLogger(__name__)

LOG_INTERVAL_S = 60.0
"""Time between two log lines about slow or undecodable events."""

FLUSH_TIMEOUT_S = 1.0
"""Time for which checkpoints wait for their alerts to be written. They wait for the next round then."""

_Out = TypeVar("_Out")

_arrival_of: Callable[[Event], Arrival] = partial(tuple.__new__, Arrival)
"""Converts an `Event` tuple to an `Arrival`, like `Arrival._make` but without running Python code."""


def _noop_callback(value: object) -> None:
    """Do nothing; this is the default callback."""


class AnalyzedBatch(Struct, frozen=True):
    """The results of an analyzer process. It has read `taken` events so far, and finished the first `finished`."""

    records: RelayedRecords
    taken: int
    finished: int
    orders: list[ResponseOrder]
    dump_requests: list[DumpRequest]
    first_seen: list[SeenLine]
    differences: list[tuple[DifferenceKey, bytes | None]]
    """This and `first_seen` are the changes for the files of `MemoryStore`."""

    def has_results(self) -> bool:
        """Return True if the batch brings more than its counts."""
        records = self.records
        changes = self.dump_requests or self.first_seen or self.differences
        return bool(records.alerts or records.others or records.spool or self.orders or changes)


class _IncreaseThrottle:
    """Reports the increase of a counter at most once in LOG_INTERVAL_S."""

    def __init__(self) -> None:
        self._reported_count, self._next_at = 0, 0.0

    def pop_increase(self, count: int, now: Callable[[], float]) -> int:
        """Return by how much the counter `count` has grown since the last report, and record this as a report.

        Return 0 if the last report is less than LOG_INTERVAL_S old.
        """
        if count == self._reported_count:
            return 0
        at = now()
        if self._next_at - LOG_INTERVAL_S <= at < self._next_at:
            return 0
        increase, self._reported_count, self._next_at = (
            count - self._reported_count,
            count,
            at + LOG_INTERVAL_S,
        )
        return max(increase, 0)


class EventPipeline:
    """Decodes events, applies the rules to them, and writes alerts and archives.

    In the main process, `router` passes the events of some agents to analyzer processes. Such a process runs a pipeline
    too, whose outputs are a `RecordRelay`.

    `on_events` and `on_dump_request` are described in `AnalysisListeners`. `on_written` receives the total number of
    events whose alerts and archives are written. `on_agentless` receives the total number of events from syslog, the
    API and this node itself. With a `session`, the detection is shared with the cluster, and some events wait in it.
    """

    def __init__(
        self,
        analyzer: Analyzer,
        outputs: AlertSink | RecordRelay,
        now: Callable[[], float],
        active_responses: ActiveResponseTrigger | None = None,
        *,
        on_events: Callable[[Sequence[Event]], None] = _noop_callback,
        on_dump_request: Callable[[DumpRequest], None] = _noop_callback,
        on_written: Callable[[int], None] = _noop_callback,
        on_agentless: Callable[[int], None] = _noop_callback,
        session: DetectionSession | None = None,
    ) -> None:
        self._session = session
        self._withheld: list[Checkpoint] = []
        self._flushing: asyncio.Task[None] | None = None
        self._flush_turn = asyncio.Lock()
        self._analyzer = analyzer
        self._orders = active_responses
        self._now = now
        self._outputs = outputs
        self._on_events = on_events
        self._on_dump_request = on_dump_request
        self._on_written = on_written
        self._on_agentless = on_agentless
        self._on_alert: Callable[[int, bytes], None] | None = None
        self.router = EventRouter()
        self._held_from = 0
        """The number of events before the first that the router holds, or would hold."""
        self.analysis_cpu_s = 0.0
        """The CPU time that this process has spent on decoders, rules and records."""
        self.received = 0
        self.alerts = 0
        self.failed = 0
        self._agentless = self._finished = 0
        self.recent = RecentEventIds()
        self._written = WrittenEvents()
        outputs.written = self._report_written_event_count
        self._slow, self._undecodable = _IncreaseThrottle(), _IncreaseThrottle()

    def set_alert_listener(self, listener: Callable[[int, bytes], None] | None) -> None:
        """Call `listener` with the level and JSON line of each new alert. Pass None to remove the listener."""
        self._on_alert = listener

    def replace_analyzer(self, analyzer: Analyzer) -> None:
        """Replaces the analyzer from the next event on."""
        self._analyzer = analyzer
        if self._session is not None:
            self._session.replace_analyzer(analyzer)

    async def execute(self, command: Command[_Out], analyzer: int = MAIN) -> _Out:
        """Pass a command to an analyzer's session, and write the alerts that follow from it. Return the command's result.

        A report of another node raises `Refused` while the outputs are full, so that its sender keeps it.
        """
        assert self._session is not None
        if isinstance(command, Receive) and not self._outputs.has_room():
            raise Refused("the master cannot write alerts now", NOT_COUNTING)
        if isinstance(command, Save) and self._withheld:
            if not command.release and not await self._flush():
                return cast(_Out, Saved([], False, {}))
            checkpoints, self._withheld = self._withheld, []
            return cast(_Out, Saved(checkpoints, True, {}))
        if analyzer == MAIN:
            result = self._session.execute(command)
            self._write_session_verdicts(self._session)
        elif (lane := self.router.lanes.get(analyzer)) is not None:
            result = await lane.analyzer.execute(command)
        else:
            raise Refused("the analyzer has ended")
        if isinstance(result, Saved) and isinstance(command, Save):
            return cast(_Out, await self._withhold_until_written(result, is_release=bool(command.release)))
        return result

    async def _withhold_until_written(self, saved: Saved, *, is_release: bool) -> Saved:
        """Return checkpoints only when the alerts of their events are in the files, because a replay trusts them."""
        if not (saved.checkpoints or saved.counted) or await self._flush():
            return saved
        if is_release:  # the next owner cannot wait
            return Saved(saved.checkpoints, saved.has_more, {})
        self._withheld += saved.checkpoints
        return Saved([], False, {})

    async def _flush(self) -> bool:
        """Return True if all alerts so far are in their files. A disk that hangs counts as a failure."""
        async with self._flush_turn:
            if not self._outputs.pending_bytes:
                return True
            if self._flushing is None or self._flushing.done():
                self._flushing = start_task(self._outputs.flush(), name="flush")
                await asyncio.wait([self._flushing], timeout=FLUSH_TIMEOUT_S)
                return self._flushing.done() and self._outputs.is_healthy()
            return False

    def finish_waiting_events(self) -> None:
        """Analyze the events that still wait for other nodes. Call this before the outputs end."""
        if self._session is not None:
            self._session.finish()
            self._write_session_verdicts(self._session)

    def _write_session_verdicts(self, session: DetectionSession) -> None:
        if session.finished:
            finished, session.finished = session.finished, []
            self._write_verdicts(Verdicts(finished))
        if session.added:
            added, session.added = session.added, []
            self._write_verdicts(Verdicts([(None, verdict) for verdict in added]))
        self._count_failed_events()
        count = self.router.find_oldest_position(session.count_finished(self.received))
        if count > self._finished:
            self._finished = count
            self._outputs.set_analyzed_event_count(count)

    # -- analyzer processes

    def write_analyzed_batch(self, analyzer: int, batch: AnalyzedBatch) -> None:
        """Write the records of an analyzer process, and pass on its orders and requests."""
        assert self._orders is not None and isinstance(self._outputs, AlertSink)
        records = batch.records
        fill = self._outputs.write_relayed(records)
        self.alerts += len(records.levels)
        self.note_progress(analyzer, batch.taken, batch.finished)
        for order in batch.orders:
            self._orders.dispatch(replace(order, payload=fill(order.payload), old=fill(order.old)))
        for request in batch.dump_requests:
            self._on_dump_request(request)
        if self._on_alert is not None:
            self._pass_to_listener(self._on_alert, records.levels, fill(records.alerts))

    def note_progress(self, analyzer: int, taken: int, finished: int) -> None:
        """Note how many events an analyzer process has read and finished. The outputs must have their records."""
        assert self._session is not None
        self.router.lanes[analyzer].advance(taken, finished)
        self._write_session_verdicts(self._session)

    def take_over(self, analyzer: int) -> int:
        """Take the agents of an analyzer that has ended, and analyze its unfinished events. Return their number."""
        assert self._session is not None
        self._session.expect_replay()
        return self._analyze_parts(self.router.remove(analyzer))

    def is_drained(self) -> bool:
        """Return True if all analyzers have finished the events that the router does not hold."""
        return self._finished >= self._held_from

    def resume(self) -> None:
        """Analyze the events that the router holds, and let it pass new ones on."""
        self._analyze_parts(self.router.resume())
        self._held_from = self.received

    def _analyze_parts(self, parts: Iterable[Part]) -> int:
        assert self._session is not None
        count = 0
        for position, arrivals in parts:
            self._analyze_here(position, arrivals)
            count += len(arrivals)
        self._write_session_verdicts(self._session)
        return count

    # -- events

    def submit_events(self, batch: Sequence[AgentEvent]) -> bool:
        """Analyze a batch of agent events.

        Return False if the outputs are full; the caller then stops reading until `wait_for_room` returns.
        """
        self._analyze_events(map(to_event_tuple, batch))
        return self._finish_batch_and_check_room()

    def submit_forwarded_events(self, events: Sequence[Event]) -> None:
        """Analyze a batch of agent events from another process of this node."""
        self._analyze_events(events)
        self._finish_batch_and_check_room()

    def has_room(self) -> bool:
        """Return True if the alert outputs and all analyzers can accept more events."""
        return self._outputs.has_room() and self.router.has_room()

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes], at: float = 0.0) -> bool:
        """Analyze the lines of a syslog sender, with `sender` as their location. Return False if the outputs are full."""
        at = at or self._now()
        location = sender.encode()
        return self.submit_agentless_events([("2", location, line, at, b"", 0.0) for line in lines])

    def submit_agentless_events(self, events: Sequence[Event]) -> bool:
        """Analyze events from syslog, the API or a replayed event journal. Return False if the outputs are full."""
        self._record_agentless_events(len(events))
        self._analyze_events(events)
        return self._finish_batch_and_check_room()

    def call_when_written(self, callback: Callable[[], None]) -> None:
        """Call `callback` once all events submitted so far are analyzed and their alerts and archives are written to
        files.
        """
        self._written.call_when_written(self.received, callback)

    def save_recent_event_ids(self, path: Path) -> None:
        """Save the ids of recent events, which detect duplicates after a restart, once all events are written.

        Call this after the outputs have stopped.
        """
        self.call_when_written(lambda: self.recent.save(path))

    def _report_written_event_count(self, event_count: int) -> None:
        self._on_written(event_count)
        self._written.advance_written_event_count(event_count)

    @property
    def backlog(self) -> int:
        """The number of events that wait for an analyzer process. This process analyzes its own at once."""
        return self.router.count_unfinished()

    def _finish_batch_and_check_room(self) -> bool:
        """Finish a batch of events, and return True if the outputs can accept more.

        This logs slow and undecodable events, and passes on the analyzer's requests for SCA results.
        """
        state = self._analyzer.state
        if count := self._slow.pop_increase(state.memory.unfinished, self._now):
            log.warning(
                "%d events took too long: part of their patterns counted as not matching. "
                "garrison logtest --explain shows which pattern is slow for a log.",
                count,
            )
        if count := self._undecodable.pop_increase(state.memory.undecoded, self._now):
            log.warning(
                "%d events could not be decoded and have no fields or no alert. The last one is from %s",
                count,
                state.describe_last_refusal(),
            )
        for request in state.modules.results.take_dump_requests():
            self._on_dump_request(request)
        return self.has_room()

    async def wait_for_room(self) -> None:
        """Wait until the alert outputs and all analyzers can accept more events."""
        while not self.has_room():
            await self._outputs.wait_for_room()
            await self.router.wait_for_room()

    def emit_internal_event(self, agent: Agent, source: bytes, text: bytes, timestamp: float) -> None:
        """Analyze an event that this node itself generates about an agent, such as the agent's disconnection."""
        location = format_agent_location(agent.id, agent.name, agent.ip, source)
        self._record_agentless_events(1)
        self._analyze_events([Arrival("1", location, text, timestamp)])

    def _analyze_events(self, submitted: Iterable[Event]) -> None:
        """Drop the repeats in a batch of events, and give each other event to its analyzer."""
        arrivals = list(map(_arrival_of, submitted))
        position = self.received
        self.received += len(arrivals)
        if not self.router.is_holding:
            self._held_from = self.received
        arrivals = [arrival for arrival in arrivals if not arrival.id or self.recent.add_if_new(arrival.id)]
        self._on_events(arrivals)
        self._analyze_here(position, self.router.divide(position, arrivals))

    def _analyze_here(self, position: int, arrivals: list[Arrival]) -> None:
        """Decode events, apply the rules, and write the resulting alerts and archives."""
        session, began_cpu_s = self._session, time.thread_time()
        verdicts = (
            self._analyzer.analyze_batch(arrivals)
            if session is None
            else session.evaluate(position, arrivals)
        )
        self._count_failed_events()
        self._write_verdicts(verdicts)
        if session is None:
            self._outputs.set_analyzed_event_count(self.received)
        else:
            session.end_batch()
            self._write_session_verdicts(session)
        self.analysis_cpu_s += time.thread_time() - began_cpu_s

    def _record_agentless_events(self, event_count: int) -> None:
        self._agentless += event_count
        self._on_agentless(self._agentless)

    def _count_failed_events(self) -> None:
        state = self._analyzer.state
        self.failed, state.failed = self.failed + state.failed, 0

    def _write_verdicts(self, verdicts: Verdicts) -> None:
        orders = self._orders
        records = self._outputs.write(verdicts, None if orders is None else orders.can_respond)
        self.failed += records.failures
        self.alerts += len(records.levels)
        if orders is not None:
            for layers in records.responders:
                self._trigger_responses(orders, layers)
        if self._on_alert is not None:
            self._pass_to_listener(self._on_alert, records.levels, records.files[ALERTS_JSON])

    def _trigger_responses(self, orders: ActiveResponseTrigger, layers: list[tuple[Verdict, bytes]]) -> None:
        for place, (verdict, line) in enumerate(layers):
            try:
                orders.trigger_responses(verdict, line, [earlier for earlier, _ in layers[:place]])
            except Exception:  # a bug that one alert triggers must not cost the others their responses
                self.failed += 1
                log.exception("An alert could not be passed to its responses.")

    def _pass_to_listener(
        self, listener: Callable[[int, bytes], None], levels: list[int], lines: bytes
    ) -> None:
        for level, line in zip(levels, lines.split(b"\n"), strict=False):
            try:
                listener(level, line + b"\n")
            except Exception:  # a bug that one alert triggers must not hide the others
                self.failed += 1
                log.exception("An alert could not be passed to its listeners.")
