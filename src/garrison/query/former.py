"""Parses an output's query as release 0.3.0 did, so that an upgrade does not silently change its meaning. Pure."""

from __future__ import annotations

from garrison.query.checks import compile_alert_query_clause
from garrison.query.syntax import FORMER_SEARCH, Condition, QueryError, iter_clauses, parse_query

_REDEFINED_FIELDS = ("timestamp", "related.user")


def parse_legacy_query(text: str) -> Condition | None:
    """Parse a query with the grammar of release 0.3.0, and return its syntax tree; None if that release refused the
    query.
    """
    try:
        return parse_query(text, FORMER_SEARCH)
    except QueryError:
        return None


def has_valid_value_types(condition: Condition) -> bool:
    """Return True if every value in the query fits the type of its field. For example, `rule.level=ten` gives False."""
    try:
        for clause in iter_clauses(condition):
            compile_alert_query_clause(clause)
    except QueryError:
        return False
    return True


def has_meaning_changed_since_legacy(text: str, condition: Condition) -> bool:
    """Return True if release 0.3.0 accepted the query but selected different records.

    `condition` is the query as parsed today.
    """
    former = parse_legacy_query(text)
    return former is not None and (
        former != condition or any(clause.field in _REDEFINED_FIELDS for clause in iter_clauses(former))
    )
