"""Reads the field values of an alert, for evaluating query conditions. Pure."""

from __future__ import annotations

import re
from typing import Any

from garrison.core.windows_values import EVENT_DATA
from garrison.history.columns import COALESCED_COLUMNS, COPIED_COLUMNS, HASHES, RELATED
from garrison.query.evaluator import format_query_value

INDICATORS = "indicators."
"""The start of the fields that read a member of each of an alert's hits."""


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
    if field in COALESCED_COLUMNS:
        return next(
            filter(None, (_get_texts_at_path(alert, json_path) for json_path in COALESCED_COLUMNS[field])), []
        )
    if field == "related.hash":
        texts = " ".join(text for json_path in HASHES for text in _get_texts_at_path(alert, json_path))
        return re.findall("[0-9a-f]{32,128}", texts.lower())
    if field == "event.sequence":
        return [text.partition(".")[2] for text in _get_texts_at_path(alert, "id")]
    if field in COPIED_COLUMNS:
        return _get_texts_at_path(alert, COPIED_COLUMNS[field].member) or (
            ["000"] if field == "agent.id" else []
        )
    if field.startswith(INDICATORS):
        member = field.removeprefix(INDICATORS)
        return [text for hit in list_indicator_hits(alert) for text in _get_texts_at_path(hit, member)]
    return _get_texts_at_path(alert, "full_log" if field == "event.original" else field)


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
