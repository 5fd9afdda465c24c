"""The parameter `q`: its two dialects and the types of its fields. Pure.

One parser serves two dialects. *Database* lists ignore letter case, allow nested parentheses, and know null, dates,
versions and numbers by column. *Array* lists compare plain text: an OR of AND-groups, and letter case counts.
Source: spec/api.md 1.7.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum

from garrison.api.http.errors import failure
from garrison.ground.query import Clause, Condition, QueryError, parse_query


class FieldKind(Enum):
    """The type of a field for comparisons."""

    TEXT = "text"
    NUMBER = "number"
    DATE = "date"
    VERSION = "version"
    MANY = "many"


Fields = Mapping[str, FieldKind]


def parse(text: str, *, is_database: bool) -> Condition:
    """Parse a query; error 1407."""
    try:
        return parse_query(text, may_nest=is_database)
    except QueryError as error:
        raise failure(1407, str(error)) from error


def clauses(node: Condition) -> list[Clause]:
    """All clauses of the tree, from left to right."""
    if isinstance(node, Clause):
        return [node]
    return [clause for part in node.parts for clause in clauses(part)]
