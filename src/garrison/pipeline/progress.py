"""Waits for written events. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable


class WrittenEvents:
    """The number of written events of one stream, and the callbacks that wait for a number."""

    def __init__(self) -> None:
        self._count = 0
        self._waiting: deque[tuple[int, Callable[[], None]]] = deque()

    def after(self, count: int, callback: Callable[[], None]) -> None:
        """Call back when the first `count` events are written, at once if they are. `count` never falls."""
        self._waiting.append((count, callback))
        self.advance(self._count)

    def advance(self, count: int) -> None:
        """Note that the first `count` events are written."""
        self._count = max(self._count, count)
        while self._waiting and self._waiting[0][0] <= self._count:
            self._waiting.popleft()[1]()
