"""The rate of events per second that a node reports as its load. Pure."""

from __future__ import annotations

import math

SMOOTHED_OVER_S = 30.0
"""The time over which rates are averaged, so that a short burst moves no agents."""


class Rate:
    """A smoothed rate of events per second: older events count less.

    The rate per agent is smoothed, so that the figure follows at once when agents connect or leave. A plan with the
    events of agents that have left would move too many agents.
    """

    def __init__(self, smoothed_over_s: float = SMOOTHED_OVER_S) -> None:
        self._over_s = smoothed_over_s
        self._last: tuple[float, int] | None = None
        self._events: float | None = None
        self._agents = 0.0

    def feed(self, total: int, now: float, agents: int = 0) -> float:
        """Add a measurement and return the rate; 0 for the first call. `total` counts all events until `now`."""
        last = self._last
        if last is None or now > last[0]:
            self._last = (now, total)
        if last is not None and now > last[0]:
            span_s = now - last[0]
            latest = max(0, total - last[1]) / span_s
            share = 1.0 if self._events is None else 1.0 - math.exp(-span_s / self._over_s)
            self._events = (self._events or 0.0) * (1.0 - share) + latest * share
            self._agents = self._agents * (1.0 - share) + agents * share
        if self._events is None:
            return 0.0
        return self._events / self._agents * agents if self._agents >= 0.1 and agents else self._events


def round_rate(rate: float) -> float:
    """Return the rate with two significant digits, so that small changes do not update the node list."""
    return round(rate, 1 - math.floor(math.log10(rate))) if rate >= 0.1 else 0.0
