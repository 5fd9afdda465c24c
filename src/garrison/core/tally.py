"""Counts alerts since the start, by level and by the delay from the event to the written alert. Pure.

    tally = AlertTally()
    tally.accept(level=5, at=event.at)          # an alert is accepted
    tally.written(taken, at=now)                # the alerts of `tally.take()` are written

The counts of several processes can be added.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass

MAX_LEVEL = 16
BOUNDS_S = (0.01, 0.02, 0.03, 0.04, 0.05, 0.075, 0.1, 0.15, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)
"""Upper bounds of the delays; longer ones are counted in the last place of `AlertCounts.waits`. Fewer bounds
make percentiles coarser; more add series to the metrics."""


@dataclass(frozen=True, slots=True)
class AlertCounts:
    """`levels`: alerts by level, 0 to MAX_LEVEL. `waits`: written alerts by delay. `waited_s`: the sum of all delays."""

    levels: tuple[int, ...] = (0,) * (MAX_LEVEL + 1)
    waits: tuple[int, ...] = (0,) * (len(BOUNDS_S) + 1)
    waited_s: float = 0.0

    def __add__(self, other: AlertCounts) -> AlertCounts:
        return AlertCounts(
            tuple(map(sum, zip(self.levels, other.levels, strict=True))),
            tuple(map(sum, zip(self.waits, other.waits, strict=True))),
            self.waited_s + other.waited_s,
        )


class AlertTally:
    """Counts the alerts of one process."""

    def __init__(self) -> None:
        self._levels = [0] * (MAX_LEVEL + 1)
        self._waits = [0] * (len(BOUNDS_S) + 1)
        self._waited_s = 0.0
        self._unwritten: list[float] = []

    def accept(self, level: int, at: float) -> None:
        """Count an alert; its event arrived at `at`, in seconds since 1970."""
        self._levels[min(level, MAX_LEVEL)] += 1
        self._unwritten.append(at)

    def take(self) -> list[float]:
        """Return the alerts that will now be written."""
        taken, self._unwritten = self._unwritten, []
        return taken

    def put_back(self, taken: list[float]) -> None:
        """Return alerts that could not be written."""
        self._unwritten = taken + self._unwritten

    def written(self, taken: Sequence[float], at: float) -> None:
        """Count the alerts that were written at `at`."""
        for came in taken:
            wait_s = max(0.0, at - came)
            self._waits[bisect_left(BOUNDS_S, wait_s)] += 1
            self._waited_s += wait_s

    def counts(self) -> AlertCounts:
        """Return the counts so far."""
        return AlertCounts(tuple(self._levels), tuple(self._waits), self._waited_s)


def median_s(waits: Sequence[int]) -> float | None:
    """Return the median delay, interpolated between two bounds; None without alerts.

    Delays above the last bound count as that bound.
    """
    half, seen, low_s = sum(waits) / 2, 0, 0.0
    if not half:
        return None
    for count, high_s in zip(waits, BOUNDS_S, strict=False):
        if count and seen + count >= half:
            return low_s + (high_s - low_s) * (half - seen) / count
        seen, low_s = seen + count, high_s
    return BOUNDS_S[-1]
