"""Parses the filter parameter `q` of the API's list endpoints, and maps its errors to Wazuh error codes. Pure.

Source: docs/protocol/http-api.md 1.7.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime

from garrison.core.errors import Refused
from garrison.query.checks import Check, DateError, FieldKind, compile_clause
from garrison.query.syntax import Clause, Condition, Dialect, OperatorError, QueryError, parse_query

Fields = Mapping[str, FieldKind]


@contextmanager
def translate_query_errors(dialect: Dialect) -> Iterator[None]:
    """Context manager that re-raises a `QueryError` as Wazuh API error 1407, 1409 (bad operator) or 1412 (bad date).

    The plain-text dialect reports a bad operator as 1407, as Wazuh 4.x does.
    """
    try:
        yield
    except QueryError as error:
        is_operator = isinstance(error, OperatorError) and not dialect.is_plain_text
        raise Refused(
            str(error), 1409 if is_operator else 1412 if isinstance(error, DateError) else 1407
        ) from error


def parse_q_parameter(text: str, dialect: Dialect) -> Condition:
    """Parse the API parameter `q` into a syntax tree. Raises `Refused` with Wazuh error code 1407 or 1409."""
    with translate_query_errors(dialect):
        return parse_query(text, dialect)


def make_clause_compiler(
    fields: Fields, dialect: Dialect, current_time: datetime
) -> Callable[[Clause], Check]:
    """Return a function that compiles query clauses for an API list with these fields.

    That function raises Wazuh errors 1407 to 1409, and 1412.

    Relative times such as `7d` count back from `current_time`.
    """

    def compile_list_clause(clause: Clause) -> Check:
        if clause.field not in fields:
            field_names = ", ".join(sorted(fields))
            raise Refused(f"the list has no field '{clause.field[:60]}'; it has {field_names}", 1408)
        with translate_query_errors(dialect):
            return compile_clause(clause, fields[clause.field], dialect, current_time)

    return compile_list_clause
