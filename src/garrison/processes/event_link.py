"""The event stream between two processes of a node. Batches go in one direction.

    EventSender      collects events, closes a batch by number, size or time, and tells when the stream is full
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

HIGH_BYTES, LOW_BYTES = 256 << 10, 64 << 10
"""Unsent data at which the stream is full, and has room again."""

BATCH_WITHIN_S = 0.004
"""An event waits this long for others."""

log = logging.getLogger(__name__)


class EventSender(asyncio.Protocol):
    """Sends events in batches to another process of this node."""

    def __init__(self, lost: Callable[[], None] = lambda: None) -> None:
        self._lost = lost
        self._transport: asyncio.Transport | None = None
        self._batch: list[Event] = []
        self._bytes = 0
        self._timer: asyncio.TimerHandle | None = None
        self._has_room = asyncio.Event()
        self._has_room.set()
        self.closed = asyncio.Event()
        self.offered = 0
        """Number of events since the start."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=HIGH_BYTES, low=LOW_BYTES)

    def add(self, event: Event) -> None:
        """Adds an event to the batch."""
        self._batch.append(event)
        self._bytes += len(event[1]) + len(event[2])
        self.offered += 1
        if len(self._batch) >= MAX_EVENTS or self._bytes >= MAX_EVENT_BYTES:
            self.flush()
        elif self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(BATCH_WITHIN_S, self.flush)

    def pass_on(self, batch: bytes, count: int) -> None:
        """Sends a batch of another stream unchanged, after the collected events."""
        self.flush()
        self.offered += count
        self._write(batch)

    def flush(self) -> None:
        """Sends the collected events."""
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
        """False once the stream has ended."""
        return self._transport is not None and not self._transport.is_closing()

    @property
    def has_room(self) -> bool:
        """False while the stream is full: wait for `wait_for_room` before you add more."""
        return self._has_room.is_set()

    async def wait_for_room(self) -> None:
        """Returns when the stream has room or has ended."""
        await self._has_room.wait()

    def pause_writing(self) -> None:
        self._has_room.clear()

    def resume_writing(self) -> None:
        self._has_room.set()

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._has_room.set()
        self.closed.set()
        self._lost()

    def close(self) -> None:
        """Sends the remaining events, then ends the stream. `closed` is set when everything was sent."""
        self.flush()
        if self._transport is not None:
            self._transport.close()


class EventReceiver(asyncio.Protocol):
    """The receiving end."""

    def __init__(
        self,
        take: Callable[[bytes], bool],
        room: Callable[[], Awaitable[None]],
        lost: Callable[[], None] = lambda: None,
    ) -> None:
        """`take` gets one batch at a time. When it returns False, it gets the next one after `wait_for_room` has
        returned."""
        self._take = take
        self._room = room
        self._lost = lost
        self._reader = ProcessFrameReader()
        self._batches: deque[bytes] = deque()
        self._is_busy = False
        self._is_over = False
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
        """Passes on one batch. Other work of the event loop runs before the next one."""
        self._is_busy = False
        if self._batches:
            try:
                has_room = self._take(self._batches.popleft())
            except PeerError as error:
                self._abort_stream(error)
                return
            if not has_room:
                self._is_busy = True
                self._pause()
                self._task_set.start(self._deliver_when_ready(), name="room")
                return
        if self._batches:
            self._is_busy = True
            self._pause()
            asyncio.get_running_loop().call_soon(self._deliver_next_batch)
        elif self._is_over:
            self.closed.set()
        elif self._transport is not None:
            self._transport.resume_reading()

    async def _deliver_when_ready(self) -> None:
        await self._room()
        self._deliver_next_batch()

    def _pause(self) -> None:
        if self._transport is not None:
            self._transport.pause_reading()

    def _abort_stream(self, error: PeerError) -> None:
        log.error("A stream of events between processes of this node is cut: %s.", error.reason)
        self._batches.clear()
        if self._transport is not None:
            self._transport.abort()

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._is_over = True
        if not self._is_busy:
            self.closed.set()
        self._lost()

    async def end(self) -> None:
        """Ends the stream at once."""
        if self._transport is not None:
            self._transport.abort()
        await self._task_set.end()
