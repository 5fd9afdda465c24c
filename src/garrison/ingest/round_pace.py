"""Chooses the pause between two rounds of reads.

Each round has a fixed cost, so fewer rounds leave more time for events. A node with time to spare takes the shortest
pause, for prompt alerts. Source: docs/decisions/024-work-in-batches.md.
"""

from __future__ import annotations

import time
from collections.abc import Callable

LOW_LOAD, HIGH_LOAD, HIGH_LOAD_PAUSE_S = 0.4, 0.55, 0.025
"""Between these shares of a core in the event loop, the pause grows from the shortest one to this."""

PERIOD_S, WEIGHT = 0.25, 0.3
"""The time over which the load is measured, and the weight of the newest period."""


class RoundPace:
    """`pause_s` is the pause for the present load. `read_cpu_s` returns the CPU time of the event loop."""

    def __init__(self, min_pause_s: float, read_cpu_s: Callable[[], float] = time.thread_time) -> None:
        self._min_pause_s = min_pause_s
        self._read_cpu_s = read_cpu_s
        self.reset()

    def reset(self) -> None:
        """Return to the shortest pause, because a round has found no data."""
        self.pause_s, self._load = self._min_pause_s, 0.0
        self._period_start: tuple[float, float] | None = None

    def update(self, now: float) -> None:
        """Follow the load. Call this after each round with the monotonic time."""
        start = self._period_start
        if start is not None and now - start[0] < PERIOD_S:
            return
        cpu_s = self._read_cpu_s()
        self._period_start = now, cpu_s
        if start is not None:
            self._load += WEIGHT * ((cpu_s - start[1]) / (now - start[0]) - self._load)
            excess = min(1.0, max(0.0, self._load - LOW_LOAD) / (HIGH_LOAD - LOW_LOAD))
            self.pause_s = self._min_pause_s + excess * max(0.0, HIGH_LOAD_PAUSE_S - self._min_pause_s)
