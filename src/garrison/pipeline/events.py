"""Analyzes events in order, and writes alerts and archives.

The channel offers batches and never waits. When the outputs cannot take more, for example because the disk is full, the
channel stops reading until there is room.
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
from garrison.pipeline.event_batch import Event, decode_events, event_of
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


class _Growth:
    """The growth of a count, for one log line a minute."""

    def __init__(self) -> None:
        self._logged, self._due = 0, 0.0

    def due(self, count: int, now: Callable[[], float]) -> int:
        """The growth since the last line; 0 while no line is due."""
        if count == self._logged:
            return 0
        at = now()
        if self._due - LOG_EVERY_S <= at < self._due:
            return 0
        grown, self._logged, self._due = count - self._logged, count, at + LOG_EVERY_S
        return max(grown, 0)


class EventPipeline:
    """The analysis and outputs of one process."""

    def __init__(
        self,
        analyzer: Analyzer,
        outputs: AlertSink,
        now: Callable[[], float],
        orders: RuleOrders | None = None,
    ) -> None:
        self._analyzer = analyzer
        self._orders = orders
        self._now = now
        self._outputs = outputs
        self.received = 0
        self.alerts = 0
        self.failed = 0
        self.heard_by: Callable[[int, bytes], None] | None = None
        """Gets the level and the line of each alert while a client watches alerts live."""
        self._own = 0
        self.recent = RecentEventIds()
        self._written = WrittenEvents()
        outputs.written = self._note_written
        self.count_written: Callable[[int], None] = lambda events: None
        """Gets the number of events whose records are all in files."""
        self.count_own: Callable[[int], None] = lambda events: None
        """Gets the number of events from syslog senders and from this node itself."""
        self.observe: Callable[[Sequence[Event]], None] = lambda events: None
        """Sees all events before their analysis."""
        self._slow, self._refused = _Growth(), _Growth()
        self.ask: Callable[[DumpRequest], None] = lambda request: None
        """Asks an agent for the results of its configuration assessment."""

    def swap(self, analyzer: Analyzer) -> None:
        """Replaces the analyzer from the next event on."""
        self._analyzer = analyzer

    def offer(self, batch: Sequence[AgentEvent]) -> bool:
        """Analyzes the batch. False when the channel should stop reading until `room` returns."""
        self._analyze(map(event_of, batch))
        return self._after_batch()

    def offer_batch(self, batch: bytes) -> int:
        """Analyzes a batch of another process. Returns its number of events; `PeerError` for other data."""
        events = decode_events(batch)
        self._analyze(events)
        self._after_batch()
        return len(events)

    def has_room(self) -> bool:
        """True while the outputs take more."""
        return self._outputs.has_room()

    def offer_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """As `offer`, for lines of a syslog sender. `sender` is their location."""
        at = self._now()
        location = sender.encode()
        return self.offer_own([("2", location, line, at, b"") for line in lines])

    def offer_own(self, events: Sequence[Event]) -> bool:
        """As `offer`, for events of the API or of a journal."""
        self._count_own(len(events))
        self._analyze(events)
        return self._after_batch()

    def after_written(self, callback: Callable[[], None]) -> None:
        """Calls back when all events so far are analyzed, and their records are in files."""
        self._written.after(self.received, callback)

    def save_recent(self, path: Path) -> None:
        """Saves the recent ids if all events are written. Call this after the outputs have ended."""
        self.after_written(lambda: self.recent.save(path))

    def _note_written(self, events: int) -> None:
        self.count_written(events)
        self._written.advance(events)

    @property
    def unjudged(self) -> int:
        """Number of events that wait for analysis. It is 0, because they are analyzed at once."""
        return 0

    @property
    def unfinished(self) -> int:
        """Number of events that took too long. Some of their patterns counted as not matching."""
        return self._analyzer.state.unfinished

    def _after_batch(self) -> bool:
        """True while the outputs take more. Logs events that took too long or could not be decoded."""
        state = self._analyzer.state
        if count := self._slow.due(state.unfinished, self._now):
            log.warning(
                "%d events took too long: part of their patterns counted as not matching. "
                "garrison logtest --explain shows which pattern is slow for a log.",
                count,
            )
        if count := self._refused.due(state.modules.refused, self._now):
            log.warning(
                "%d events could not be decoded and have no fields or no alert. The last one is from %s",
                count,
                state.modules.refusal,
            )
        for request in state.modules.results.take_requests():
            self.ask(request)
        return self._outputs.has_room()

    async def room(self) -> None:
        """Returns when the outputs take more."""
        await self._outputs.room()

    def tell(self, agent: Agent, source: bytes, text: bytes, at: float) -> None:
        """Analyzes an event of this node about an agent, such as its disconnection."""
        location = internal_location(agent.id, agent.name, agent.ip, source)
        self._count_own(1)
        self._analyze([Arrival("1", location, text, at)])

    def _analyze(self, offered: Iterable[Event]) -> None:
        """Decodes all events, then applies the rules to all, then writes all.

        Each step then finds its data in the processor's caches, which saves a third of the time.
        """
        arrivals = list(map(_arrival_of, offered))
        self.received += len(arrivals)
        arrivals = [each for each in arrivals if not each.id or self.recent.is_new(each.id)]
        self.observe(arrivals)
        analyzer = self._analyzer
        decoded = self._each(analyzer.decode, arrivals, decoding_order(arrivals))
        verdicts = self._each(analyzer.apply_rules, decoded, range(len(decoded)))
        events = [(arrival, verdict) for arrival, verdict in zip(arrivals, verdicts, strict=True) if verdict]
        self._write(events)
        self._outputs.spool(events)
        self._outputs.note_analyzed(self.received)

    def _count_own(self, events: int) -> None:
        self._own += events
        self.count_own(self._own)

    def _each(
        self, step: Callable[[_In], _Out | None], events: Sequence[_In | None], order: Iterable[int]
    ) -> list[_Out | None]:
        """The results of `step`, in the order of the events; None where there is none. The work is done in `order`.

        A bug of ours that one event triggers is logged, so that the other events are analyzed.
        """
        done: list[_Out | None] = [None] * len(events)
        for place in order:
            try:
                if (event := events[place]) is not None:
                    done[place] = step(event)
            except Exception:
                self.failed += 1
                log.exception("An event could not be analyzed.")
        return done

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
                if self._orders is not None and verdict.is_recorded:
                    self._orders.consider(verdict, line, first if is_further else None)
                if line is not None and self.heard_by is not None:
                    self.heard_by(verdict.level, line)
            except Exception:  # as in `_each`
                self.failed += 1
                log.exception("An alert could not be passed to its responses or listeners.")
