"""Compares items with the tree of a query, for database lists and for array lists. Pure. Source: spec/api.md 1.7."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from garrison.api.http.errors import failure
from garrison.api.http.formats import moment, version_of
from garrison.api.http.query import FieldKind, Fields
from garrison.ground.query import AndCondition, Clause, Condition

Test = Callable[[Any], bool]


Get = Callable[[Any], Any]
"""Reads one field of an item; None when it has none. A date may be a text, or seconds since 1970."""


_DURATION = re.compile(r"(\d{1,9})([dhms]?)")


def field_reader(field: str) -> Get:
    """Reads a field of items that are functions from a field's name to its value."""
    return lambda read: read(field)


def item_test(
    node: Condition,
    fields: Fields,
    *,
    is_database: bool,
    at: datetime,
    getter: Callable[[str], Get] = field_reader,
) -> Test:
    """A test for items, compiled from the tree.

    `at` is the present time. `getter` returns, once for all items, the function that reads a field. Errors 1408,
    1409, 1412.
    """
    if isinstance(node, Clause):
        test, get = value_test(node, fields, is_database=is_database, at=at), getter(node.field)
        return lambda item: test(get(item))
    tests = [item_test(part, fields, is_database=is_database, at=at, getter=getter) for part in node.parts]
    if isinstance(node, AndCondition):
        return lambda item: all(test(item) for test in tests)
    return lambda item: any(test(item) for test in tests)


def value_test(clause: Clause, fields: Fields, *, is_database: bool, at: datetime) -> Test:
    """A test for the value of the clause's field, which is None when an item has none. Errors as above."""
    return (_database if is_database else _array)(clause, field_kind(clause, fields), at)


def field_kind(clause: Clause, fields: Fields) -> FieldKind:
    """The type of the clause's field; error 1408."""
    if clause.field not in fields:
        known = ", ".join(sorted(fields))
        raise failure(1408, f"the list has no field '{clause.field[:60]}'; it has {known}")
    return fields[clause.field]


def _database(clause: Clause, kind: FieldKind, at: datetime) -> Test:
    op, value = clause.op, clause.value
    if value == "null" and op in ("=", "!="):
        return lambda found: (found in (None, [], ())) is (op == "=")
    if kind is FieldKind.MANY:
        return _many(clause)
    if op == "~":
        wanted = value.lower()
        return lambda found: found is not None and wanted in _text(found).lower()
    if kind is FieldKind.DATE:
        return _compare(*date_comparison(clause, at), _seconds)
    if kind is FieldKind.VERSION:
        return _version(clause)
    if kind is FieldKind.NUMBER:
        return _number(clause)
    return _compare(op, value.lower(), _lower)


def _many(clause: Clause) -> Test:
    op, wanted = clause.op, clause.value.lower()
    if op in "<>":
        raise failure(1409, f"'{op}' cannot be used with {clause.field}, which has several values")

    def test(found: Any) -> bool:
        each = [str(one).lower() for one in found or ()]
        if op == "!=":
            return bool(each) and wanted not in each
        return wanted in each if op == "=" else any(wanted in one for one in each)

    return test


_HOLDS: Mapping[str, Callable[[Any, Any], Any]] = {
    "=": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    ">": operator.gt,
}


def _compare(op: str, wanted: Any, read_as: Callable[[Any], Any]) -> Test:
    """A comparison that is false for None."""
    holds, is_not = _HOLDS[op], op == "!="

    def test(found: Any) -> bool:
        if found is None:
            return False
        value = read_as(found)
        return is_not if value is None else bool(holds(value, wanted))

    return test


def _lower(found: Any) -> str:
    return str(found).lower()


def _number(clause: Clause) -> Test:
    wanted = number_of(clause.value)
    if wanted is None:
        return _compare(clause.op, clause.value.lower(), _lower)
    return _compare(clause.op, wanted, lambda found: number_of(str(found)))


def _version(clause: Clause) -> Test:
    wanted = version_of(clause.value)
    if wanted is None:
        return _compare(clause.op, clause.value.lower(), _lower)
    return _compare(clause.op, wanted, lambda found: version_of(str(found)))


def number_of(text: str) -> float | None:
    """The decimal number in `text`; None for anything else, infinities and huge numbers included."""
    if len(text) < 19 and text.isascii() and text.isdigit():
        return float(text)
    return float(text) if re.fullmatch(r"-?\d{1,18}(?:\.\d{1,18})?", text, re.ASCII) else None


def date_comparison(clause: Clause, at: datetime) -> tuple[str, float]:
    """The operator and the Unix time of a clause; error 1412. `<1d` means "less than a day ago", so a later time."""
    op = clause.op
    duration = _DURATION.fullmatch(clause.value)
    if duration is not None:
        factor = {"d": 86400, "h": 3600, "m": 60}.get(duration.group(2), 1)
        wanted = at.timestamp() - int(duration.group(1)) * factor
        op = {"<": ">", ">": "<"}.get(op, op)
    else:
        wanted = instant(clause.value).timestamp()
    return op, wanted


def _seconds(found: Any) -> float:
    return found if isinstance(found, float) else instant(str(found)).timestamp()


def _text(found: Any) -> str:
    return (moment(found) or "") if isinstance(found, float) else str(found)


def instant(text: str) -> datetime:
    """Parse an ISO text, `YYYY-MM-DD` or `YYYY-MM-DD HH:MM:SS`, as UTC; error 1412 for anything else."""
    try:
        found = datetime.fromisoformat(text)
        return found.replace(tzinfo=UTC) if found.tzinfo is None else found.astimezone(UTC)
    except (ValueError, OverflowError):
        raise failure(
            1412, f"'{text[:40]}' is not a date; write 2026-03-01, 2026-03-01T08:15:30Z or 7d"
        ) from None


def _array(clause: Clause, kind: FieldKind, at: datetime) -> Test:
    op, wanted = clause.op, clause.value

    def test(found: Any) -> bool:
        if isinstance(found, list | tuple):
            each = [plain_text(one) for one in found]
            if op == "!=":
                return wanted not in each
            return any(_holds(one, op, wanted) for one in each)
        if found is None:
            return op == "!="
        return _holds(plain_text(found), op, wanted)

    return test


def plain_text(value: Any) -> str:
    """The text of a value as people write it in a query."""
    return str(value).lower() if isinstance(value, bool) else str(value)


def _holds(found: str, op: str, wanted: str) -> bool:
    match op:
        case "=":
            return found == wanted
        case "!=":
            return found != wanted
        case "~":
            return wanted in found
    mine, theirs = number_of(found), number_of(wanted)
    if mine is not None and theirs is not None:
        return mine < theirs if op == "<" else mine > theirs
    return found < wanted if op == "<" else found > wanted
