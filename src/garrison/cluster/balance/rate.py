"""The rate of events per second that a node reports as its load. Pure."""

from __future__ import annotations

import math

SMOOTHING_WINDOW_S = 30.0
"""The time over which rates are averaged, so that a short burst moves no agents."""


class SmoothedEventRate:
    """An exponentially weighted moving average of a node's events per second.

    The average is taken per agent and multiplied by the current agent count, so it adapts at once when agents connect
    or leave. Otherwise the events of departed agents would still count, and a rebalance would move too many agents.
    """

    def __init__(self, smoothed_over_s: float = SMOOTHING_WINDOW_S) -> None:
        self._over_s = smoothed_over_s
        self._last: tuple[float, int] | None = None
        self._events: float | None = None
        self._agents = 0.0

    def feed(self, total_events: int, now: float, agent_count: int = 0) -> float:
        """Add a sample of the cumulative event count, and return the smoothed events per second.

        The first call returns 0.
        """
        last = self._last
        if last is None or now > last[0]:
            self._last = (now, total_events)
        if last is not None and now > last[0]:
            span_s = now - last[0]
            latest = max(0, total_events - last[1]) / span_s
            share = 1.0 if self._events is None else 1.0 - math.exp(-span_s / self._over_s)
            self._events = (self._events or 0.0) * (1.0 - share) + latest * share
            self._agents = self._agents * (1.0 - share) + agent_count * share
        if self._events is None:
            return 0.0
        return (
            self._events / self._agents * agent_count if self._agents >= 0.1 and agent_count else self._events
        )


def round_to_two_significant_digits(events_per_s: float) -> float:
    """Round an event rate to two significant digits, so that small fluctuations cause no write to the cluster's node
    list.

    A rate below 0.1 becomes 0.
    """
    return round(events_per_s, 1 - math.floor(math.log10(events_per_s))) if events_per_s >= 0.1 else 0.0
