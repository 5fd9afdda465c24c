"""The rule option `<throttle>`: a series of similar events raises few alerts, which carry a count. Pure.

    <throttle timeframe="3600" series="ssh">srcip</throttle>

Events form a series if they have the same agent or syslog sender, host, series name and values of the listed fields.
An event raises an alert if it is the first, or if its level is the highest so far. Reminders follow after each
`timeframe`, and after 1,000, 10,000 ... events. A series ends `timeframe` seconds after the last event of its highest
level. Composite rules and active responses see every event.
Source: docs/decisions/031-rules-for-current-software.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from garrison.analysis.decoders.fields import add_internal_field
from garrison.analysis.event import FROM_NETWORK, Event
from garrison.analysis.memory_table import THROTTLES, VALUE_BYTES, MemoryTable, Topic

COUNT_FIELD: Final = b"throttle.count"
"""The number of events in the series so far. Every event but the first has this field."""
FIRST_REMINDER: Final = 1_000
"""Events before the first reminder."""
SERIES_BYTES: Final = 130
"""Memory of one series without its key."""
SERIES_WORTH: Final = 0.1
"""A full table drops series before counts, because a lost series only repeats an alert."""
MAX_KEY_BYTES: Final = 1_024
"""Events with longer values always alert."""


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


class Throttles:
    """The open series of these `options` in `table`. The next event of a series that was cut alerts again."""

    def __init__(self, options: Iterable[ThrottleOption], table: MemoryTable) -> None:
        self._table = table
        self._topics: dict[bytes, Topic] = {}
        self._lifetimes_s: dict[bytes, int] = {}
        for option in options:
            for name in (option.series, option.joins):
                self._topics[name] = (THROTTLES, name, b"")
                self._lifetimes_s[name] = max(self._lifetimes_s.get(name, 0), option.timeframe_s)

    def admits(self, option: ThrottleOption, event: Event, level: int) -> bool:
        """Return True if the event raises an alert, and add COUNT_FIELD to it. Events that lack a field always alert."""
        values = _series_values(option, event)
        if values is None:
            return True
        if option.joins:
            joined: AlertSeries | None = self._table.get((self._topics[option.joins], *values))
            if joined is not None and joined.level >= level and joined.is_open(event.at, option.timeframe_s):
                joined.count += 1
                add_internal_field(event, COUNT_FIELD, b"%d" % joined.count)
                return False
        key = (self._topics[option.series], *values)
        series: AlertSeries | None = self._table.get(key)
        is_admitted = True
        if series is not None and series.is_open(event.at, option.timeframe_s):
            is_admitted = series.add(level, event.at, option.timeframe_s)
            add_internal_field(event, COUNT_FIELD, b"%d" % series.count)
        elif option.opens:
            series = AlertSeries(event.at, level)
        else:
            return True
        size = SERIES_BYTES + VALUE_BYTES * len(values) + sum(map(len, values))
        expires_at = series.seen_at + self._lifetimes_s[option.series]
        self._table.put(key, series, event.sender(), size, event.at, expires_at, SERIES_WORTH)
        return is_admitted


def _series_values(option: ThrottleOption, event: Event) -> list[bytes] | None:
    host = event.header_host or event.hostname  # one agent may read the logs of many hosts
    # two devices may have one name
    sender = event.sender() if event.queue == FROM_NETWORK else event.agent_id
    parts = [sender, host]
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
    return parts if size <= MAX_KEY_BYTES else None
