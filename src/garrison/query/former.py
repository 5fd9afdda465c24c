"""Reads an output's query as release 0.3.0 did, so that an upgrade changes none in silence. Pure."""

from __future__ import annotations

from garrison.query.checks import compile_record_clause
from garrison.query.syntax import FORMER_SEARCH, Condition, QueryError, iter_clauses, parse_query

_REDEFINED_FIELDS = ("timestamp", "related.user")


def parse_legacy_query(text: str) -> Condition | None:
    """Return the tree that 0.3.0 made of a query; None if it refused the text."""
    try:
        return parse_query(text, FORMER_SEARCH)
    except QueryError:
        return None


def is_evaluable(condition: Condition) -> bool:
    """Return False if a value does not fit the type of its field, as in `rule.level=ten`."""
    try:
        for clause in iter_clauses(condition):
            compile_record_clause(clause)
    except QueryError:
        return False
    return True


def has_new_meaning(text: str, condition: Condition) -> bool:
    """Return True if 0.3.0 accepted the query, whose present tree is `condition`, and selected other records."""
    former = parse_legacy_query(text)
    return former is not None and (
        former != condition or any(clause.field in _REDEFINED_FIELDS for clause in iter_clauses(former))
    )
