"""CSV files for spreadsheets, and nested values as rows. Pure."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from garrison.core.spreadsheet import guard_cell

MARK = b"\xef\xbb\xbf"
"""A byte order mark, which spreadsheets on Chinese systems need to recognize UTF-8."""


def as_csv(rows: Iterable[Sequence[object]]) -> bytes:
    """Return the rows as CSV in UTF-8. Values that look like formulas become texts, because names come from outside."""
    buffer = io.StringIO()
    csv.writer(buffer).writerows([guard_cell(value) for value in row] for row in rows)
    return buffer.getvalue().encode("utf-8", "replace")


def flatten_values(values: Any, name: str = "") -> list[tuple[str, str]]:
    """Return each single value of nested objects and lists with its path: `("global.files.0.events", "9")`."""
    return list(_walk_values(values, name))


def _walk_values(values: Any, name: str) -> Iterator[tuple[str, str]]:
    pairs = (
        values.items()
        if isinstance(values, dict)
        else enumerate(values)
        if isinstance(values, list)
        else None
    )
    if pairs is None:
        yield name, "" if values is None else str(values)
        return
    for key, value in pairs:
        yield from _walk_values(value, f"{name}.{key}" if name else str(key))
