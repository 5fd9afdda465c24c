"""The events on their way to the analyzer process. It has the methods of an `EventPipeline`, which it replaces.

    acceptors, syslog, the node itself ──▶ EventSender ══▶ analyzer ──▶ alerts.json and the other outputs

While the analyzer is away there is no room for events. Events are kept here until the analyzer has written their
results, and the next analyzer gets the unwritten ones again. An event that two analyzers did not finish is dropped,
because it may be the reason for their end.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence

from garrison.core.clock import Clock
from garrison.core.tally import AlertCounts
from garrison.ingest.ports import AgentEvent
from garrison.pipeline.event_batch import Event, count_events, decode_events, to_event
from garrison.pipeline.event_counts_store import HUB, WRITTEN, EventCounts
from garrison.pipeline.progress import WrittenEvents
from garrison.processes.event_link import EventSender
from garrison.processes.messages import AnalyzerFigures
from garrison.registry.model import Agent
from garrison.wire.event_line import internal_location

MAX_UNWRITTEN_BYTES = 64 << 20
"""Events that are kept for the next analyzer."""

NO_FIGURES = AnalyzerFigures(0, 0, 0, AlertCounts(), 0, 0, 0, 0, {}, True, True, True, "", "", ())


class AnalyzerEvents:
    """The stream to the current analyzer, and the events that it has not written yet."""

    def __init__(
        self, clock: Clock, counts: EventCounts, on_events: Callable[[Sequence[Event]], None]
    ) -> None:
        self._on_events = on_events
        self._clock = clock
        self._counts = counts
        self._agentless = 0
        self._sender: EventSender | None = None
        self._next_sender: EventSender | None = None
        self._earlier_events = self._earlier_alerts = 0
        """Counts of processes that have ended."""
        self._waiting: list[Event | bytes] = []
        """Events that came while the analyzer was away."""
        self._unwritten: deque[tuple[int, Event | bytes]] = deque()
        """Events that this analyzer has not written, each with the number of events up to its end."""
        self._unwritten_bytes = 0
        self._again: list[Event | bytes] = []
        """Events that the last analyzer had not written."""
        self._sent_again = 0
        """Number of events at the start of the stream that the last analyzer had too."""
        self._written_before = 0
        self._written = WrittenEvents()
        self.figures = NO_FIGURES
        self.is_open = asyncio.Event()

    # -- the life of an analyzer

    def make_sender(self) -> EventSender:
        """The stream for a new process. Events are sent from `begin` on."""
        self._next_sender = EventSender(self.is_open.clear)
        return self._next_sender

    def begin(self) -> bool:
        """Sends the unwritten events of the last analyzer, then new ones. False when the stream is closed already."""
        sender = self._next_sender
        if sender is None or not sender.is_open:
            return False
        self._sender, self._next_sender = sender, None
        self._written_before = self._counts.read(WRITTEN)
        again, self._again = self._again, []
        for item in again:
            self._send(item)
        self._sent_again = sender.offered
        waiting, self._waiting = self._waiting, []
        for item in waiting:
            self._send(item)
        self.is_open.set()
        return True

    def update(self, figures: AnalyzerFigures) -> None:
        """Takes the analyzer's figures, and drops the events that it has written."""
        self.figures = figures
        self.record_written(figures.written)

    def close(self) -> None:
        """Ends the stream after everything was sent."""
        self.is_open.clear()
        if self._sender is not None:
            self._sender.close()

    def ended(self) -> tuple[int, int]:
        """Keeps the unwritten events for the next analyzer. Returns their number and the number of lost events."""
        self.is_open.clear()
        taken = again = lost = 0
        if self._sender is not None:
            taken = self._sender.offered
            written = max(self.figures.written, self._counts.read(WRITTEN) - self._written_before)
            self.record_written(written)
            self._again = [item for end, item in self._unwritten if end > self._sent_again]
            self._unwritten.clear()
            self._unwritten_bytes = 0
            again = sum(map(_event_count, self._again))
            lost = max(0, taken - written - again)
        self._earlier_events += taken - again
        self._earlier_alerts += self.figures.alerts
        self._sender, self.figures = None, NO_FIGURES
        self._written.advance(self._earlier_events)  # with the dropped ones, so that nobody sends them again
        return again, lost

    def record_written(self, written: int) -> None:
        """The current analyzer has written this number of events."""
        self._written.advance(self._earlier_events + written)
        while self._unwritten and self._unwritten[0][0] <= written:
            self._unwritten_bytes -= _size_in_bytes(self._unwritten.popleft()[1])

    @property
    def waiting_batches(self) -> int:
        """Number of events and batches that wait for the next analyzer."""
        return len(self._waiting) + len(self._again)

    @property
    def unwritten(self) -> int:
        """Number of events that are not known to be written."""
        sent = self._sender.offered - self.figures.written if self._sender is not None else 0
        return max(0, sent) + self.waiting_batches

    # -- see `EventPipeline`

    @property
    def received(self) -> int:
        """Number of events since the start."""
        return self._earlier_events + (self._sender.offered if self._sender is not None else 0)

    @property
    def alerts(self) -> int:
        """Number of alerts since the start."""
        return self._earlier_alerts + self.figures.alerts

    @property
    def backlog(self) -> int:
        """Number of events that the analyzer has not analyzed yet."""
        return max(0, self._sender.offered - self.figures.received) if self._sender is not None else 0

    @property
    def failed(self) -> int:
        """See `EventPipeline`."""
        return self.figures.failed

    @property
    def timed_out(self) -> int:
        """See `EventPipeline`."""
        return self.figures.unfinished

    def offer(self, batch: Sequence[AgentEvent]) -> bool:
        """See `EventPipeline`."""
        events = [to_event(event) for event in batch]
        self._on_events(events)
        for event in events:
            self._send(event)
        return self.has_room()

    def offer_batch(self, batch: bytes) -> int:
        """See `EventPipeline`. The batch is passed on unchanged."""
        events = decode_events(batch)
        self._on_events(events)
        self._send(batch)
        return len(events)

    def offer_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """See `EventPipeline`."""
        at, location = self._clock.now().timestamp(), sender.encode()
        return self.offer_agentless([("2", location, line, at, b"") for line in lines])

    def offer_agentless(self, events: Sequence[Event]) -> bool:
        """See `EventPipeline`."""
        self._agentless += len(events)
        self._counts.note(HUB, self._agentless)
        self._on_events(events)
        for event in events:
            self._send(event)
        return self.has_room()

    def after_written(self, callback: Callable[[], None]) -> None:
        """See `EventPipeline`."""
        self._written.after(self.received + sum(map(_event_count, self._again + self._waiting)), callback)

    def emit_internal_event(self, agent: Agent, source: bytes, text: bytes, at: float) -> None:
        """See `EventPipeline`."""
        self.offer_agentless(
            [("1", internal_location(agent.id, agent.name, agent.ip, source), text, at, b"")]
        )

    def _send(self, item: Event | bytes) -> None:
        """Sends an event or a batch, and keeps it until it is written."""
        sender = self._sender
        if sender is None or not sender.is_open:
            self._waiting.append(item)
            return
        if isinstance(item, bytes):
            sender.pass_on(item, count_events(item))
        else:
            sender.add(item)
        self._unwritten.append((sender.offered, item))
        self._unwritten_bytes += _size_in_bytes(item)
        while self._unwritten_bytes > MAX_UNWRITTEN_BYTES:
            self._unwritten_bytes -= _size_in_bytes(self._unwritten.popleft()[1])

    def has_room(self) -> bool:
        """True while the analyzer takes more events."""
        return self._sender is not None and self._sender.is_open and self._sender.has_room

    async def wait_for_room(self) -> None:
        """Returns when the analyzer takes more events."""
        while not self.has_room():
            await self.is_open.wait()
            if self._sender is not None:
                await self._sender.wait_for_room()
            await asyncio.sleep(0)


def _event_count(item: Event | bytes) -> int:
    return count_events(item) if isinstance(item, bytes) else 1


def _size_in_bytes(item: Event | bytes) -> int:
    return len(item) if isinstance(item, bytes) else len(item[1]) + len(item[2])
