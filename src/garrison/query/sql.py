"""Builds the SQL condition of a query, for SQLite and for DuckDB. Pure.

The SQL text consists only of constants and of the callers' columns. All values are parameters, so no user input can
change a statement. A condition may be NULL instead of false.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from garrison.core.text import LOWER_CASE_TWINS, fold_case
from garrison.query.checks import NUMBER, Check, Quantifier, Reading, split_like_pattern
from garrison.query.networks import build_network_regex, is_in_network
from garrison.query.syntax import AndCondition, Clause, Condition, NotCondition


class Statement(NamedTuple):
    """An SQL fragment and its parameters. `text` has one `?` placeholder for each of `values`, in the same order."""

    text: str
    values: tuple[Any, ...] = ()


def join_statements(parts: Iterable[Statement], separator: str) -> Statement:
    """Join SQL fragments with `separator`, put the result in parentheses, and concatenate their parameters."""
    texts, values = zip(*parts, strict=True)
    return Statement(
        f"({separator.join(texts)})", tuple(value for part_values in values for value in part_values)
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class SqlField:
    """The SQL expressions that read one query field.

    `text` reads the field as text. `number` reads it as a number or as Unix seconds, and is empty unless the field is
    stored as a number.
    """

    text: str
    number: str = ""
    elements: Statement | None = None
    """For a multi-valued field, the SQL that returns the list of its values.

    `text` then reads a single element, which is named `e`.
    """
    is_joined: bool = False
    """If True, `!=` matches when any one element differs, as in the joined tables of Wazuh 4.x."""
    shortcut: Callable[[Check], Statement | None] | None = None
    """Returns a cheap SQL pre-filter for a compiled clause, or None if there is none.

    The pre-filter never excludes a matching row.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class SqlDialect:
    """The SQL that differs between SQLite and DuckDB.

    `text_test` builds a text comparison from an SQL expression, an operator and an operand.
    """

    text_test: Callable[[str, str, str], Statement]
    number_in_text: str
    some_element: str


def build_sql_condition(
    condition: Condition,
    clause_compiler: Callable[[Clause], Check],
    get_sql_field: Callable[[str], SqlField],
    dialect: SqlDialect,
) -> Statement:
    """Translate a query into an SQL condition that accepts the same items as `evaluator.make_item_predicate`.

    Version comparisons are not supported.
    """
    if isinstance(condition, Clause):
        check = clause_compiler(condition)
        return _build_clause_sql(check, get_sql_field(condition.field), dialect)
    parts = [build_sql_condition(part, clause_compiler, get_sql_field, dialect) for part in condition.parts]
    # The stack of SQLite's parser has 100 places. A nested part takes the fewest when it comes first.
    parts.sort(key=lambda part: len(part.text.lstrip("(")) - len(part.text))
    whole = join_statements(parts, " AND " if isinstance(condition, AndCondition) else " OR ")
    return _negate_condition(whole) if isinstance(condition, NotCondition) else whole


def _negate_condition(condition: Statement) -> Statement:
    return Statement(f"({condition.text} IS NOT TRUE)", condition.values)


def _build_clause_sql(compiled_clause: Check, field: SqlField, dialect: SqlDialect) -> Statement:
    def for_any_element(test: Statement) -> Statement:
        if field.elements is None:
            return test
        text = dialect.some_element.format(elements=field.elements.text, test=test.text)
        return Statement(text, field.elements.values + test.values)

    exists = Statement(f"({field.number or field.text} IS NOT NULL)")
    if compiled_clause.op == "exists":
        passes = exists
    else:
        passes = join_statements(
            (
                _build_comparison_sql(compiled_clause, wanted, field, dialect)
                for wanted in compiled_clause.wanted
            ),
            " OR ",
        )
    if compiled_clause.quantifier is Quantifier.NONE:
        return _negate_condition(for_any_element(passes))
    if compiled_clause.quantifier is Quantifier.NONE_OF_SOME:
        if field.is_joined:
            return for_any_element(join_statements([exists, _negate_condition(passes)], " AND "))
        return join_statements([for_any_element(exists), _negate_condition(for_any_element(passes))], " AND ")
    shortcut = field.shortcut and field.shortcut(compiled_clause)
    return (
        join_statements([shortcut, for_any_element(passes)], " AND ") if shortcut else for_any_element(passes)
    )


