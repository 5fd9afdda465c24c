"""Counts events, alerts and agents per minute on each node, and joins the series of all nodes. Pure.

    minute   29733224  29733225  29733226         seconds since 1970 // 60, the same on all nodes
    events        None      1200      1187        None: the node did not run, or did not answer

A node keeps its last MAX_MINUTES in memory only.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import get_args

from msgspec import Struct

from garrison.core.errors import PeerError
from garrison.core.rpc import Document, convert
from garrison.core.tally import AlertCounts, median_s
from garrison.registry.statuses.model import State

STEP_S = 60
MAX_MINUTES = 1440
"""Minutes of a node's figures that views can show: one day."""

BANDS = {"low": range(7), "medium": range(7, 12), "high": range(12, 17)}
"""Alert levels that are counted together."""

SERIES = ("events", "alerts", *BANDS, "agents", "latency_ms")
STATES: tuple[str, ...] = get_args(State)

Values = list[int | float | None]
MinuteSeries = dict[str, Values]


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryReading:
    """Counters since the start, and present numbers. `agents` are connected here; `states` counts all agents of the
    cluster."""

    events: int
    alerts: AlertCounts
    agents: int
    states: Mapping[str, int]


NOTHING = HistoryReading(events=0, alerts=AlertCounts(), agents=0, states={})


class History:
    """The counted minutes of one node, the oldest first."""

    def __init__(self) -> None:
        self._minutes: deque[tuple[int, dict[str, float | None]]] = deque(maxlen=MAX_MINUTES)
        self._last = NOTHING
        self._current: int | None = None
        self._present_alerts = NOTHING.alerts

    def is_due(self, at: float) -> bool:
        """Return True when a minute has ended at `at`, seconds since 1970."""
        return self._current != int(at // STEP_S)

    def note(self, reading: HistoryReading, at: float) -> None:
        """End the present minute with this reading. When the clock was set back, the repeated minutes are replaced."""
        minute, ended = int(at // STEP_S), self._current
        if ended is not None:
            self._minutes.append((ended, _compute_interval_values(self._last, reading)))
        while self._minutes and self._minutes[-1][0] >= minute:
            self._minutes.pop()
        self._current, self._last, self._present_alerts = minute, reading, reading.alerts

    def record_alerts(self, alerts: AlertCounts) -> None:
        """Record the counters of alerts within the present minute."""
        self._present_alerts = alerts

    def running(self) -> dict[str, int]:
        """Return the alerts of each band since the last ended minute."""
        values = _compute_interval_values(self._last, replace(self._last, alerts=self._present_alerts))
        return {band: int(values[band] or 0) for band in BANDS}

    def series(self, first: int, count: int) -> MinuteSeries:
        """Return `count` values from the minute `first` on, by the names of SERIES and STATES."""
        series_by_name: MinuteSeries = {name: [None] * count for name in (*SERIES, *STATES)}
        for minute, values in self._minutes:
            if first <= minute < first + count:
                for name, value in values.items():
                    series_by_name[name][minute - first] = value
        return series_by_name


def _compute_interval_values(before: HistoryReading, after: HistoryReading) -> dict[str, float | None]:
    """Return the values of the time between two readings."""
    pairs = list(zip(before.alerts.levels, after.alerts.levels, strict=True))
    levels = [max(0, new - old) for old, new in pairs]
    waits = [max(0, new - old) for old, new in zip(before.alerts.waits, after.alerts.waits, strict=True)]
    median = median_s(waits)
    return {
        "events": max(0, after.events - before.events),
        "alerts": sum(levels),
        **{name: sum(levels[level] for level in band) for name, band in BANDS.items()},
        "agents": after.agents,
        "latency_ms": None if median is None else round(median * 1000, 1),
        **{name: after.states.get(name, 0) for name in STATES},
    }


def decode_series(values: Document, count: int) -> MinuteSeries:
    """Return the known series of another node's answer; `PeerError` unless each has `count` numbers."""
    series_by_name = convert({name: values.get(name) for name in (*SERIES, *STATES)}, MinuteSeries)
    if any(len(series) != count for series in series_by_name.values()):
        raise PeerError("a history of another length")
    return series_by_name


def decode_running(values: Document) -> dict[str, int]:
    """Return the alerts of the running minute from another node's answer. Nodes of 0.3.0 send none."""
    return convert(values.get("running", {}), dict[str, int])


class ClusterMinutes(Struct, frozen=True, rename={"start": "from"}):
    """The series of all nodes from `start` on, seconds since 1970. `running` has the later alerts of each band."""

    step_s: int
    start: int
    left: Mapping[str, float]
    nodes: Mapping[str, MinuteSeries]
    states: MinuteSeries
    running: Mapping[str, int] = {}


def merge_node_series(
    first: int,
    count: int,
    found: Mapping[str, MinuteSeries | None],
    left: Mapping[str, float] | None = None,
    running: Sequence[Mapping[str, int]] = (),
) -> ClusterMinutes:
    """Return the series of all nodes, with None for each value of a node that did not answer.

    `left` has the times when nodes stopped; they have no events afterwards. Every node knows the states of all agents,
    so each minute uses the first node that has them.
    """
    nothing: Values = [None] * count
    known: Sequence[MinuteSeries] = [node_series for node_series in found.values() if node_series is not None]
    return ClusterMinutes(
        step_s=STEP_S,
        start=first * STEP_S,
        left=dict(left or {}),
        running={band: sum(alerts.get(band, 0) for alerts in running) for band in BANDS},
        nodes={
            node: {name: series[name] if series is not None else nothing for name in SERIES}
            for node, series in found.items()
        },
        states={
            name: [next((s[name][at] for s in known if s[name][at] is not None), None) for at in range(count)]
            for name in STATES
        },
    )
