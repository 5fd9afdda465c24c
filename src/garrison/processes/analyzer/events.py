"""Sends events to the analyzer process, and resends them after a crash.

`AnalyzerEvents` offers the same methods as `EventPipeline`, and replaces it when the analysis runs in a child process.

    acceptors, syslog, the node itself ──▶ EventSender ══▶ analyzer ──▶ alerts.json and the other outputs

While the analyzer is down there is no room for events. Events are retained here until the analyzer has written their
results, and the next analyzer gets the unwritten ones again. An event that two analyzers did not finish is dropped,
because it may have crashed them.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence

from garrison.core.clock import Clock
from garrison.core.tally import AlertCounts
from garrison.ingest.ports import AgentEvent
from garrison.pipeline.event_batch import Event, count_events, decode_events, to_event_tuple
from garrison.pipeline.event_counts_store import AGENTLESS, WRITTEN, EventCounts
from garrison.pipeline.progress import WrittenEvents
from garrison.processes.event_link import EventSender
from garrison.processes.messages import AnalyzerFigures
from garrison.registry.model import Agent
from garrison.wire.event_line import format_agent_location

MAX_UNWRITTEN_BYTES = 64 << 20
"""Maximum size of the sent events that are retained for resending if the analyzer process dies."""

EMPTY_METRICS = AnalyzerFigures(0, 0, 0, AlertCounts(), 0, 0, 0, 0, {}, True, True, True, "", "", ())


class AnalyzerEvents:
    """Sends events to the analyzer process, and retains them until the analyzer confirms that their results are
    written.
    """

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
        """Event and alert counts of earlier analyzer processes."""
        self._waiting: list[Event | bytes] = []
        """Events that arrived while the analyzer was down."""
        self._unwritten: deque[tuple[int, Event | bytes]] = deque()
        """The sent events and batches whose results are not written yet.

        Each is paired with the number of events sent up to and including it.
        """
        self._unwritten_bytes = 0
        self._to_resend: list[Event | bytes] = []
        """Events that the previous analyzer did not finish, and that the next one gets again."""
        self._resent_count = 0
        """Number of events at the start of the current stream that were resent after the previous analyzer died."""
        self._written_before = 0
        self._written = WrittenEvents()
        self.metrics = EMPTY_METRICS
        self.is_open = asyncio.Event()

    # -- the life of an analyzer

    def make_sender(self) -> EventSender:
        """Create the event sender for a new analyzer process. No events are sent until `start_sending` is called."""
        self._next_sender = EventSender(self.is_open.clear)
        return self._next_sender

    def start_sending(self) -> bool:
        """Resend the events that the previous analyzer did not finish, then send new events.

        Return False if the stream is already closed.
        """
        sender = self._next_sender
        if sender is None or not sender.is_open:
            return False
        self._sender, self._next_sender = sender, None
        self._written_before = self._counts.read(WRITTEN)
        again, self._to_resend = self._to_resend, []
        for item in again:
            self._send_and_retain(item)
        self._resent_count = sender.offered
        waiting, self._waiting = self._waiting, []
        for item in waiting:
            self._send_and_retain(item)
        self.is_open.set()
        return True

    def update_metrics(self, metrics: AnalyzerFigures) -> None:
        """Store the analyzer's latest metrics, and release the retained events whose results it has written."""
        self.metrics = metrics
        self.release_written_events(metrics.written)

    def close(self) -> None:
        """Close the event stream to the analyzer after all buffered events are sent."""
        self.is_open.clear()
        if self._sender is not None:
            self._sender.close()

    def requeue_unfinished_events(self) -> tuple[int, int]:
        """Queue the unfinished events of a dead analyzer for its successor.

        Return the numbers of queued and of lost events.
        """
        self.is_open.clear()
        sent = resent = lost = 0
        if self._sender is not None:
            sent = self._sender.offered
            written = max(self.metrics.written, self._counts.read(WRITTEN) - self._written_before)
            self.release_written_events(written)
            self._to_resend = [item for end, item in self._unwritten if end > self._resent_count]
            self._unwritten.clear()
            self._unwritten_bytes = 0
            resent = sum(map(_count_events_in, self._to_resend))
            lost = max(0, sent - written - resent)
        self._earlier_events += sent - resent
        self._earlier_alerts += self.metrics.alerts
        self._sender, self.metrics = None, EMPTY_METRICS
        self._written.advance_written_event_count(
            self._earlier_events
        )  # with the dropped ones, so that nobody sends them again
        return resent, lost

    def release_written_events(self, written: int) -> None:
        """Record that the current analyzer has written the results of its first `written` events, and release those
        events.
        """
        self._written.advance_written_event_count(self._earlier_events + written)
        while self._unwritten and self._unwritten[0][0] <= written:
            self._unwritten_bytes -= _size_in_bytes(self._unwritten.popleft()[1])

    @property
    def waiting_batches(self) -> int:
        """Number of events and batches that wait for the next analyzer."""
        return len(self._waiting) + len(self._to_resend)

    @property
    def unwritten_count(self) -> int:
        """Number of events whose results the analyzer has not confirmed as written."""
        sent = self._sender.offered - self.metrics.written if self._sender is not None else 0
        return max(0, sent) + self.waiting_batches

    # -- see `EventPipeline`

    @property
    def received(self) -> int:
        """Number of events sent to analyzer processes since the node started."""
        return self._earlier_events + (self._sender.offered if self._sender is not None else 0)

    @property
    def alerts(self) -> int:
        """Total number of alerts that all analyzer processes have produced since the node started."""
        return self._earlier_alerts + self.metrics.alerts

    @property
    def backlog(self) -> int:
        """Number of events that the analyzer has not analyzed yet."""
        return max(0, self._sender.offered - self.metrics.received) if self._sender is not None else 0

    @property
    def failed(self) -> int:
        """Number of events whose analysis failed in the current analyzer process."""
        return self.metrics.failed

    @property
    def timed_out(self) -> int:
        """Number of events whose analysis took too long in the current analyzer process."""
        return self.metrics.unfinished

    def submit_events(self, batch: Sequence[AgentEvent]) -> bool:
        """Send a batch of agent events to the analyzer.

        Return False if the caller should wait for room before it sends more.
        """
        events = [to_event_tuple(event) for event in batch]
        self._on_events(events)
        for event in events:
            self._send_and_retain(event)
        return self.has_room()

    def submit_encoded_batch(self, batch: bytes) -> int:
        """Forward an encoded batch of events to the analyzer unchanged, and return its number of events."""
        events = decode_events(batch)
        self._on_events(events)
        self._send_and_retain(batch)
        return len(events)

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes], at: float = 0.0) -> bool:
        """Send lines from a syslog sender to the analyzer.

        Return False if the caller should wait for room before it sends more.
        """
        timestamp, location = at or self._clock.now().timestamp(), sender.encode()
        return self.submit_agentless_events([("2", location, line, timestamp, b"", 0.0) for line in lines])

    def submit_agentless_events(self, events: Sequence[Event]) -> bool:
        """Send events that came from no agent connection to the analyzer.

        Return False if the caller should wait for room.
        """
        self._agentless += len(events)
        self._counts.set_count(AGENTLESS, self._agentless)
        self._on_events(events)
        for event in events:
            self._send_and_retain(event)
        return self.has_room()

    def call_when_written(self, callback: Callable[[], None]) -> None:
        """Call `callback` once all events received so far are analyzed and their records are in files."""
        self._written.call_when_written(
            self.received + sum(map(_count_events_in, self._to_resend + self._waiting)), callback
        )

    def emit_internal_event(self, agent: Agent, source: bytes, text: bytes, timestamp: float) -> None:
        """Send the analyzer an event that this node generated about an agent, such as its disconnection."""
        self.submit_agentless_events(
            [("1", format_agent_location(agent.id, agent.name, agent.ip, source), text, timestamp, b"", 0.0)]
        )

    def _send_and_retain(self, event_or_batch: Event | bytes) -> None:
        """Send an event or a batch to the analyzer and retain it until its results are written.

        While the analyzer is down, the event or batch is queued instead.
        """
        sender = self._sender
        if sender is None or not sender.is_open:
            self._waiting.append(event_or_batch)
            return
        if isinstance(event_or_batch, bytes):
            sender.forward_batch(event_or_batch, count_events(event_or_batch))
        else:
            sender.add(event_or_batch)
        self._unwritten.append((sender.offered, event_or_batch))
        self._unwritten_bytes += _size_in_bytes(event_or_batch)
        while self._unwritten_bytes > MAX_UNWRITTEN_BYTES:
            self._unwritten_bytes -= _size_in_bytes(self._unwritten.popleft()[1])

    def has_room(self) -> bool:
        """Return True if the analyzer is running and can accept more events."""
        return self._sender is not None and self._sender.is_open and self._sender.has_room

    async def wait_for_room(self) -> None:
        """Wait until the analyzer can accept more events."""
        while not self.has_room():
            await self.is_open.wait()
            if self._sender is not None:
                await self._sender.wait_for_room()
            await asyncio.sleep(0)


def _count_events_in(event_or_batch: Event | bytes) -> int:
    return count_events(event_or_batch) if isinstance(event_or_batch, bytes) else 1


def _size_in_bytes(event_or_batch: Event | bytes) -> int:
    return (
        len(event_or_batch)
        if isinstance(event_or_batch, bytes)
        else len(event_or_batch[1]) + len(event_or_batch[2])
    )
