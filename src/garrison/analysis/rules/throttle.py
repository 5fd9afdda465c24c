"""The rule option `<throttle>`: a series of similar events raises few alerts, which carry a count. Pure.

    <throttle timeframe="3600" series="ssh">srcip</throttle>

Events form a series if they have the same agent, host, series name and values of the listed fields. An event raises
an alert if it is the first, or if its level is the highest so far. Reminders follow after each `timeframe`, and after
1,000, 10,000 ... events. A series ends `timeframe` seconds after the last event of its highest level.
Composite rules and active responses see every event.
Source: docs/decisions/031-rules-for-current-software.md.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from garrison.analysis.decoders.fields import add_dynamic
from garrison.analysis.event import Event

COUNT_FIELD: Final = b"throttle.count"
"""The number of events in the series so far. Every event but the first has this field."""
FIRST_REMINDER: Final = 1_000
"""Events before the first reminder. Halved: short attacks alert once more; doubled: a flood looks small."""
MAX_SERIES: Final = 20_000
"""Open series. Halved: attacks from many addresses raise their first alerts again; doubled: twice the memory."""
MAX_KEY_BYTES: Final = 1_024
"""Events with longer values always alert. Halved: long paths are not throttled; doubled: twice the memory."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ThrottleOption:
    """The `<throttle>` of one rule. Without `opens`, the rule only joins a series that another rule opened.

    An event must have all `values` to be throttled. It may lack the `optional_values`, whose names end in `?`.
    An open series named `joins` takes the event instead, if it has the same values and at least the event's level.
    """

    series: bytes
    timeframe_s: int
    values: tuple[Callable[[Event], bytes | None], ...]
    optional_values: tuple[Callable[[Event], bytes | None], ...] = ()
    opens: bool = True
    joins: bytes = b""


def first_value(values: Sequence[Callable[[Event], bytes | None]]) -> Callable[[Event], bytes | None]:
    """Return a reader for `srcip|dstuser`: the first field that the event has.

    Later fields get a prefix, so that a user who is named like an address does not open the series of that address.
    """

    def read(event: Event) -> bytes | None:
        for place, value_of in enumerate(values):
            value = value_of(event)
            if value:
                return b"\0" * place + value
        return None

    return values[0] if len(values) == 1 else read


class AlertSeries:
    """One series. `seen_at` is the last event of its highest `level`; times are seconds since 1970."""

    __slots__ = ("alerted_at", "count", "level", "reminds_at", "seen_at")

    def __init__(self, at: float, level: int) -> None:
        self.alerted_at = at
        self.seen_at = at
        self.level = level
        self.count = 1
        self.reminds_at = FIRST_REMINDER

    def is_open(self, at: float, timeframe_s: int) -> bool:
        """Return False after a pause of `timeframe_s`, or if the clock went back as far."""
        return abs(at - self.seen_at) < timeframe_s

    def add(self, level: int, at: float, timeframe_s: int) -> bool:
        """Count an event; return True if it raises an alert. Reminders wait for an event of the highest level."""
        self.count += 1
        if level < self.level:
            return False
        self.seen_at = at
        if level == self.level and self.count < self.reminds_at and abs(at - self.alerted_at) < timeframe_s:
            return False
        self.alerted_at = at
        self.level = level
        while self.reminds_at <= self.count:
            self.reminds_at *= 10
        return True


class ThrottleTable:
    """The open series of one analyzer. A full table drops the oldest series, whose next event then alerts again."""

    def __init__(self, max_series: int = MAX_SERIES) -> None:
        self._max_series = max_series
        self._open: OrderedDict[tuple[bytes, ...], AlertSeries] = OrderedDict()

    def admits(self, option: ThrottleOption, event: Event, level: int) -> bool:
        """Return True if the event raises an alert, and add COUNT_FIELD to it. Events that lack a field always alert."""
        key = _series_key(option, event)
        if key is None:
            return True
        if option.joins:
            joined = self._open.get((option.joins, *key[1:]))
            if joined is not None and joined.level >= level and joined.is_open(event.at, option.timeframe_s):
                joined.count += 1
                add_dynamic(event, COUNT_FIELD, b"%d" % joined.count)
                return False
        series = self._open.get(key)
        if series is not None and series.is_open(event.at, option.timeframe_s):
            is_admitted = series.add(level, event.at, option.timeframe_s)
            if is_admitted:
                self._open.move_to_end(key)
            add_dynamic(event, COUNT_FIELD, b"%d" % series.count)
            return is_admitted
        if option.opens:
            self._open[key] = AlertSeries(event.at, level)
            self._open.move_to_end(key)
            if len(self._open) > self._max_series:
                self._open.popitem(last=False)
        return True


def _series_key(option: ThrottleOption, event: Event) -> tuple[bytes, ...] | None:
    host = event.header_host or event.hostname  # one agent may read the logs of many hosts
    parts = [option.series, event.agent_id, host]
    size = len(host)
    for value_of in option.values:
        value = value_of(event)
        if not value:
            return None
        parts.append(value)
        size += len(value)
    for place, value_of in enumerate(option.optional_values):
        value = value_of(event)
        if value:
            parts.append(b"%d=%s" % (place, value))
            size += len(value)
    return tuple(parts) if size <= MAX_KEY_BYTES else None
