"""The parameter `q` of a list: the types of its fields, and the numbers of its errors. Pure.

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
    """Convert a `QueryError` into error 1407, 1409 or 1412. The array lists of 4.x know only the first."""
    try:
        yield
    except QueryError as error:
        is_operator = isinstance(error, OperatorError) and not dialect.is_plain_text
        raise Refused(
            str(error), 1409 if is_operator else 1412 if isinstance(error, DateError) else 1407
        ) from error


def parse(text: str, dialect: Dialect) -> Condition:
    """Return the tree of a query. Errors 1407, 1409."""
    with translate_query_errors(dialect):
        return parse_query(text, dialect)


def make_clause_compiler(fields: Fields, dialect: Dialect, at: datetime) -> Callable[[Clause], Check]:
    """Return the function that gives a clause its meaning in a list; it raises errors 1407 to 1409, and 1412.

    `at` is the present time.
    """

    def check(clause: Clause) -> Check:
        if clause.field not in fields:
            known = ", ".join(sorted(fields))
            raise Refused(f"the list has no field '{clause.field[:60]}'; it has {known}", 1408)
        with translate_query_errors(dialect):
            return compile_clause(clause, fields[clause.field], dialect, at)

    return check
