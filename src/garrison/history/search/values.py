"""Reads the field values of an alert, for evaluating query conditions. Pure."""

from __future__ import annotations

import re
from typing import Any

from garrison.core.windows_values import EVENT_DATA
from garrison.history.columns import COLUMN_NAMES, COLUMNS, IS_NORMALIZED, RELATED, Column
from garrison.core.ecs import FIELDS, NORMALIZED
from garrison.query.evaluator import format_query_value

INDICATORS = "indicators."
"""The start of the fields that read a member of each of an alert's hits."""
MAX_NUMBER = 1 << 53
"""A column has no larger number, because readers of JSON would round it."""

_NUMBER = re.compile(r"0x([0-9a-fA-F]{1,8})|([0-9]{1,20})(?:\.000000)?")


def list_indicator_hits(alert: Any) -> list[dict[str, Any]]:
    """Return the objects in the alert's `indicators`. An imported alert may have anything there."""
    hits = alert.get("indicators") if isinstance(alert, dict) else None
    return [hit for hit in hits if isinstance(hit, dict)] if isinstance(hits, list) else []


def get_field_texts(alert: Any, field: str) -> list[str]:
    """Return the alert's values for a field as strings.

    The field is the name of a history column, or a dotted JSON path.
    """
    if field in RELATED:
        return [text for column in RELATED[field] for text in get_field_texts(alert, column)]
    if field in COLUMN_NAMES:
        return _read_column(alert, COLUMNS[COLUMN_NAMES[field]]) or (["000"] if field == "agent.id" else [])
    if field == IS_NORMALIZED:
        return ["1" if _is_normalized(alert) else "0"]
    if field == "event.sequence":
        return [text.partition(".")[2] for text in _get_texts_at_path(alert, "id")]
    if field.startswith(INDICATORS):
        member = field.removeprefix(INDICATORS)
        return [text for hit in list_indicator_hits(alert) for text in _get_texts_at_path(hit, member)]
    return _get_texts_at_path(alert, "full_log" if field == "event.original" else field)


def _is_normalized(alert: Any) -> bool:
    return isinstance(alert, dict) and isinstance(alert.get(NORMALIZED), dict)


def _read_column(alert: Any, column: Column) -> list[str]:
    """Return the values that the core stores in a column (`native/src/history/alerts.rs`)."""
    if column.name not in FIELDS or _is_normalized(alert):
        return _get_texts_at_path(alert, column.members[0])
    values = (_get_texts_at_path(alert, member) for member in column.members[1:])
    if column.type == "hashes":
        return re.findall("[0-9a-f]{32,128}", " ".join(map(" ".join, values)).lower())
    if column.type == "int64":
        matches = filter(None, (_NUMBER.fullmatch(" ".join(texts)) for texts in values))
        numbers = (int(match[1], 16) if match[1] else int(match[2]) for match in matches)
        return [str(number) for number in numbers if number <= MAX_NUMBER][:1]
    return next(filter(None, values), [])


def _get_texts_at_path(alert: Any, field: str) -> list[str]:
    """Return the scalar or the list elements at a dotted JSON path as strings.

    A missing value, null or an object gives an empty list.
    """
    for name in field.split("."):
        if not isinstance(alert, dict):
            return []
        if name in alert or not field.startswith(EVENT_DATA):
            alert = alert.get(name)
        else:
            joined = name.replace(" ", "")
            alert = next((value for own, value in alert.items() if own.replace(" ", "") == joined), None)
    elements = alert if isinstance(alert, list) else [alert]
    return [
        format_query_value(element)
        for element in elements
        if element is not None and not isinstance(element, dict | list)
    ]
