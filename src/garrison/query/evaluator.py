"""Evaluates a query on items in memory. Pure.

The value of a field is None, a list or tuple, or a single value. A date is an ISO text, or a float of Unix seconds.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from garrison.query.checks import (
    Check,
    Quantifier,
    Reading,
    parse_number,
    parse_unix_time,
    parse_version,
    pattern_parts,
)
from garrison.query.networks import is_in_network
from garrison.query.syntax import AndCondition, Clause, Condition, OrCondition

Test = Callable[[Any], bool]
Getter = Callable[[str], Callable[[Any], Any]]
"""Returns, once for all items, the function that reads a field of an item."""

_COMPARISONS: dict[str, Callable[[Any, Any], Any]] = {
    "=": operator.eq,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
    "~": operator.contains,
    "in": lambda text, network: text == network or is_in_network(text, network),
    "exists": lambda text, _: True,
}


def make_item_predicate(condition: Condition, check_of: Callable[[Clause], Check], getter: Getter) -> Test:
    """Return a test for whole items. Errors of `check_of` are raised at once."""
    if isinstance(condition, Clause):
        test, get = make_value_predicate(check_of(condition)), getter(condition.field)
        return lambda item: test(get(item))
    tests = [make_item_predicate(part, check_of, getter) for part in condition.parts]
    if isinstance(condition, AndCondition):
        return lambda item: all(test(item) for test in tests)
    is_wanted = isinstance(condition, OrCondition)
    return lambda item: any(test(item) for test in tests) is is_wanted


def make_value_predicate(check: Check) -> Test:
    """Return a test for the value of one field."""
    read, comparisons = _READERS[check.reading], [_make_comparison(check, wanted) for wanted in check.wanted]
    is_wanted, if_missing = check.quantifier is Quantifier.SOME, check.quantifier is Quantifier.NONE

    def passes(element: Any) -> bool:
        if (form := read(element)) is not None:
            for holds in comparisons:
                if holds(form):
                    return True
        return False

    def test(value: Any) -> bool:
        if isinstance(value, list | tuple):
            return any(map(passes, value)) is is_wanted if value else if_missing
        return if_missing if value is None else passes(value) is is_wanted

    return test


def _make_comparison(check: Check, wanted: Any) -> Callable[[Any], Any]:
    if check.op == "like":
        first, *rest = pattern_parts(wanted, re.escape, ".")
        # Atomic groups keep the time linear in the number of stars.
        tail = "".join(f"(?>.*?{part})" for part in rest[:-1]) + "".join(f".*{part}" for part in rest[-1:])
        return re.compile(first + tail, re.DOTALL).fullmatch
    holds = _COMPARISONS[check.op]
    if check.reading is Reading.NUMBER_OR_TEXT and (limit := parse_number(wanted)) is not None:
        return lambda text: (
            holds(text, wanted) if (number := parse_number(text)) is None else holds(number, limit)
        )
    return lambda form: holds(form, wanted)


def plain_text(value: Any) -> str:
    """Return a value as people write it in a query."""
    return str(value).lower() if isinstance(value, bool) else str(value)


def _format_date(value: Any) -> str:
    if isinstance(value, float):
        return datetime.fromtimestamp(value, UTC).strftime("%Y-%m-%dt%H:%M:%S+00:00")
    return str(value).lower()


_READERS: dict[Reading, Callable[[Any], Any]] = {
    Reading.LOWER_CASE: lambda value: str(value).lower(),
    Reading.DATE_TEXT: _format_date,
    Reading.EXACT_TEXT: plain_text,
    Reading.NUMBER_OR_TEXT: plain_text,
    Reading.NUMBER: lambda value: parse_number(str(value)),
    Reading.SECONDS: lambda value: value if isinstance(value, float) else parse_unix_time(str(value)),
    Reading.VERSION: lambda value: parse_version(str(value)),
}
