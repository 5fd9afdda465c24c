"""Analyzes events in order, and writes alerts and archives.

The ports offer batches and never wait. When the outputs cannot take more, for example because the disk is full, the
result of `offer` applies backpressure: the ports stop reading until `wait_for_room` returns.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import TypeVar

from garrison.alerts.sink import AlertSink
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.analysis.run import Analyzer, decoding_order
from garrison.ingest.ports import AgentEvent
from garrison.pipeline.event_batch import Event, decode_events, to_event
from garrison.pipeline.progress import WrittenEvents
from garrison.pipeline.recent_store import RecentEventIds
from garrison.pipeline.response_orders import RuleOrders
from garrison.registry.model import Agent
from garrison.wire.event_line import internal_location

log = logging.getLogger(__name__)

LOG_EVERY_S = 60.0
"""Time between two log lines about slow or undecodable events."""

_In = TypeVar("_In")
_Out = TypeVar("_Out")

_arrival_of: Callable[[Event], Arrival] = partial(tuple.__new__, Arrival)
"""`Arrival._make` without its Python code."""


def _ignore(value: object) -> None:
    """The default of a listener."""


class _IncreaseThrottle:
    """Reports the increase of a counter at most once in LOG_EVERY_S."""

    def __init__(self) -> None:
        self._reported_count, self._next_at = 0, 0.0

    def take_increase(self, count: int, now: Callable[[], float]) -> int:
        """Return the increase since the last report; 0 while no report is due."""
        if count == self._reported_count:
            return 0
        at = now()
        if self._next_at - LOG_EVERY_S <= at < self._next_at:
            return 0
        increase, self._reported_count, self._next_at = count - self._reported_count, count, at + LOG_EVERY_S
        return max(increase, 0)


class EventPipeline:
    """The analysis and outputs of one process.

    `on_events` and `on_dump_request` are those of `AnalysisListeners`. `on_written` gets the total of events whose
    records are all in files. `on_agentless` gets the total of events from syslog, the API and this node itself.
    """

    def __init__(
        self,
        analyzer: Analyzer,
        outputs: AlertSink,
        now: Callable[[], float],
        orders: RuleOrders | None = None,
        *,
        on_events: Callable[[Sequence[Event]], None] = _ignore,
        on_dump_request: Callable[[DumpRequest], None] = _ignore,
        on_written: Callable[[int], None] = _ignore,
        on_agentless: Callable[[int], None] = _ignore,
    ) -> None:
        self._analyzer = analyzer
        self._orders = orders
        self._now = now
        self._outputs = outputs
        self._on_events = on_events
        self._on_dump_request = on_dump_request
        self._on_written = on_written
        self._on_agentless = on_agentless
        self._on_alert: Callable[[int, bytes], None] | None = None
        self.received = 0
        self.alerts = 0
        self.failed = 0
        self._agentless = 0
        self.recent = RecentEventIds()
        self._written = WrittenEvents()
        outputs.written = self._record_written
        self._slow, self._undecodable = _IncreaseThrottle(), _IncreaseThrottle()

    def set_alert_listener(self, listener: Callable[[int, bytes], None] | None) -> None:
        """Passes the level and the line of each alert to `listener` from now on; None stops that."""
        self._on_alert = listener

    def replace_analyzer(self, analyzer: Analyzer) -> None:
        """Replaces the analyzer from the next event on."""
        self._analyzer = analyzer

    def offer(self, batch: Sequence[AgentEvent]) -> bool:
        """Analyzes the batch. False when the port should stop reading; see `wait_for_room`."""
        self._analyze_events(map(to_event, batch))
        return self._finish_batch()

    def offer_batch(self, batch: bytes) -> int:
        """Analyzes a batch of another process. Returns its number of events; `PeerError` for other data."""
        events = decode_events(batch)
        self._analyze_events(events)
        self._finish_batch()
        return len(events)

    def has_room(self) -> bool:
        """True while the outputs take more."""
        return self._outputs.has_room()

    def offer_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """As `offer`, for lines of a syslog sender. `sender` is their location."""
        at = self._now()
        location = sender.encode()
        return self.offer_agentless([("2", location, line, at, b"") for line in lines])

    def offer_agentless(self, events: Sequence[Event]) -> bool:
        """As `offer`, for events of the API or of a write-ahead log."""
        self._count_agentless(len(events))
        self._analyze_events(events)
        return self._finish_batch()

    def after_written(self, callback: Callable[[], None]) -> None:
        """Calls back when all events so far are analyzed, and their records are in files."""
        self._written.after(self.received, callback)

    def save_recent(self, path: Path) -> None:
        """Saves the recent ids if all events are written. Call this after the outputs have ended."""
        self.after_written(lambda: self.recent.save(path))

    def _record_written(self, events: int) -> None:
        self._on_written(events)
        self._written.advance(events)

    @property
    def backlog(self) -> int:
        """Number of events that wait for analysis. It is 0, because they are analyzed at once."""
        return 0

    @property
    def timed_out(self) -> int:
        """Number of events that took too long. Some of their patterns counted as not matching."""
        return self._analyzer.state.unfinished

    def _finish_batch(self) -> bool:
        """True while the outputs take more. Logs events that took too long or could not be decoded."""
        state = self._analyzer.state
        if count := self._slow.take_increase(state.unfinished, self._now):
            log.warning(
                "%d events took too long: part of their patterns counted as not matching. "
                "garrison logtest --explain shows which pattern is slow for a log.",
                count,
            )
        if count := self._undecodable.take_increase(state.modules.refused, self._now):
            log.warning(
                "%d events could not be decoded and have no fields or no alert. The last one is from %s",
                count,
                state.modules.refusal,
            )
        for request in state.modules.results.take_requests():
            self._on_dump_request(request)
        return self._outputs.has_room()

    async def wait_for_room(self) -> None:
        """Returns when the outputs take more."""
        await self._outputs.wait_for_room()

    def emit_internal_event(self, agent: Agent, source: bytes, text: bytes, at: float) -> None:
        """Analyzes an event of this node about an agent, such as its disconnection."""
        location = internal_location(agent.id, agent.name, agent.ip, source)
        self._count_agentless(1)
        self._analyze_events([Arrival("1", location, text, at)])

    def _analyze_events(self, offered: Iterable[Event]) -> None:
        """Decodes all events, then applies the rules to all, then writes all.

        Each step then finds its data in the processor's caches, which saves a third of the time.
        """
        arrivals = list(map(_arrival_of, offered))
        self.received += len(arrivals)
        arrivals = [arrival for arrival in arrivals if not arrival.id or self.recent.is_new(arrival.id)]
        self._on_events(arrivals)
        analyzer = self._analyzer
        decoded = self._run_stage(analyzer.decode, arrivals, decoding_order(arrivals))
        verdicts = self._run_stage(analyzer.apply_rules, decoded, range(len(decoded)))
        events = [(arrival, verdict) for arrival, verdict in zip(arrivals, verdicts, strict=True) if verdict]
        self._write(events)
        self._outputs.spool(events)
        self._outputs.record_analyzed(self.received)

    def _count_agentless(self, events: int) -> None:
        self._agentless += events
        self._on_agentless(self._agentless)

    def _run_stage(
        self, stage: Callable[[_In], _Out | None], events: Sequence[_In | None], order: Iterable[int]
    ) -> list[_Out | None]:
        """The results of `stage`, in the order of the events; None where there is none. The work is done in `order`.

        A bug of ours that one event triggers is logged, so that the other events are analyzed.
        """
        results: list[_Out | None] = [None] * len(events)
        for index in order:
            try:
                if (event := events[index]) is not None:
                    results[index] = stage(event)
            except Exception:
                self.failed += 1
                log.exception("An event could not be analyzed.")
        return results

    def _write(self, events: list[tuple[Arrival, Verdict]]) -> None:
        verdicts: list[tuple[Verdict, bytes]] = []
        for arrival, verdict in events:
            verdicts.append((verdict, arrival.id))
            if verdict.exploited is not None:
                verdicts.append((verdict.exploited, arrival.id))
            if verdict.sigma is not None:
                verdicts.append((verdict.sigma, arrival.id))
        failed_before = self._outputs.failed
        lines = self._outputs.write(verdicts)
        self.failed += self._outputs.failed - failed_before
        self.alerts += len(lines) - lines.count(None)
        first = None
        for (verdict, _), line in zip(verdicts, lines, strict=True):
            is_further = verdict.is_further
            if not is_further:
                first = verdict
            try:
                if self._orders is not None:
                    self._orders.consider(verdict, line, first if is_further else None)
                if line is not None and self._on_alert is not None:
                    self._on_alert(verdict.level, line)
            except Exception:  # as in `_run_stage`
                self.failed += 1
                log.exception("An alert could not be passed to its responses or listeners.")
