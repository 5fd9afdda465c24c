"""Events that were written to a connection and are not acknowledged yet. Pure.

    buffer ──pop───▶ written to the kernel ──▶ acknowledged by the peer's TCP ──▶ `commit_position()` of its source
                          └── connection lost: unacknowledged events return to the buffer in their order

Without this, the events in the kernel's send buffer would be lost when a manager's host dies.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Protocol


class EventSource(Protocol):
    """A log source that is notified up to which position its events were delivered."""

    def commit_position(self, end: int) -> None:
        """Record that everything before `end`, such as a file offset, was delivered and must not be sent again."""
        ...


@dataclass(frozen=True, slots=True)
class QueuedEvent:
    """An encoded event that waits to be sent to the manager.

    `end` is the position in `source` just after the event, such as a file offset.
    """

    message: bytes
    source: EventSource | None = None
    end: int = 0
    number: bytes = b""
    """The event number that the spool assigns, and that the manager's receipts refer to (`wire.receipts`)."""
    is_urgent: bool = False
    """True if the event cannot be read again from a log, so the agent still sends it during shutdown."""
    read_at: float | None = None
    """The monotonic time at which the spool took the event; None for a stored event of an older release."""

    def mark_sent(self) -> None:
        """Report to the source that the event was sent."""
        if self.source is not None:
            self.source.commit_position(self.end)


class InFlight:
    """Tracks the messages that were written to a connection's socket and that the manager has not acknowledged yet."""

    def __init__(self) -> None:
        self._written = 0
        self._items: deque[tuple[int, QueuedEvent | None]] = deque()

    def __len__(self) -> int:
        return len(self._items)

    def record_write(self, size_bytes: int, event: QueuedEvent | None) -> None:
        """Record that a message of `size_bytes` was written to the socket.

        `event` is the event that it carries, or None for other messages.
        """
        self._written += size_bytes
        self._items.append((self._written, event))

    def mark_acknowledged_events(self, unacknowledged_bytes: int) -> None:
        """Mark as sent the events that the peer has acknowledged: all except those in the last `unacknowledged_bytes`."""
        taken = self._written - unacknowledged_bytes
        while self._items and self._items[0][0] <= taken:
            _, item = self._items.popleft()
            if item is not None:
                item.mark_sent()

    def pop_unacknowledged(self) -> list[QueuedEvent]:
        """Remove and return the unacknowledged events, oldest first."""
        items = [item for _, item in self._items if item is not None]
        self._items.clear()
        return items
