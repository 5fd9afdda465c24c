"""Builds the SQL condition of a query, for SQLite and for DuckDB. Pure.

The SQL text consists only of constants and of the callers' columns. All values are parameters, so no user input can
change a statement. A condition may be NULL instead of false.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from garrison.query.checks import NUMBER, Check, Quantifier, Reading, pattern_parts
from garrison.query.networks import is_in_network, network_pattern
from garrison.query.syntax import AndCondition, Clause, Condition, NotCondition


class Statement(NamedTuple):
    """SQL with a `?` for each of `values`, in their order."""

    text: str
    values: tuple[Any, ...] = ()


def join_statements(parts: Iterable[Statement], word: str) -> Statement:
    """Return the parts in parentheses, with `word` between them."""
    texts, values = zip(*parts, strict=True)
    return Statement(f"({word.join(texts)})", tuple(value for some in values for value in some))


@dataclass(frozen=True, slots=True, kw_only=True)
class SqlField:
    """The SQL of one field.

    `text` is its value as a text. `number` is its value as a number or as Unix seconds, if it is stored so.
    """

    text: str
    number: str = ""
    elements: Statement | None = None
    """The list of a field with several values. `text` then reads one element, `e`."""
    is_joined: bool = False
    """`!=` holds when one element differs, as in the joined tables of 4.x."""
    shortcut: Callable[[Check], Statement | None] | None = None
    """Returns a cheap condition that all matches of a check fulfill, if there is one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SqlDialect:
    """The differences between the databases. Tests take the SQL of a value, an operator and the wanted value."""

    text_test: Callable[[str, str, str], Statement]
    number_in_text: str
    some_element: str


def sql_condition(
    condition: Condition,
    check_of: Callable[[Clause], Check],
    field_of: Callable[[str], SqlField],
    dialect: SqlDialect,
) -> Statement:
    """Return the condition that accepts the same items as `evaluator.make_item_predicate`. No database here orders
    versions."""
    if isinstance(condition, Clause):
        check = check_of(condition)
        return _clause_sql(check, field_of(condition.field), dialect)
    parts = [sql_condition(part, check_of, field_of, dialect) for part in condition.parts]
    # The stack of SQLite's parser has 100 places. A nested part takes the fewest when it comes first.
    parts.sort(key=lambda part: len(part.text.lstrip("(")) - len(part.text))
    whole = join_statements(parts, " AND " if isinstance(condition, AndCondition) else " OR ")
    return _negate_condition(whole) if isinstance(condition, NotCondition) else whole


def _negate_condition(condition: Statement) -> Statement:
    return Statement(f"({condition.text} IS NOT TRUE)", condition.values)


def _clause_sql(check: Check, field: SqlField, dialect: SqlDialect) -> Statement:
    def some(test: Statement) -> Statement:
        if field.elements is None:
            return test
        text = dialect.some_element.format(elements=field.elements.text, test=test.text)
        return Statement(text, field.elements.values + test.values)

    exists = Statement(f"({field.number or field.text} IS NOT NULL)")
    if check.op == "exists":
        passes = exists
    else:
        passes = join_statements(
            (_comparison_sql(check, wanted, field, dialect) for wanted in check.wanted), " OR "
        )
    if check.quantifier is Quantifier.NONE:
        return _negate_condition(some(passes))
    if check.quantifier is Quantifier.NONE_OF_SOME:
        if field.is_joined:
            return some(join_statements([exists, _negate_condition(passes)], " AND "))
        return join_statements([some(exists), _negate_condition(some(passes))], " AND ")
    shortcut = field.shortcut and field.shortcut(check)
    return join_statements([shortcut, some(passes)], " AND ") if shortcut else some(passes)


def _comparison_sql(check: Check, wanted: Any, field: SqlField, dialect: SqlDialect) -> Statement:
    if check.reading in (Reading.NUMBER, Reading.SECONDS):
        number = field.number or dialect.number_in_text.replace("{text}", field.text)
        return Statement(f"{number} {check.op} ?", (wanted,))
    assert check.reading in (Reading.LOWER_CASE, Reading.DATE_TEXT), check.reading
    return dialect.text_test(field.text, check.op, wanted)


def _escape_like(text: str) -> str:
    return re.sub("[%_!]", r"!\g<0>", text)


def _sqlite_comparison(text: str, op: str, wanted: str) -> Statement:
    if op == "in":
        return Statement(f"in_network({text}, ?) OR {text} = ? COLLATE NOCASE", (wanted, wanted))
    if not wanted.isascii():  # SQLite itself ignores the case of ASCII letters alone
        text = f"lower_case(CAST({text} AS BLOB))"
    if op in ("~", "like"):
        parts = ["", _escape_like(wanted), ""] if op == "~" else pattern_parts(wanted, _escape_like, "_")
        return Statement(f"{text} LIKE ? ESCAPE '!'", ("%".join(parts),))
    return Statement(f"CAST({text} AS TEXT) {op} ? COLLATE NOCASE", (wanted,))


def _duckdb_comparison(text: str, op: str, wanted: str) -> Statement:
    if op == "in":
        pattern = f"{network_pattern(wanted)}|{re2_literal(wanted)}"
    elif op == "like":  # DuckDB's LIKE backtracks, and its regular expressions do not
        pattern = "(?s)" + ".*".join(pattern_parts(wanted, re2_literal, "."))
    else:
        return Statement(f"contains(lower({text}), ?)" if op == "~" else f"lower({text}) {op} ?", (wanted,))
    return Statement(f"regexp_full_match(lower({text}), ?)", (pattern,))


def re2_literal(text: str) -> str:
    """Return a regular expression for the text itself, which both RE2 and Python read."""
    return re.sub(r"[\\.^$*+?()\[\]{}|]", r"\\\g<0>", text)


SQLITE = SqlDialect(
    text_test=_sqlite_comparison,
    number_in_text="{text}",
    some_element="EXISTS (SELECT 1 FROM json_each({elements}) e WHERE {test})",
)
"""Numbers must be stored as numbers. The connection needs SQLITE_FUNCTIONS."""
SQLITE_FUNCTIONS: dict[str, Callable[..., Any]] = {
    "in_network": is_in_network,
    "lower_case": lambda text: None if text is None else text.decode("utf-8", "replace").lower(),
}
DUCKDB = SqlDialect(
    text_test=_duckdb_comparison,
    number_in_text=f"CASE WHEN regexp_full_match({{text}}, '{NUMBER}') THEN try_cast({{text}} AS DOUBLE) END",
    some_element="list_bool_or(list_transform({elements}, lambda e: {test}))",
)
