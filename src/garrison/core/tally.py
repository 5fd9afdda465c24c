"""Counts alerts since the start, by level and by the delay from the event to the written alert. Pure.

    tally = AlertTally()
    tally.record_accepted_alerts([5], [event.at])
    times = tally.pop_unwritten_event_times()
    tally.record_alert_write_delays(times, now)     # these alerts are written

The counts of several processes can be added.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

MAX_LEVEL = 16
RESPONSE_TIME_BUCKETS_S = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)
"""Upper bounds of the histogram buckets for API response times.

Fewer buckets make percentiles coarser; more add series.
"""

DELAY_BUCKETS_S = (0.01, 0.02, 0.03, 0.04, 0.05, 0.075, 0.1, 0.15, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)
"""Upper bounds of the histogram buckets for alert delay.

Longer delays go into the last bucket of `AlertCounts.waits`. Fewer buckets make percentiles coarser; more add series to
the metrics.
"""


@dataclass(frozen=True, slots=True)
class AlertCounts:
    """Alert counters: `levels` counts alerts per level, `waits` is the histogram of write delays, and `waited_s` is the
    sum of those delays.
    """

    levels: tuple[int, ...] = (0,) * (MAX_LEVEL + 1)
    waits: tuple[int, ...] = (0,) * (len(DELAY_BUCKETS_S) + 1)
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
        self._levels: Counter[int] = Counter()
        self._waits = [0] * (len(DELAY_BUCKETS_S) + 1)
        self._waited_s = 0.0
        self._unwritten: list[float] = []

    def record_accepted_alerts(self, levels: Sequence[int], event_times: Sequence[float]) -> None:
        """Count new alerts under their levels.

        Also store the Unix times at which their events arrived, to measure the delay until the alerts are written.
        """
        self._levels.update(levels)
        self._unwritten += event_times

    def pop_unwritten_event_times(self) -> list[float]:
        """Remove and return the event arrival times of the alerts that are about to be written."""
        event_times, self._unwritten = self._unwritten, []
        return event_times

    def restore_unwritten_event_times(self, event_times: list[float]) -> None:
        """Put back the event arrival times of alerts that could not be written."""
        self._unwritten = event_times + self._unwritten

    def record_alert_write_delays(self, event_times: Sequence[float], written_at: float) -> None:
        """Add the delay between each event's arrival and `written_at` to the alert delay histogram."""
        for event_time, same_times in groupby(event_times):  # the events of a round share their time
            wait_s, count = max(0.0, written_at - event_time), len(list(same_times))
            self._waits[bisect_left(DELAY_BUCKETS_S, wait_s)] += count
            self._waited_s += wait_s * count

    def counts(self) -> AlertCounts:
        """Return a snapshot of the alert counters and the delay histogram."""
        levels = [0] * (MAX_LEVEL + 1)
        for level, count in self._levels.items():
            levels[min(level, MAX_LEVEL)] += count
        return AlertCounts(tuple(levels), tuple(self._waits), self._waited_s)


def median_delay_s(bucket_counts: Sequence[int]) -> float | None:
    """Return the median alert delay, interpolated from the histogram buckets, or None if there are no alerts.

    Delays above the last bound count as that bound.
    """
    half, seen, low_s = sum(bucket_counts) / 2, 0, 0.0
    if not half:
        return None
    for count, high_s in zip(bucket_counts, DELAY_BUCKETS_S, strict=False):
        if count and seen + count >= half:
            return low_s + (high_s - low_s) * (half - seen) / count
        seen, low_s = seen + count, high_s
    return DELAY_BUCKETS_S[-1]
