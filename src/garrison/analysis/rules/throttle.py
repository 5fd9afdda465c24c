"""Implements the rule option `<throttle>`, which limits the alerts for a series of similar events and adds an event
count to them. Pure.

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
from garrison.analysis.event import Event
from garrison.analysis.memory_table import THROTTLES, VALUE_BYTES, MemoryTable, Topic

COUNT_FIELD: Final = b"throttle.count"
"""Name of the field that holds the number of events in a throttled series so far. Every event but the first gets it."""
FIRST_REMINDER: Final = 1_000
"""Number of events in a throttled series at which the first reminder alert is raised."""
SERIES_BYTES: Final = 130
"""Estimated memory of one throttled series, without its key."""
SERIES_PRIORITY: Final = 0.1
"""Retention priority of a throttled series in the detection state table.

A series is evicted before correlation counters, because losing a series only causes a repeated alert.
"""
MAX_KEY_BYTES: Final = 1_024
"""Maximum total length of the field values that identify a series. Events with longer values are never throttled."""
REPORTED_S: Final = 3_600
"""For this time after a count of the first layer, a count of the starter layer on the same logs is no news."""
_REPORTED: Final[Topic] = (THROTTLES, b"counts of the first layer", b"")


@dataclass(frozen=True, slots=True, kw_only=True)
class ThrottleOption:
    """The parsed `<throttle>` option of one rule, which limits alerts for a series of similar events.

    If `opens` is False, the rule cannot start a series and only adds to an existing one.

    An event must have all `values` to be throttled. It may lack the `optional_values`, whose names end in `?`.
    `joins` names another series that counts the event instead. That series must be active, have the same field values,
    and have at least the event's level.
    """

    series: bytes
    timeframe_s: int
    values: tuple[Callable[[Event], bytes | None], ...]
    optional_values: tuple[Callable[[Event], bytes | None], ...] = ()
    opens: bool = True
    joins: bytes = b""


def first_present_getter(
    getters: Sequence[Callable[[Event], bytes | None]],
) -> Callable[[Event], bytes | None]:
    """Return a function that reads the first non-empty field of an event, for alternatives such as `srcip|dstuser`.

    Values of later fields get a prefix, so that a user name and an identical IP address belong to different throttle
    series.
    """

    def get_first_non_empty_field(event: Event) -> bytes | None:
        for index, get_value in enumerate(getters):
            value = get_value(event)
            if value:
                return b"\0" * index + value
        return None

    return getters[0] if len(getters) == 1 else get_first_non_empty_field


class AlertSeries:
    """A series of similar events whose alerts are throttled.

    `seen_at` is the time of the last event of the highest `level`, in seconds since 1970.
    """

    __slots__ = ("alerted_at", "count", "level", "reminds_at", "seen_at")

    def __init__(self, timestamp: float, level: int) -> None:
        self.alerted_at = timestamp
        self.seen_at = timestamp
        self.level = level
        self.count = 1
        self.reminds_at = FIRST_REMINDER

    def is_open(self, timestamp: float, timeframe_s: int) -> bool:
        """Return True if the throttled series is still active at `timestamp`.

        A series ends `timeframe_s` seconds after its last event of the highest level.
        """
        return abs(timestamp - self.seen_at) < timeframe_s

    def count_event_and_decide_alert(self, level: int, timestamp: float, timeframe_s: int) -> bool:
        """Add an event to this throttled series, and return True if the event should raise an alert.

        It does so if its level is a new maximum, or equals the maximum while a reminder is due.
        """
        self.count += 1
        if level < self.level:
            return False
        self.seen_at = timestamp
        if (
            level == self.level
            and self.count < self.reminds_at
            and abs(timestamp - self.alerted_at) < timeframe_s
        ):
            return False
        self.alerted_at = timestamp
        self.level = level
        while self.reminds_at <= self.count:
            self.reminds_at *= 10
        return True


class Throttles:
    """Applies the `<throttle>` options of rules, storing the active series in `table`.

    If a series is evicted, its next event alerts again.
    """

    def __init__(self, options: Iterable[ThrottleOption], table: MemoryTable) -> None:
        self._table = table
        self._topics: dict[bytes, Topic] = {}
        self._lifetimes_s: dict[bytes, int] = {}
        for option in options:
            for name in (option.series, option.joins):
                self._topics[name] = (THROTTLES, name, b"")
                self._lifetimes_s[name] = max(self._lifetimes_s.get(name, 0), option.timeframe_s)

    def admit_alert(
        self, throttle_option: ThrottleOption, event: Event, level: int, crosses_agents: bool = False
    ) -> bool:
        """Count the event in its throttled series, and return True if the event may raise an alert.

        The count is stored in the event's `throttle.count` field.

        Events that lack a required field always alert. With `crosses_agents`, all senders and hosts share a series.
        """
        values = _series_key_values(throttle_option, event, crosses_agents)
        if values is None:
            return True
        read_at = event.read_at
        if throttle_option.joins:
            joined: AlertSeries | None = self._table.get((self._topics[throttle_option.joins], *values))
            if (
                joined is not None
                and joined.level >= level
                and joined.is_open(read_at, throttle_option.timeframe_s)
            ):
                joined.count += 1
                self._table.mark_changed((self._topics[throttle_option.joins], *values))
                add_internal_field(event, COUNT_FIELD, b"%d" % joined.count)
                return False
        key = (self._topics[throttle_option.series], *values)
        series: AlertSeries | None = self._table.get(key)
        is_admitted = True
        if series is not None and series.is_open(read_at, throttle_option.timeframe_s):
            is_admitted = series.count_event_and_decide_alert(level, read_at, throttle_option.timeframe_s)
            add_internal_field(event, COUNT_FIELD, b"%d" % series.count)
        elif throttle_option.opens:
            series = AlertSeries(read_at, level)
        else:
            return True
        size = SERIES_BYTES + VALUE_BYTES * len(values) + sum(map(len, values))
        expires_at = series.seen_at + event.age_s + self._lifetimes_s[throttle_option.series]
        self._table.put(key, series, event.sender_id(), size, event.at, expires_at, SERIES_PRIORITY)
        return is_admitted

    def note_reported_count(self, event: Event, level: int) -> None:
        """Remember that the first layer has reported a count of this level for the event's program and source."""
        if level >= self.find_reported_count(event):
            values = _list_reported_values(event)
            size = SERIES_BYTES + VALUE_BYTES * len(values) + sum(map(len, values))
            series, sender = AlertSeries(event.read_at, level), event.sender_id()
            self._table.put(
                (_REPORTED, *values), series, sender, size, event.at, event.at + REPORTED_S, SERIES_PRIORITY
            )

    def find_reported_count(self, event: Event) -> int:
        """Return the level that `note_reported_count` got within REPORTED_S for such an event; else 0."""
        series: AlertSeries | None = self._table.get((_REPORTED, *_list_reported_values(event)))
        return series.level if series is not None and series.is_open(event.read_at, REPORTED_S) else 0


def _list_reported_values(event: Event) -> list[bytes]:
    static = event.static
    source = static.get("srcip") or static.get("dstuser") or static.get("srcuser") or b""
    values = (event.sender_id(), event.location, event.header_host or b"", event.program_name or b"", source)
    return [value[: MAX_KEY_BYTES // len(values)] for value in values]


def _series_key_values(
    throttle_option: ThrottleOption, event: Event, crosses_agents: bool
) -> list[bytes] | None:
    host = event.header_host or event.hostname  # one agent may read the logs of many hosts
    # two devices may have one name
    sender = event.sender_id()
    parts = [b"", b""] if crosses_agents else [sender, host]
    size = len(host)
    for get_value in throttle_option.values:
        value = get_value(event)
        if not value:
            return None
        parts.append(value)
        size += len(value)
    for index, get_value in enumerate(throttle_option.optional_values):
        value = get_value(event)
        if value:
            parts.append(b"%d=%s" % (index, value))
            size += len(value)
    return parts if size <= MAX_KEY_BYTES else None
