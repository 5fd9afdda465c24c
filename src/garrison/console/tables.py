"""Encodes CSV files for spreadsheets, and flattens nested JSON values into table rows. Pure."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from garrison.core.spreadsheet import escape_csv_formula

UTF8_BOM = b"\xef\xbb\xbf"
"""A byte order mark, which spreadsheets on Chinese systems need to recognize UTF-8."""


def encode_csv(rows: Iterable[Sequence[object]]) -> bytes:
    """Encode the rows as UTF-8 CSV.

    Values that look like spreadsheet formulas are escaped, because they may come from untrusted sources.
    """
    buffer = io.StringIO()
    csv.writer(buffer).writerows([escape_csv_formula(value) for value in row] for row in rows)
    return buffer.getvalue().encode("utf-8", "replace")


def flatten_to_dotted_paths(values: Any, prefix: str = "") -> list[tuple[str, str]]:
    """Flatten nested objects and lists into (dotted path, value) pairs, such as `("global.files.0.events", "9")`."""
    return list(_iter_dotted_paths_and_values(values, prefix))


def _iter_dotted_paths_and_values(values: Any, prefix: str) -> Iterator[tuple[str, str]]:
    pairs = (
        values.items()
        if isinstance(values, dict)
        else enumerate(values)
        if isinstance(values, list)
        else None
    )
    if pairs is None:
        yield prefix, "" if values is None else str(values)
        return
    for key, value in pairs:
        yield from _iter_dotted_paths_and_values(value, f"{prefix}.{key}" if prefix else str(key))
