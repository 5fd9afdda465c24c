"""Reads the times that logs give themselves, to tell a burst from old lines that arrived together. Pure.

Only a rule that fires asks for them. They never decide whether it fires, because an attacker may write them.
Times with a zone are compared across hosts. Times without one are compared only with those of the same sender, host
and format. A log without a readable time is left out. Source: docs/decisions/054-late-events.md.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime

TOLERANCE_S = 2
"""Logs and windows round their times to seconds, so a span may exceed a time frame by this much."""

MAX_SEARCHED_BYTES = 2_048
"""The start of a log in which its time is searched."""

_MONTHS = b"Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split()
_MONTH = rb"(?P<month>" + b"|".join(_MONTHS) + rb")"
_CLOCK = rb"(?P<hour>\d\d):(?P<minute>\d\d):(?P<second>\d\d)(?:[.,]\d{1,9})?"
_ZONE = rb"(?P<zone>Z|[+-](?:0\d|1[0-4]):?[0-5]\d)?"
_ISO = rb"(?P<year>\d{4})[-/](?P<month>\d\d)[-/](?P<day>\d\d)[T ]" + _CLOCK + _ZONE
_START, _HOST = rb"(?:<\d{1,3}>)?(?:1 |\[)?", rb"(?: (?P<host>[\w.-]++) (?=[\w./()-]++[\[:]))?"

_FORMATS = [
    re.compile(pattern, re.DOTALL)
    for pattern in (
        # Dec 26 10:00:00 host; also with a weekday before it, or a year after the day
        _START
        + rb"(?:[A-Z][a-z]{2} )?"
        + _MONTH
        + rb" +(?P<day>\d\d?) (?:(?P<year>\d{4}) )?"
        + _CLOCK
        + _HOST,
        _START + _ISO + _HOST,
        # the access log of a web server
        rb"\S++ \S++ \S++ \[(?P<day>\d\d)/" + _MONTH + rb"/(?P<year>\d{4}):" + _CLOCK + rb" " + _ZONE,
        # a Windows event, or other JSON
        rb'\{.*?"(?:systemTime|@?timestamp|eventTime|time)": ?"' + _ISO,
    )
]
_AUDIT = re.compile(rb"(?:node=\S++ )?type=\w++ msg=audit\((\d{1,10})\.")

_Clock = tuple[bytes, bytes, int]
"""Sender, host and format of times that can be compared."""
_UNIVERSAL: _Clock = (b"", b"", -1)


def find_excess_span(logs: Iterable[tuple[bytes, bytes]], timeframe_s: int, received_at: float) -> int:
    """Return the seconds that the own times of these (sender, log) pairs span; 0 if they fit into `timeframe_s`."""
    times: dict[_Clock, list[int]] = {}
    for sender, log in logs:
        if (log_time := _read_time(sender, log, received_at)) is not None:
            times.setdefault(log_time[0], []).append(log_time[1])
    span_s = max([max(seconds) - min(seconds) for seconds in times.values()], default=0)
    return span_s if span_s > timeframe_s + TOLERANCE_S else 0


def _read_time(sender: bytes, log: bytes, received_at: float) -> tuple[_Clock, int] | None:
    """Return the log's clock, and its time on that clock in seconds since 1970."""
    for number, pattern in enumerate(_FORMATS):
        if match := pattern.match(log, 0, MAX_SEARCHED_BYTES):
            parts = match.groupdict()
            seconds = _to_seconds(parts, received_at)
            if seconds is None:
                return None
            if zone := parts.get("zone"):
                return _UNIVERSAL, seconds - _parse_zone_s(zone)
            return (sender, parts.get("host") or b"", number), seconds
    return (_UNIVERSAL, int(match[1])) if (match := _AUDIT.match(log)) else None


def _to_seconds(parts: dict[str, bytes], received_at: float) -> int | None:
    """Return a date as if it were in UTC; None for an impossible one. Without a year, it gets the nearest."""
    month = int(parts["month"]) if parts["month"].isdigit() else _MONTHS.index(parts["month"]) + 1
    day, hour, minute, second = (int(parts[name]) for name in ("day", "hour", "minute", "second"))
    this_year = datetime.fromtimestamp(received_at, UTC).year
    candidates = []
    for year in [int(parts["year"])] if parts["year"] else range(this_year - 1, this_year + 2):
        try:
            candidates.append(int(datetime(year, month, day, hour, minute, second, tzinfo=UTC).timestamp()))
        except ValueError:
            continue
    return min(candidates, key=lambda seconds: abs(seconds - received_at), default=None)


def _parse_zone_s(zone: bytes) -> int:
    if zone == b"Z":
        return 0
    offset_s = int(zone[1:3]) * 3_600 + int(zone[-2:]) * 60
    return -offset_s if zone.startswith(b"-") else offset_s
