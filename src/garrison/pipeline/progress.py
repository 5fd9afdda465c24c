"""Waits for written events, and recognizes events that come twice. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

MAX_RECENT_IDS = 50_000
"""Ids in each of two generations, 8 MB in all. Half lets more repeats into the alert files of a busy node; twice takes
twice the memory."""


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


class RecentEventIds:
    """The ids of the last numbered events, as hashes of 64 bits whose key is secret."""

    def __init__(self) -> None:
        self._newer: set[int] = set()
        self._older: set[int] = set()
        self.fatal: set[bytes] = set()
        """Events that ended the process. They never count as new."""

    def is_new(self, identity: bytes) -> bool:
        """True for the first call with an id."""
        key = hash(identity)
        if key in self._newer or key in self._older or identity in self.fatal:
            return False
        if len(self._newer) >= MAX_RECENT_IDS:
            self._older, self._newer = self._newer, set()
        self._newer.add(key)
        return True
