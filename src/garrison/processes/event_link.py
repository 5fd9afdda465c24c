"""The event stream between two processes of a node. Batches go in one direction.

    EventSender      collects events, closes a batch by number, size or time, and reports when the stream is full
    EventReceiver    passes on one batch after the other, and stops reading while there is no room

The buffers are bounded: 256 KiB and one batch at the sender, and one read at the receiver.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from typing import cast

from garrison.core.errors import PeerError
from garrison.core.frames import ProcessFrameReader, encode_frame
from garrison.core.tasks import TaskSet
from garrison.pipeline.event_batch import MAX_EVENT_BYTES, MAX_EVENTS, Event, encode_events

HIGH_WATER_BYTES, LOW_WATER_BYTES = 256 << 10, 64 << 10
"""Sizes of unsent data at which the stream counts as full, and as having room again."""

BATCH_LINGER_S = 0.004
"""Seconds that an event waits for further events before its batch is sent."""

log = logging.getLogger(__name__)


class EventSender(asyncio.Protocol):
    """Sends events in batches to another process of this node."""

    def __init__(self, on_lost: Callable[[], None] = lambda: None) -> None:
        self._on_lost = on_lost
        self._transport: asyncio.Transport | None = None
        self._batch: list[Event] = []
        self._bytes = 0
        self._timer: asyncio.TimerHandle | None = None
        self._has_room = asyncio.Event()
        self._has_room.set()
        self.closed = asyncio.Event()
        self.offered = 0
        """Total number of events that were given to this sender."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=HIGH_WATER_BYTES, low=LOW_WATER_BYTES)

    def add(self, event: Event) -> None:
        """Add an event to the current batch. The batch is sent when it is full, or after BATCH_LINGER_S."""
        self._batch.append(event)
        self._bytes += len(event[1]) + len(event[2])
        self.offered += 1
        if len(self._batch) >= MAX_EVENTS or self._bytes >= MAX_EVENT_BYTES:
            self.flush()
        elif self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(BATCH_LINGER_S, self.flush)

    def forward_batch(self, batch: bytes, count: int) -> None:
        """Send an already encoded batch of `count` events unchanged, after flushing the collected events."""
        self.flush()
        self.offered += count
        self._write(batch)

    def flush(self) -> None:
        """Send the current batch of events now."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._batch:
            batch, self._batch, self._bytes = self._batch, [], 0
            self._write(encode_events(batch))

    def _write(self, batch: bytes) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(encode_frame(batch))

    @property
    def is_open(self) -> bool:
        """True while the event stream to the other process is connected and not closing."""
        return self._transport is not None and not self._transport.is_closing()

    @property
    def has_room(self) -> bool:
        """True if the send buffer can take more events. If it is False, await `wait_for_room` before adding more."""
        return self._has_room.is_set()

    async def wait_for_room(self) -> None:
        """Wait until the send buffer has room or the stream has ended."""
        await self._has_room.wait()

    def pause_writing(self) -> None:
        self._has_room.clear()

    def resume_writing(self) -> None:
        self._has_room.set()

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._has_room.set()
        self.closed.set()
        self._on_lost()

    def close(self) -> None:
        """Send the remaining events, then close the event stream. `closed` is set once everything has been sent."""
        self.flush()
        if self._transport is not None:
            self._transport.close()


class EventReceiver(asyncio.Protocol):
    """Receives batches of events from another process of this node, and stops reading while the consumer has no room."""

    def __init__(
        self,
        on_batch: Callable[[bytes], bool],
        wait_for_room: Callable[[], Awaitable[None]],
        on_lost: Callable[[], None] = lambda: None,
    ) -> None:
        """Create a receiver that calls `on_batch` with one batch at a time.

        If `on_batch` returns False, `wait_for_room` is awaited before the next batch.
        """
        self._on_batch = on_batch
        self._wait_for_room = wait_for_room
        self._on_lost = on_lost
        self._reader = ProcessFrameReader()
        self._batches: deque[bytes] = deque()
        self._is_busy = False
        self._is_disconnected = False
        self._transport: asyncio.Transport | None = None
        self._task_set = TaskSet("inlet")
        self.closed = asyncio.Event()
        """Set when the stream has ended and every batch was passed on."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        try:
            self._batches.extend(self._reader.feed(data))
        except PeerError as error:
            self._abort_stream(error)
            return
        if not self._is_busy:
            self._deliver_next_batch()

    def _deliver_next_batch(self) -> None:
        """Deliver one batch of events to the consumer, and let the event loop run other work before the next batch."""
        self._is_busy = False
        if self._batches:
            try:
                has_room = self._on_batch(self._batches.popleft())
            except PeerError as error:
                self._abort_stream(error)
                return
            if not has_room:
                self._is_busy = True
                self._pause_reading()
                self._task_set.start(self._deliver_when_consumer_has_room(), name="room")
                return
        if self._batches:
            self._is_busy = True
            self._pause_reading()
            asyncio.get_running_loop().call_soon(self._deliver_next_batch)
        elif self._is_disconnected:
            self.closed.set()
        elif self._transport is not None:
            self._transport.resume_reading()

    async def _deliver_when_consumer_has_room(self) -> None:
        await self._wait_for_room()
        self._deliver_next_batch()

    def _pause_reading(self) -> None:
        if self._transport is not None:
            self._transport.pause_reading()

    def _abort_stream(self, error: PeerError) -> None:
        log.error("A stream of events between processes of this node is cut: %s.", error.reason)
        self._batches.clear()
        if self._transport is not None:
            self._transport.abort()

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._is_disconnected = True
        if not self._is_busy:
            self.closed.set()
        self._on_lost()

    async def abort(self) -> None:
        """Close the event stream at once, without reading its remaining data."""
        if self._transport is not None:
            self._transport.abort()
        await self._task_set.cancel_all()
