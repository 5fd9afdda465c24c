"""Chooses a console user's language and time zone, translates texts, and formats numbers and times.

Pure except for its translation catalogs.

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
LANGUAGE_NAMES = {ENGLISH: "English", CHINESE: "简体中文"}
"""Maps each language code to the language's native name."""

_LOCALES = {ENGLISH: Locale("en"), CHINESE: Locale("zh", script="Hans")}


def choose_language(preferred: str, accept_language: str) -> str:
    """Return the code of the console's display language.

    The user's `preferred` language wins if it is supported. Otherwise the best supported language in the
    `Accept-Language` header is used, with English as the fallback.

    All variants of Chinese get Simplified Chinese.
    """
    if preferred in LANGUAGE_NAMES:
        return preferred
    for language_tag in _sort_languages_by_weight(accept_language[:1000]):
        if language_tag.startswith("zh"):
            return CHINESE
        if language_tag.startswith("en"):
            return ENGLISH
    return ENGLISH


def _sort_languages_by_weight(accept_language: str) -> Sequence[str]:
    weighted_languages = []
    for position, part in enumerate(accept_language.split(",")):
        name, _, rest = part.strip().lower().partition(";")
        weight = rest.strip().removeprefix("q=")
        try:
            weighted_languages.append((-float(weight or 1), position, name))
        except ValueError:
            continue
    return [name for _, _, name in sorted(weighted_languages)]


def find_time_zone(name: str) -> tzinfo:
    """Return the time zone called `name`, or UTC if it is unknown.

    The name comes from the browser, so it is checked before any file lookup.
    """
    return ZoneInfo(name) if name in _known_zone_names() else UTC


@cache
def _known_zone_names() -> frozenset[str]:
    return frozenset(available_timezones())


@dataclass(frozen=True, slots=True)
class ReaderLocale:
    """The user's language, translation catalog and time zone, with methods that format values for display."""

    code: str
    catalog: gettext.NullTranslations
    zone: tzinfo = UTC

    def translate(
        self, message: str, values: Mapping[str, object] | Sequence[tuple[str, object]] = ()
    ) -> str:
        """Translate `message` and fill its `%(name)s` placeholders from `values`."""
        translation = self.catalog.gettext(message)
        return translation % dict(values) if values else translation

    def format_number(self, value: Any, digits: int = 0) -> str:
        """Format a number with thousands separators, such as `1,020`. None gives a dash."""
        if value is None:
            return "–"
        pattern = "#,##0" + ("." + "0" * digits if digits else "")
        return format_decimal(value, pattern, locale=_LOCALES[self.code])

    def format_timestamp(self, value: datetime | float | None) -> str:
        """Format a time as `2026-12-17 08:15:09` in the user's time zone. An unknown time gives a dash."""
        timestamp = to_datetime(value)
        return f"{timestamp.astimezone(self.zone):%Y-%m-%d %H:%M:%S}" if timestamp else "–"

    def format_time_of_day(self, value: datetime | float | None) -> str:
        """Format the time of day as `08:15` in the user's time zone. An unknown time gives a dash."""
        timestamp = to_datetime(value)
        return f"{timestamp.astimezone(self.zone):%H:%M}" if timestamp else "–"

    def format_duration(self, seconds: float | None) -> str:
        """Format a duration in the largest suitable unit, such as `3 minutes`. None gives a dash."""
        if seconds is None:
            return "–"
        return format_timedelta(round(max(0.0, seconds)), threshold=1.0, locale=_LOCALES[self.code])

    def format_time_ago(self, value: datetime | float | None, now: datetime) -> str:
        """Format a time relative to `now`, such as `3 minutes ago`. An unknown time gives a dash."""
        timestamp = to_datetime(value)
        if timestamp is None:
            return "–"
        past = round(max(1.0, (now - timestamp).total_seconds()))  # nothing is "in 0 seconds"
        return format_timedelta(-past, threshold=1.0, add_direction=True, locale=_LOCALES[self.code])


def to_datetime(value: datetime | float | str | None) -> datetime | None:
    """Convert a datetime, an ISO time string or a Unix timestamp to a timezone-aware datetime.

    Return None if the value is None, lies before 1970, or lies so far in the future that it is only a placeholder.
    """
    if isinstance(value, str):
        value = parse_iso_time(value)
    if isinstance(value, int | float):
        value = datetime.fromtimestamp(value, UTC) if 0 < value < 4e9 else None
    if value is None or not 1970 <= value.year <= 2100:
        return None
    return value if value.tzinfo else value.replace(tzinfo=UTC)


def to_utc_text(text: str, zone: tzinfo = UTC) -> str:
    """Convert an ISO time to UTC text such as `2026-12-17T08:15:09Z`.

    A time without an offset is read in `zone`. Invalid input gives an empty string.
    """
    parsed = parse_iso_time(text, zone)
    return parsed.isoformat(timespec="seconds").replace("+00:00", "Z") if parsed else ""


def N_(message: str) -> str:
    """Mark a message for extraction into the translation catalogs, and return it unchanged.

    A template translates the message later.
    """
    return message
