"""Compiles a query clause into a typed comparison, according to the dialect and the field's type.

Pure. Source: docs/protocol/http-api.md 1.7.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto
from functools import lru_cache
from typing import Any

from garrison.core.text import fold_case
from garrison.core.times import parse_duration, parse_iso_time
from garrison.core.windows_values import escape_value
from garrison.query.networks import MAPPED_PREFIX, is_network
from garrison.query.syntax import SEARCH, Clause, Condition, Dialect, OperatorError, QueryError, parse_query

NUMBER = r"-?[0-9]{1,30}(?:\.[0-9]{1,18})?"
_NUMBER = re.compile(NUMBER)
_STOCK_DURATION = re.compile(r"[0-9]{1,9}[dhms]?")
_REVERSED = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}
_IPV4 = re.compile(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}")


class DateError(QueryError):
    """A value in a query is not a valid date."""


class FieldKind(Enum):
    """The type of a field for comparisons."""

    TEXT = "text"
    NUMBER = "number"
    DATE = "date"
    VERSION = "version"
    MANY = "many"
    """A field with several strings, which cannot be compared with `<` or `>`."""
    ANY = "any"
    """A field of a JSON record whose type is unknown.

    It is compared as a number if the query's value is a number, and otherwise as text.
    """


class Reading(Enum):
    """The form to which a field's value is converted before the comparison.

    A value that cannot be converted fails the check.
    """

    LOWER_CASE = auto()
    DATE_TEXT = auto()
    """A date as its ISO text in lower case."""
    EXACT_TEXT = auto()
    NUMBER = auto()
    NUMBER_OR_TEXT = auto()
    SECONDS = auto()
    VERSION = auto()


class Quantifier(Enum):
    """Specifies how many of a field's values must pass a comparison.

    A field may have no value, one value, or a list of values.
    """

    SOME = auto()
    NONE = auto()
    NONE_OF_SOME = auto()
    """The field has at least one value, and none of its values passes the comparison."""


@dataclass(frozen=True, slots=True)
class Check:
    """A compiled query clause: a value passes if `value op x` is true for some `x` in `wanted`.

    `op` is a clause's operator, or `exists`.
    """

    quantifier: Quantifier
    op: str
    reading: Reading
    wanted: tuple[Any, ...]


def compile_clause(clause: Clause, kind: FieldKind, dialect: Dialect, current_time: datetime | None) -> Check:
    """Compile a `field op value` clause into a `Check` for a field of this type. Raises `QueryError`.

    Relative times such as `7d` count back from `current_time`; if that is None, they are refused.
    """
    op, value, quantifier = str(clause.op), clause.value, Quantifier.SOME
    if op == "!=":
        op, quantifier = "=", Quantifier.NONE if dialect.is_plain_text else Quantifier.NONE_OF_SOME
    if dialect.is_plain_text:
        return Check(
            quantifier, op, Reading.NUMBER_OR_TEXT if op in _REVERSED else Reading.EXACT_TEXT, (value,)
        )
    if op == "=" and value == "null":
        return Check(
            Quantifier.NONE if clause.op == "=" else Quantifier.SOME, "exists", Reading.EXACT_TEXT, ("",)
        )
    if op == "in" and not is_network(value):
        raise QueryError(f"'{value[:60]}' is not a network")
    if op == "=" and ":" in value and "/" not in value and is_network(value):
        op = "in"  # an IPv6 address has many spellings, also in the lists of 4.x
    if op == "=" or op in _REVERSED:
        if kind is FieldKind.DATE:
            op, seconds = _parse_date_comparison(op, value, dialect, current_time)
            return Check(quantifier, op, Reading.SECONDS, (seconds,))
        if kind is FieldKind.MANY and op != "=":
            raise OperatorError(f"'{op}' cannot be used with {clause.field}, which has several values")
        if kind is FieldKind.VERSION and (version := parse_version(value)) is not None:
            return Check(quantifier, op, Reading.VERSION, (version,))
        if kind is FieldKind.NUMBER or (kind is FieldKind.ANY and op != "="):
            if (number := parse_number(value)) is not None:
                return Check(quantifier, op, Reading.NUMBER, (number,))
            if kind is FieldKind.NUMBER and dialect.is_extended:
                raise QueryError(f"{clause.field} is a number, and '{value[:60]}' is not")
    spellings = list_alternative_spellings(value, op) if dialect.is_extended else (value,)
    reading = Reading.DATE_TEXT if kind is FieldKind.DATE else Reading.LOWER_CASE
    return Check(quantifier, op, reading, tuple(fold_case(text) for text in spellings))


def list_alternative_spellings(value: str, op: str) -> tuple[str, ...]:
    """Return all forms in which a query value may appear in alerts or events.

    Windows events have escapes, and write IPv4 addresses as IPv4-mapped IPv6 addresses.
    """
    if op == "=" and _IPV4.fullmatch(value):
        return value, MAPPED_PREFIX + value
    if op in _REVERSED:
        return (value,)
    if op == "like":
        return tuple(dict.fromkeys((value, value.replace("\\" * 2, "\\" * 4))))
    return tuple(dict.fromkeys((value, value.replace("\\", "\\" * 2), escape_value(value))))


def split_like_pattern(pattern: str, escape_literal: Callable[[str], str], any_character: str) -> list[str]:
    """Split a wildcard pattern at each `*`, and return the parts in another pattern syntax, such as SQL LIKE.

    `escape_literal` escapes each literal character, and `any_character` replaces each `?`.
    """
    parts = [""]
    for token in re.findall(r"\\?.", pattern, re.DOTALL):
        if token == "*":
            parts.append("")
        else:
            parts[-1] += any_character if token == "?" else escape_literal(token[-1])
    return parts


def parse_number(text: str) -> float | None:
    """Parse `text` as a decimal number, or return None if it is not one.

    Integers that fit in 64 bits, such as inodes, are returned as exact ints.
    """
    if not _NUMBER.fullmatch(text):
        return None
    return int(text) if "." not in text and abs(int(text)) < 1 << 63 else float(text)


@lru_cache(maxsize=4096)
def parse_version(text: str) -> tuple[int, ...] | None:
    """Return the numeric components of a version such as `4.14.7`, `v4.14.7` or `Wazuh v4.14.7`.

    Return None if the text has none.
    """
    match = re.search(r"([0-9]{1,9})(?:\.([0-9]{1,9}))?(?:\.([0-9]{1,9}))?", text)
    return None if match is None else tuple(int(part) for part in match.groups() if part is not None)


def parse_unix_time(text: str) -> float | None:
    """Parse an ISO 8601 date or time into Unix seconds, or return None if the text is invalid.

    A time without a zone is read as UTC.
    """
    moment = parse_iso_time(text)
    return moment.timestamp() if moment else None


def _parse_date_comparison(
    op: str, value: str, dialect: Dialect, current_time: datetime | None
) -> tuple[str, float]:
    """Convert a comparison with a date or a duration into an operator and a Unix time.

    `<1d` means "less than a day ago", so its operator becomes `>` for the Unix time.
    """
    if current_time is not None and dialect.is_extended and value == "now":
        return op, current_time.timestamp()
    if current_time is not None and (dialect.is_extended or _STOCK_DURATION.fullmatch(value)):
        with suppress(ValueError):
            return _REVERSED.get(op, op), current_time.timestamp() - parse_duration(value)
    if (seconds := parse_unix_time(value)) is None:
        span = "" if current_time is None else ", 7d"
        raise DateError(f"'{value[:40]}' is not a date; write 2026-03-01{span} or 2026-03-01T08:15:30Z")
    return op, seconds


_RECORD_KINDS = {"rule.level": FieldKind.NUMBER, "timestamp": FieldKind.DATE}
_DAY = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


def compile_alert_query_clause(clause: Clause) -> Check:
    """Compile a clause of a query about alerts or events into a `Check`. Raises `QueryError`."""
    is_equality = clause.op in ("=", "!=") and clause.value != "null"
    if is_equality and clause.field == "timestamp" and _DAY.fullmatch(clause.value):
        raise DateError(f"a day is no moment; write timestamp>={clause.value} AND timestamp<THE_NEXT_DAY")
    check = compile_clause(clause, _RECORD_KINDS.get(clause.field, FieldKind.ANY), SEARCH, None)
    if check.op == "=" and clause.field == "related.user":  # with any domain, like the filter `user`
        names = [re.sub(r"[\\*?]", r"\\\g<0>", name) for name in check.wanted]
        patterns = tuple(pattern for name in names for pattern in (name, rf"*\\{name}", f"{name}@*"))
        return Check(check.quantifier, "like", check.reading, patterns)
    return check


def parse_record_query(text: str) -> Condition:
    """Parse a query about alerts or events into its syntax tree. Raises `QueryError`."""
    return parse_query(text, SEARCH, compile_alert_query_clause)
