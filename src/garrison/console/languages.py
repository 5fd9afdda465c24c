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


def choose_language(preferred: str, accepted: str) -> str:
    """Return the chosen language, else the first available one in `Accept-Language`, else English.

    All variants of Chinese get Simplified Chinese.
    """
    if preferred in NAMES:
        return preferred
    for language_tag in _sort_languages_by_weight(accepted[:1000]):
        if language_tag.startswith("zh"):
            return CHINESE
        if language_tag.startswith("en"):
            return ENGLISH
    return ENGLISH


def _sort_languages_by_weight(accepted: str) -> Sequence[str]:
    weighted_languages = []
    for place, part in enumerate(accepted.split(",")):
        name, _, rest = part.strip().lower().partition(";")
        weight = rest.strip().removeprefix("q=")
        try:
            weighted_languages.append((-float(weight or 1), place, name))
        except ValueError:
            continue
    return [name for _, _, name in sorted(weighted_languages)]


def find_time_zone(name: str) -> tzinfo:
    """Return the time zone of that name, or UTC. Unknown names are not looked up, because browsers send them."""
    return ZoneInfo(name) if name in _known_zone_names() else UTC


@cache
def _known_zone_names() -> frozenset[str]:
    return frozenset(available_timezones())


@dataclass(frozen=True, slots=True)
class ReaderLocale:
    """A language with its catalog, and the reader's time zone."""

    code: str
    catalog: gettext.NullTranslations
    zone: tzinfo = UTC

    def text(self, message: str, values: Mapping[str, object] | Sequence[tuple[str, object]] = ()) -> str:
        """Return the translated message with its `%(name)s` filled."""
        translation = self.catalog.gettext(message)
        return translation % dict(values) if values else translation

    def number(self, value: Any, digits: int = 0) -> str:
        """Return `1,020`, or a dash for an unknown value."""
        if value is None:
            return "–"
        pattern = "#,##0" + ("." + "0" * digits if digits else "")
        return format_decimal(value, pattern, locale=_LOCALES[self.code])

    def moment(self, at: datetime | float | None) -> str:
        """Return `2026-12-17 08:15:09` in the reader's zone, or a dash for an unknown time."""
        timestamp = to_datetime(at)
        return f"{timestamp.astimezone(self.zone):%Y-%m-%d %H:%M:%S}" if timestamp else "–"

    def clock(self, at: datetime | float | None) -> str:
        """Return the time of day, `08:15`."""
        timestamp = to_datetime(at)
        return f"{timestamp.astimezone(self.zone):%H:%M}" if timestamp else "–"

    def span(self, seconds: float | None) -> str:
        """Return `3 minutes`, in the largest suitable unit, or a dash for an unknown span."""
        if seconds is None:
            return "–"
        return format_timedelta(round(max(0.0, seconds)), threshold=1.0, locale=_LOCALES[self.code])

    def ago(self, at: datetime | float | None, now: datetime) -> str:
        """Return `3 minutes ago`, or a dash for an unknown time."""
        timestamp = to_datetime(at)
        if timestamp is None:
            return "–"
        past = round(max(1.0, (now - timestamp).total_seconds()))  # nothing is "in 0 seconds"
        return format_timedelta(-past, threshold=1.0, add_direction=True, locale=_LOCALES[self.code])


def to_datetime(at: datetime | float | str | None) -> datetime | None:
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


def to_utc_text(text: str, zone: tzinfo = UTC) -> str:
    """Return `2026-12-17T08:15:09Z` for an ISO time, by default in `zone`. Empty for other texts."""
    at = parse_iso_time(text, zone)
    return at.isoformat(timespec="seconds").replace("+00:00", "Z") if at else ""


def N_(message: str) -> str:
    """Return the message unchanged. The call marks it for the catalogs, and a template translates it later."""
    return message
