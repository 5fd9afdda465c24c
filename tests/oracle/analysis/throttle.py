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

from typing import Final

from garrison.analysis.program import COUNT_FIELD, ThrottleOption
from garrison.analysis.rules.conditions import Field
from tests.oracle.analysis.conditions import read_field
from tests.oracle.analysis.fields import Event, add_internal_field

FIRST_REMINDER: Final = 1_000
"""Number of events in a throttled series at which the first reminder alert is raised."""
MAX_KEY_BYTES: Final = 1_024
"""Maximum total length of the field values that identify a series. Events with longer values are never throttled."""
REPORTED_S: Final = 3_600
"""For this time after a count of the first layer, a count of the starter layer on the same logs is no news."""


def _read_first(event: Event, fields: tuple[Field, ...]) -> bytes | None:
    """Return the first value that is not empty. Those of later fields get a prefix, so that they form other series."""
    for index, field in enumerate(fields):
        if value := read_field(event, field):
            return b"\0" * index + value
    return None


class AlertSeries:
    """A series of similar events whose alerts are throttled.

    `seen_at` is the time of the last event of the highest `level`, in seconds since 1970.
    """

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
    """The series of the `<throttle>` options."""

    def __init__(self) -> None:
        self._table: dict[tuple[bytes | None, ...], AlertSeries] = {}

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
            joined: AlertSeries | None = self._table.get((throttle_option.joins, *values))
            if (
                joined is not None
                and joined.level >= level
                and joined.is_open(read_at, throttle_option.timeframe_s)
            ):
                joined.count += 1
                add_internal_field(event, COUNT_FIELD, b"%d" % joined.count)
                return False
        key = (throttle_option.series, *values)
        series: AlertSeries | None = self._table.get(key)
        is_admitted = True
        if series is not None and series.is_open(read_at, throttle_option.timeframe_s):
            is_admitted = series.count_event_and_decide_alert(level, read_at, throttle_option.timeframe_s)
            add_internal_field(event, COUNT_FIELD, b"%d" % series.count)
        elif throttle_option.opens:
            series = AlertSeries(read_at, level)
        else:
            return True
        self._table[key] = series
        return is_admitted

    def note_reported_count(self, event: Event, level: int) -> None:
        """Remember that the first layer has reported a count of this level for the event's program and source."""
        if level >= self.find_reported_count(event):
            self._table[None, *_list_reported_values(event)] = AlertSeries(event.read_at, level)

    def find_reported_count(self, event: Event) -> int:
        """Return the level that `note_reported_count` got within REPORTED_S for such an event; else 0."""
        series: AlertSeries | None = self._table.get((None, *_list_reported_values(event)))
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
    for fields in throttle_option.values:
        value = _read_first(event, fields)
        if not value:
            return None
        parts.append(value)
        size += len(value)
    for index, fields in enumerate(throttle_option.optional_values):
        value = _read_first(event, fields)
        if value:
            parts.append(b"%d=%s" % (index, value))
            size += len(value)
    return parts if size <= MAX_KEY_BYTES else None
