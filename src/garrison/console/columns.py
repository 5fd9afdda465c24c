"""The columns of a list, which the user selects and sorts. Pure.

    /agents?column=name&column=os.name&sort=-os.name

The choice is part of the address, so a link or a saved search keeps it. A page declares its columns, calls
`choose_columns`, and uses the macros of `columns.html`. The API sorts, so an order holds for all pages of the list.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from garrison.console.visit import FormFields
from garrison.core.windows_values import join_field_name

MAX_ADDED_COLUMNS = 6
"""Columns for fields that the page does not declare. The list says so when it leaves further ones out."""

FIELD_NAME = re.compile(r"[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*")


@dataclass(frozen=True, slots=True)
class Column:
    """One column. `name` is its field in the API, and `title` an untranslated text, or "" to show the name."""

    name: str
    title: str = ""
    is_default: bool = True
    is_required: bool = False
    is_sortable: bool = True
    is_descending_first: bool = False
    """True if the first click sorts from high to low, as for times and levels."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ColumnChoice:
    """The shown columns, those that the menu offers, and the names in the address that are not shown."""

    shown: Sequence[Column]
    offered: Sequence[Column]
    refused: Sequence[str]
    sort: str
    """A field, with `-` in front for descending order."""
    takes_any_field: bool

    @property
    def names(self) -> list[str]:
        """The fields of the shown columns."""
        return [column.name for column in self.shown]


def choose_columns(
    query: FormFields, declared: Sequence[Column], *, default_sort: str = "", takes_any_field: bool = False
) -> ColumnChoice:
    """Return the columns that the address selects, in the declared order. Other fields stand before the last column."""
    names = list(dict.fromkeys(filter(None, map(str.strip, query.get_all("column")))))
    known = {column.name for column in declared}
    others = [name for name in names if name not in known]
    added = [
        name
        for name in others
        if takes_any_field and len(name) <= 128 and FIELD_NAME.fullmatch(join_field_name(name))
    ]
    added = added[:MAX_ADDED_COLUMNS]
    offered = [*declared[:-1], *map(Column, added), declared[-1]]
    return ColumnChoice(
        shown=[
            column
            for column in offered
            if column.is_required or (column.name in names if names else column.is_default)
        ],
        offered=offered,
        refused=[name[:128] for name in others if name not in added][:MAX_ADDED_COLUMNS],
        sort=query["sort"] or default_sort,
        takes_any_field=takes_any_field,
    )