def _build_comparison_sql(
    compiled_clause: Check, operand: Any, field: SqlField, dialect: SqlDialect
) -> Statement:
    if compiled_clause.reading in (Reading.NUMBER, Reading.SECONDS):
        number = field.number or dialect.number_in_text.replace("{text}", field.text)
        return Statement(f"{number} {compiled_clause.op} ?", (operand,))
    assert compiled_clause.reading in (Reading.LOWER_CASE, Reading.DATE_TEXT), compiled_clause.reading
    return dialect.text_test(field.text, compiled_clause.op, operand)


def _escape_sql_like_wildcards(text: str) -> str:
    return re.sub("[%_!]", r"!\g<0>", text)


def fold_in_sqlite(text_sql: str) -> str:
    """Return SQL for `fold_case`, for `LIKE` and `NOCASE`. These fold ASCII, so only other texts need Python."""
    raw = f"CAST({text_sql} AS BLOB)"
    return f"iif(length({raw}) > length({text_sql}), fold_case({raw}), {text_sql})"


def fold_in_duckdb(text_sql: str) -> str:
    """Return SQL for `fold_case`. Only texts beyond ASCII pay for the twins."""
    folded = f"lower({text_sql})"
    for twin, letter in LOWER_CASE_TWINS.items():
        folded = f"replace({folded}, '{twin}', '{letter}')"
    return f"if(strlen({text_sql}) > length({text_sql}), {folded}, lower({text_sql}))"


def _build_sqlite_text_comparison(column_sql: str, op: str, operand: str) -> Statement:
    if op == "in":
        return Statement(
            f"in_network({column_sql}, ?) OR {column_sql} = ? COLLATE NOCASE", (operand, operand)
        )
    column_sql = fold_in_sqlite(column_sql)
    if op in ("~", "like"):
        parts = (
            ["", _escape_sql_like_wildcards(operand), ""]
            if op == "~"
            else split_like_pattern(operand, _escape_sql_like_wildcards, "_")
        )
        return Statement(f"{column_sql} LIKE ? ESCAPE '!'", ("%".join(parts),))
    return Statement(f"CAST({column_sql} AS TEXT) {op} ? COLLATE NOCASE", (operand,))


def _build_duckdb_text_comparison(column_sql: str, op: str, operand: str) -> Statement:
    folded = fold_in_duckdb(column_sql)
    if op == "in":
        pattern = f"{build_network_regex(operand)}|{escape_for_re2(operand)}"
    elif op == "like":  # DuckDB's LIKE backtracks, and its regular expressions do not
        pattern = "(?s)" + ".*".join(split_like_pattern(operand, escape_for_re2, "."))
    else:
        return Statement(f"contains({folded}, ?)" if op == "~" else f"{folded} {op} ?", (operand,))
    return Statement(f"regexp_full_match({folded}, ?)", (pattern,))


def escape_for_re2(text: str) -> str:
    """Escape a text for literal use in a regular expression, in a way that both RE2 and Python accept."""
    return re.sub(r"[\\.^$*+?()\[\]{}|]", r"\\\g<0>", text)


SQLITE = SqlDialect(
    text_test=_build_sqlite_text_comparison,
    number_in_text="{text}",
    some_element="EXISTS (SELECT 1 FROM json_each({elements}) e WHERE {test})",
)
"""The SQL dialect of SQLite. Numbers must be stored as numbers, and the connection needs `SQLITE_FUNCTIONS`."""
SQLITE_FUNCTIONS: dict[str, Callable[..., Any]] = {
    "in_network": is_in_network,
    "fold_case": lambda text: None if text is None else fold_case(text.decode("utf-8", "replace")),
}
DUCKDB = SqlDialect(
    text_test=_build_duckdb_text_comparison,
    number_in_text=f"CASE WHEN regexp_full_match({{text}}, '{NUMBER}') THEN try_cast({{text}} AS DOUBLE) END",
    some_element="list_bool_or(list_transform({elements}, lambda e: {test}))",
)
