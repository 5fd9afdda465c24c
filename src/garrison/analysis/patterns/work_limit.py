"""Limit on the work for one event, so that no log and no pattern can stall an analyzer.

    WORK_LIMIT.begin()              an event begins
    WORK_LIMIT.is_spent()           its time is over: stop the search, the answer is "no match"
    WORK_LIMIT.cut()                count a search that was stopped
    WORK_LIMIT.end()                the number of stopped searches; outside of events time is not limited

An event gets MAX_S of wall time, and after that MAX_S of processor time. The second part keeps a suspended or busy
machine from stopping searches. Usual logs need tens of microseconds, so the limit does not change their verdicts.
A process analyzes one event at a time. Source: docs/protocol/decoding.md 3.6 (a limit that is reached is no match).
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from typing import Final

MAX_S = 0.2
"""Time of one event."""
LONG_BYTES: Final = 1_024
"""Longer texts go to RE2."""
OPEN_BYTES: Final = 128
"""The same bound for expressions with adjacent runs that share bytes: each run raises the power of the search time."""


class WorkLimit:
    """The time of one event, and the number of searches that it stopped."""

    __slots__ = ("_clock", "_cpu", "_cpu_end", "_end", "cuts", "max_s")

    def __init__(
        self,
        max_s: float = MAX_S,
        *,
        clock: Callable[[], float] = time.perf_counter,
        cpu: Callable[[], float] = time.thread_time,
    ) -> None:
        self.max_s = max_s
        self.cuts = 0
        self._clock = clock
        self._cpu = cpu
        self._end = math.inf
        self._cpu_end: float | None = None

    def begin(self) -> None:
        """Start the time of a new event."""
        self.cuts = 0
        self._cpu_end = None
        self._end = self._clock() + self.max_s

    def end(self) -> int:
        """Return the number of stopped searches since `begin`."""
        self._end = math.inf
        return self.cuts

    def is_spent(self) -> bool:
        """Return True if the event has used its time."""
        if self._clock() < self._end:
            return False
        if self._cpu_end is None:
            self._cpu_end = self._cpu() + self.max_s
            return False
        return self._cpu() >= self._cpu_end

    def cut(self) -> None:
        """Count a search that was stopped early."""
        self.cuts += 1


WORK_LIMIT: Final = WorkLimit()
"""The limit for the event that this process analyzes now."""
