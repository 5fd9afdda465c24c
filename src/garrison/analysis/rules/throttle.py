"""The rule option `<throttle>`: a series of similar events raises few alerts, which carry a count. Pure.

    <throttle timeframe="3600" series="ssh">srcip</throttle>

Events form a series if they have the same agent, host, series name and values of the listed fields. A series lasts
`timeframe` seconds from its first event. An event raises an alert if it is the first, if its level is the highest so
far, or as a reminder after 100, 1,000, 10,000 ... events. Composite rules and active responses see every event.
Source: docs/decisions/031-rules-for-current-software.md.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from garrison.analysis.decoders.fields import add_dynamic
from garrison.analysis.event import Event

COUNT_FIELD: Final = b"throttle.count"
"""The number of events in the series so far. Every event but the first has this field."""
FIRST_REMINDER: Final = 100
"""Events before the first reminder. Halved: short attacks alert once more; doubled: a long attack looks short."""
MAX_SERIES: Final = 20_000
"""Open series. Halved: attacks from many addresses raise their first alerts again; doubled: twice the memory."""
MAX_KEY_BYTES: Final = 1_024
"""Events with longer values always alert. Halved: long paths are not throttled; doubled: twice the memory."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ThrottleOption:
    """The `<throttle>` of one rule. Without `opens`, the rule only joins a series that another rule opened.

    An event must have all `values` to be throttled. It may lack the `optional_values`, whose names end in `?`.
    """

    series: bytes
    timeframe_s: int
    values: tuple[Callable[[Event], bytes | None], ...]
    optional_values: tuple[Callable[[Event], bytes | None], ...] = ()
    opens: bool = True


class AlertSeries:
    """One open series: its start in seconds since 1970, its highest level, and its events so far."""

    __slots__ = ("began_at", "count", "level", "reminds_at")

    def __init__(self, began_at: float, level: int) -> None:
        self.began_at = began_at
        self.level = level
        self.count = 1
        self.reminds_at = FIRST_REMINDER

    def add(self, level: int) -> bool:
        """Count an event; return True if it raises an alert. Reminders wait for an event of the highest level."""
        self.count += 1
        if level < self.level or (level == self.level and self.count < self.reminds_at):
            return False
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
        series = self._open.get(key)
        if series is not None and abs(event.at - series.began_at) < option.timeframe_s:
            is_admitted = series.add(level)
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
