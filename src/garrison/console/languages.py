"""Language and time zone of a reader, and the format of texts, numbers and times. Pure except for its catalogs.

See docs/console.md, "Languages".
"""

from __future__ import annotations

import gettext
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo, available_timezones

from babel import Locale
from babel.dates import format_timedelta
from babel.numbers import format_decimal

from garrison.core.times import parse_iso_time

ENGLISH, CHINESE = "en", "zh-Hans"
NAMES = {ENGLISH: "English", CHINESE: "简体中文"}
"""Each language under its own name."""

_LOCALES = {ENGLISH: Locale("en"), CHINESE: Locale("zh", script="Hans")}


def chosen(preferred: str, accepted: str) -> str:
    """Return the chosen language, else the first available one in `Accept-Language`, else English.

    All variants of Chinese get Simplified Chinese.
    """
    if preferred in NAMES:
        return preferred
    for each in _by_weight(accepted[:1000]):
        if each.startswith("zh"):
            return CHINESE
        if each.startswith("en"):
            return ENGLISH
    return ENGLISH


def _by_weight(accepted: str) -> Sequence[str]:
    found = []
    for place, part in enumerate(accepted.split(",")):
        name, _, rest = part.strip().lower().partition(";")
        weight = rest.strip().removeprefix("q=")
        try:
            found.append((-float(weight or 1), place, name))
        except ValueError:
            continue
    return [name for _, _, name in sorted(found)]


def zone_of(name: str) -> tzinfo:
    """Return the time zone of that name, or UTC. Unknown names are not looked up, because browsers send them."""
    return ZoneInfo(name) if name in _zones() else UTC


@cache
def _zones() -> frozenset[str]:
    return frozenset(available_timezones())


@dataclass(frozen=True, slots=True)
class ReaderLocale:
    """A language with its catalog, and the reader's time zone."""

    code: str
    catalog: gettext.NullTranslations
    zone: tzinfo = UTC

    def text(self, message: str, values: Mapping[str, object] | Sequence[tuple[str, object]] = ()) -> str:
        """Return the translated message with its `%(name)s` filled."""
        found = self.catalog.gettext(message)
        return found % dict(values) if values else found

    def number(self, value: Any, digits: int = 0) -> str:
        """Return `1,020`, or a dash for an unknown value."""
        if value is None:
            return "–"
        pattern = "#,##0" + ("." + "0" * digits if digits else "")
        return format_decimal(value, pattern, locale=_LOCALES[self.code])

    def moment(self, at: datetime | float | None) -> str:
        """Return `2026-12-17 08:15:09` in the reader's zone, or a dash for an unknown time."""
        found = moment_of(at)
        return f"{found.astimezone(self.zone):%Y-%m-%d %H:%M:%S}" if found else "–"

    def clock(self, at: datetime | float | None) -> str:
        """Return the time of day, `08:15`."""
        found = moment_of(at)
        return f"{found.astimezone(self.zone):%H:%M}" if found else "–"

    def span(self, seconds: float | None) -> str:
        """Return `3 minutes`, in the largest suitable unit, or a dash for an unknown span."""
        if seconds is None:
            return "–"
        return format_timedelta(round(max(0.0, seconds)), threshold=1.0, locale=_LOCALES[self.code])

    def ago(self, at: datetime | float | None, now: datetime) -> str:
        """Return `3 minutes ago`, or a dash for an unknown time."""
        found = moment_of(at)
        if found is None:
            return "–"
        past = round(max(1.0, (now - found).total_seconds()))  # nothing is "in 0 seconds"
        return format_timedelta(-past, threshold=1.0, add_direction=True, locale=_LOCALES[self.code])


def moment_of(at: datetime | float | str | None) -> datetime | None:
    """Return the moment of a datetime, an ISO text, or seconds since 1970.

    The result is None for None, for times before 1970, and for the far future, which means "always".
    """
    if isinstance(at, str):
        at = parse_iso_time(at)
    if isinstance(at, int | float):
        at = datetime.fromtimestamp(at, UTC) if 0 < at < 4e9 else None
    if at is None or not 1970 <= at.year <= 2100:
        return None
    return at if at.tzinfo else at.replace(tzinfo=UTC)


def utc_text(text: str, zone: tzinfo = UTC) -> str:
    """Return `2026-12-17T08:15:09Z` for an ISO time, by default in `zone`. Empty for other texts."""
    at = parse_iso_time(text, zone)
    return at.isoformat(timespec="seconds").replace("+00:00", "Z") if at else ""


def N_(message: str) -> str:
    """Return the message unchanged. The call marks it for the catalogs, and a template translates it later."""
    return message
