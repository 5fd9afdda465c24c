"""Finds the alert files of some days, newest first. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import date

from garrison.alerts.rotation import ALERTS_JSON, DayFile, decode_name

Month = tuple[int, int]


def find_day_files(months: Mapping[Month, Iterable[str]], first: date, last: date) -> list[DayFile]:
    """Return the files of the days from `first` to `last`, newest first, compressed or not."""
    day_parts = set()
    for (year, month), names in months.items():
        for name in names:
            named = decode_name(ALERTS_JSON, name)
            if named is None or named.is_sum:
                continue
            try:
                day = date(year, month, named.day)
            except ValueError:
                continue
            if first <= day <= last:
                day_parts.add((day, named.part))
    return [DayFile(stream=ALERTS_JSON, day=day, part=part) for day, part in sorted(day_parts, reverse=True)]
