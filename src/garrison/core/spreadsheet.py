"""Guards the cells of CSV files against spreadsheets, which run some texts as formulas. Pure."""

from __future__ import annotations

import re

_FORMULA_START = re.compile(r'(?<![^;\t\r\n])(?=[ "]*[=+\-@])|\A(?=[\t\r\n])')
"""A spreadsheet may trim blanks. In many countries it splits at semicolons, and then a cell can begin inside a text."""


def guard_cell(value: object) -> str:
    """Return a value as text, with an apostrophe wherever a formula could begin. None becomes empty."""
    return "" if value is None else _FORMULA_START.sub("'", str(value))
