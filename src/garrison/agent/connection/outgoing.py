"""Events that were written to a connection and are not acknowledged yet. Pure.

    buffer ──take──▶ written to the kernel ──▶ acknowledged by the peer's TCP ──▶ `sent()` of its source
                          └── connection lost: unacknowledged events return to the buffer in their order

Without this, the events in the kernel's send buffer would be lost when a manager's host dies.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Protocol


class EventSource(Protocol):
    """The source of an event, which learns how far its events were sent."""

    def sent(self, end: int) -> None:
        """Everything before `end`, such as a file offset, was sent and must not be sent again."""
        ...


@dataclass(frozen=True, slots=True)
class QueuedEvent:
    """One event in its wire form; `end` is a position that only `source` understands."""

    message: bytes
    source: EventSource | None = None
    end: int = 0
    number: bytes = b""
    """Given by the spool; see `wire.receipts`."""
    is_urgent: bool = False
    """No log holds the event, so an ending agent still sends it."""

    def mark_sent(self) -> None:
        """Report to the source that the event was sent."""
        if self.source is not None:
            self.source.sent(self.end)


class InFlight:
    """Messages that were written to one connection and may still be in the kernel of this host."""

    def __init__(self) -> None:
        self._written = 0
        self._items: deque[tuple[int, QueuedEvent | None]] = deque()

    def __len__(self) -> int:
        return len(self._items)

    def wrote(self, size_bytes: int, item: QueuedEvent | None) -> None:
        """`size_bytes` more were written; `item` is the event in them, None for other messages."""
        self._written += size_bytes
        self._items.append((self._written, item))

    def settle(self, unacknowledged_bytes: int) -> None:
        """The peer acknowledged all but the last `unacknowledged_bytes`: mark their events as sent."""
        taken = self._written - unacknowledged_bytes
        while self._items and self._items[0][0] <= taken:
            _, item = self._items.popleft()
            if item is not None:
                item.mark_sent()

    def take_unacknowledged(self) -> list[QueuedEvent]:
        """Remove and return the unacknowledged events, oldest first."""
        items = [item for _, item in self._items if item is not None]
        self._items.clear()
        return items
