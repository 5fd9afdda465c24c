"""Runs callbacks once a given number of events has been written. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable


class WrittenEvents:
    """Counts the written events of one stream, and runs each registered callback when the count reaches its threshold."""

    def __init__(self) -> None:
        self._count = 0
        self._waiting: deque[tuple[int, Callable[[], None]]] = deque()

    def call_when_written(self, count: int, callback: Callable[[], None]) -> None:
        """Call `callback` when the first `count` events are written, or at once if they already are.

        `count` must not decrease between calls.
        """
        self._waiting.append((count, callback))
        self.advance_written_event_count(self._count)

    def advance_written_event_count(self, count: int) -> None:
        """Record that the first `count` events are written, and run the callbacks that are due."""
        self._count = max(self._count, count)
        while self._waiting and self._waiting[0][0] <= self._count:
            self._waiting.popleft()[1]()
