"""Reads the members of an alert for conditions. Pure."""

from __future__ import annotations

import re
from typing import Any

from garrison.history.columns import CHOSEN, COPIED, HASHES, RELATED
from garrison.query.evaluator import plain_text


def texts_of(alert: Any, field: str) -> list[str]:
    """Return the texts of a column of the history, or else of the member with that path."""
    if field in RELATED:
        return [text for column in RELATED[field] for text in texts_of(alert, column)]
    if field in CHOSEN:
        return next(filter(None, (_texts_at(alert, member) for member in CHOSEN[field])), [])
    if field == "related.hash":
        texts = " ".join(text for member in HASHES for text in _texts_at(alert, member))
        return re.findall("[0-9a-f]{32,128}", texts.lower())
    if field == "event.sequence":
        return [text.partition(".")[2] for text in _texts_at(alert, "id")]
    if field in COPIED:
        return _texts_at(alert, COPIED[field].member) or (["000"] if field == "agent.id" else [])
    return _texts_at(alert, "full_log" if field == "event.original" else field)


def _texts_at(alert: Any, field: str) -> list[str]:
    """Return the texts at the path `a.b`: one, those of a list, or none for a missing value, null or an object."""
    for name in field.split("."):
        if not isinstance(alert, dict):
            return []
        alert = alert.get(name)
    elements = alert if isinstance(alert, list) else [alert]
    return [
        plain_text(element)
        for element in elements
        if element is not None and not isinstance(element, dict | list)
    ]
