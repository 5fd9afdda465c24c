"""Protects CSV cells against formula injection in spreadsheets. Pure."""

from __future__ import annotations

import re

_FORMULA_START = re.compile(r'(?<![^;\t\r\n])(?=[ "]*[=+\-@])|\A(?=[\t\r\n])')
"""Matches each position where a spreadsheet could start a formula.

Spreadsheets may trim leading blanks, and in many locales they also split cells at semicolons.
"""


def escape_csv_formula(value: object) -> str:
    """Convert a value to CSV cell text that a spreadsheet cannot run as a formula.

    An apostrophe is inserted wherever a formula could begin. None becomes an empty string.
    """
    return "" if value is None else _FORMULA_START.sub("'", str(value))
