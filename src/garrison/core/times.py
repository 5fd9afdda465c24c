"""Reads and prints times and durations, for commands, the API, queries and options alike. Pure.

    duration    90   0.5   5m   12h   7d   2w               seconds without a unit
    time        now   7d   2026-03-01   2026-03-01T08:15Z   a duration counts back from now; UTC without a zone

A format of 4.x that allows less, such as the API's `timeframe`, checks its own pattern first.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, tzinfo

from garrison.core.log import printable

_UNITS_S = {"": 1, "s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800}
_DURATION = re.compile(r"([0-9]{1,12})(\.[0-9]{1,9})?([smhdw]?)")

TIME_PATTERN = r"now|[0-9]{1,9}(?:\.[0-9]{1,9})?[smhdw]?|[0-9]{4}-[0-9]{2}-[0-9]{2}[0-9T:.+\-Z ]*"
"""The form of a time. It excludes Unix times, whose ten digits would read as a duration of decades."""
_COMPACT_DATE = re.compile(r"20[0-9]{2}[01][0-9][0-3][0-9]")
"""`20260301` could be a date or a number of seconds, so it is refused."""

_MAX_PRINTED_MS = 9_999_999_999_999


def parse_duration(text: str) -> float:
    """Return the seconds of a duration; an `int` unless the text has a fraction. Raises `ValueError`."""
    if not (match := _DURATION.fullmatch(text)):
        raise ValueError(f"'{printable(text, 40)}' is not a duration; write 90, 5m, 12h, 7d or 2w")
    whole, fraction, unit = match.groups()
    return (float(whole + fraction) if fraction else int(whole)) * _UNITS_S[unit]


def parse_time(text: str, now: float) -> float:
    """Return a time in seconds since 1970, like `now`; 0 for an earlier one. Raises `ValueError`."""
    if text == "now":
        return now
    if re.fullmatch(TIME_PATTERN, text) and not _COMPACT_DATE.fullmatch(text):
        if _DURATION.fullmatch(text):
            return max(0.0, now - parse_duration(text))
        if at := parse_iso_time(text):
            return max(0.0, at.timestamp())
    raise ValueError(f"'{printable(text, 40)}' is not a time; write 2026-03-01, 2026-03-01T08:15Z, 7d or now")


def parse_iso_time(text: str, zone: tzinfo = UTC) -> datetime | None:
    """Return an ISO time or date in UTC; None for any other text. `zone` applies to a text without one."""
    try:
        at = datetime.fromisoformat(text)
        return (at if at.tzinfo else at.replace(tzinfo=zone)).astimezone(UTC)
    except (ValueError, OverflowError):
        return None


def duration_text(seconds: float) -> str:
    """Return a rounded duration that `parse_duration` reads: `45s`, `1.5m`, `12.0h` or `3.2d`."""
    for unit in "dhm":
        if seconds >= _UNITS_S[unit]:
            return f"{seconds / _UNITS_S[unit]:.1f}{unit}"
    return f"{seconds:.0f}s"


def time_text(at_ms: float) -> str:
    """Return `2026-11-25T12:00:00Z` for milliseconds since 1970, which are clamped to the years 1970 to 2286."""
    seconds = min(max(0, at_ms), _MAX_PRINTED_MS) / 1000
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def utc_text(seconds: float) -> str:
    """Return `2026-11-25 01:51:24 UTC` for seconds since 1970."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
