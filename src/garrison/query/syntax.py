"""The tree of a query, and its parser. Pure.

    query   := all (("," | OR) all)*
    all     := part ((";" | AND) part)*
    part    := NOT part | "(" query ")" | field op value
    op      := "=" | "!=" | "<" | "<=" | ">" | ">=" | "~"

The lists of 4.x know only a part of this; see `Dialect`. Nodes send the tree to each other, so its tags and members
must stay. A node of 0.3.0 refuses the operators and the tag that it lacks, and the search then names that node.
Source: docs/protocol/http-api.md 1.7.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Annotated, Literal, cast

from msgspec import Meta, Struct

from garrison.core.errors import GarrisonError
from garrison.query.networks import is_network

MAX_CHARS = 4096
"""Characters of a query. A longer one is refused."""
MAX_CLAUSES = 128
"""Clauses and groups of a query. One with more is refused."""
MAX_DEPTH = 16
"""Nested parentheses and NOTs. A deeper query is refused."""
MAX_FIELD_CHARS = 256
"""Characters of a field's name. A longer one is refused."""

FIELD = r"[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*"
Operator = Literal["=", "!=", "<", "<=", ">", ">=", "~", "like", "in"]


class QueryError(GarrisonError):
    """The text is no valid query."""


class OperatorError(QueryError):
    """The operator is unknown, or the list or the field does not allow it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Dialect:
    """The differences between our searches and the two kinds of lists of 4.x."""

    is_extended: bool = False
    """`>=`, `<=`, AND, OR, NOT, quotes, wildcards and networks work, and blanks around them do not count."""
    may_nest: bool = True
    """Parentheses group clauses."""
    is_plain_text: bool = False
    """Fields have no types, letter case counts, `null` is a text, and `!=` accepts a missing value."""
    is_lenient: bool = False
    """Everything between an operator and the next separator is the value, also further signs and words."""


SEARCH = Dialect(is_extended=True)
DATABASE_LIST = Dialect()
ARRAY_LIST = Dialect(may_nest=False, is_plain_text=True)
FORMER_SEARCH = Dialect(is_lenient=True)
"""The language of 0.3.0, in which the queries of an upgraded node's outputs may be written."""


class Clause(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="clause"):
    """`field op value`.

    `~` is "contains". The value of `like` is a pattern with `*`, `?` and backslash escapes. The value of `in` is a
    network or an address.
    """

    field: Annotated[str, Meta(pattern=rf"^{FIELD}\Z", max_length=MAX_FIELD_CHARS)]
    op: Operator
    value: Annotated[str, Meta(max_length=2 * MAX_CHARS)]


class AndCondition(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="every"):
    """All `parts` are true."""

    parts: Annotated[tuple[Condition, ...], Meta(min_length=1, max_length=MAX_CLAUSES)]


class OrCondition(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="some"):
    """At least one of `parts` is true."""

    parts: Annotated[tuple[Condition, ...], Meta(min_length=1, max_length=MAX_CLAUSES)]


class NotCondition(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="none"):
    """None of `parts` is true."""

    parts: Annotated[tuple[Condition, ...], Meta(min_length=1, max_length=MAX_CLAUSES)]


Condition = Clause | AndCondition | OrCondition | NotCondition


def iter_clauses(condition: Condition) -> Iterator[Clause]:
    """Yield all clauses of a tree, from left to right."""
    if isinstance(condition, Clause):
        yield condition
    else:
        for part in condition.parts:
            yield from iter_clauses(part)


def parse_query(text: str, dialect: Dialect, check: Callable[[Clause], object] | None = None) -> Condition:
    """Return the tree of a query. Raises `QueryError` with the position of the fault.

    `check` sees each clause, and may raise a `QueryError`, which then gets the position of that clause.
    """
    if len(text) > MAX_CHARS:
        raise QueryError(f"the query is longer than {MAX_CHARS} characters")
    return _QueryParser(text, dialect, check).whole()


_STOCK_OPERATORS = ("=", "!=", "<", ">", "~")
_OPERATORS = (*_STOCK_OPERATORS, "<=", ">=")
_FIELD = re.compile(FIELD)
_SIGNS = re.compile(r"[=!<>~]+")
_BLANKS = re.compile(r"\s*")
_ASIDE = re.compile(r"\([^;,()=<>~]*\)")
_WORDS = {
    word: re.compile(rf"{word}(?=[\s(]|\Z)(?!\s*[=!<>~])", re.IGNORECASE) for word in ("AND", "OR", "NOT")
}
_QUOTED = re.compile(r"""'(?:[^']|'')*+'|"(?:[^"]|"")*+\"""")
_CLAUSE_START = r"[A-Za-z_][\w.\-]*+\s*+(?:!=|[=<>~])"
_JOINED = rf"\s(?i:and|or)(?=[\s(])[\s(]*+(?:(?i:not)[\s(]++)*{_CLAUSE_START}"
_NO_VALUE_END = re.compile(r"(?!)")
_STOCK_VALUE_END = re.compile(_JOINED)
_VALUE_END = re.compile(
    rf"{_JOINED}|\s(?:AND|OR|NOT)(?=[\s(]|\Z)|\s(?:&&|\|\|)\s*\(|(?:\s|&&|\|\|){_CLAUSE_START}"
)
"""Ends a value without quotes where the writer probably means another clause, so that none becomes part of a value."""
_ALTERNATIVES = re.compile(r"\S+(?:\s+or\s+\S+)+")
_NETWORK = re.compile(r"(?:[0-9]+(?:\.[0-9]+){3}|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*)/[0-9.]+")


class _QueryParser:
    def __init__(self, text: str, dialect: Dialect, check: Callable[[Clause], object] | None) -> None:
        self._text = text
        self._dialect = dialect
        self._check = check
        self._position = 0
        self._clauses = 0

    def whole(self) -> Condition:
        condition = self._parse_or(0)
        if self._position != len(self._text):
            raise self._missing_separator_error()
        return condition

    def _parse_or(self, depth: int) -> Condition:
        groups = [self._parse_and(depth)]
        while self._consume_symbol(",") or self._consume_keyword("OR"):
            groups.append(self._parse_and(depth))
        return groups[0] if len(groups) == 1 else OrCondition(parts=tuple(groups))

    def _parse_and(self, depth: int) -> Condition:
        parts = [self._parse_operand(depth)]
        while self._consume_symbol(";") or self._consume_keyword("AND"):
            parts.append(self._parse_operand(depth))
        return parts[0] if len(parts) == 1 else AndCondition(parts=tuple(parts))

    def _parse_operand(self, depth: int) -> Condition:
        self._clauses += 1
        if self._clauses > MAX_CLAUSES:
            raise self._make_error(f"the query has more than {MAX_CLAUSES} clauses")
        if depth > MAX_DEPTH:
            raise self._make_error(f"the query nests deeper than {MAX_DEPTH}")
        if self._consume_keyword("NOT"):
            return NotCondition(parts=(self._parse_operand(depth + 1),))
        if not self._dialect.may_nest and self._text.startswith("(", self._position):
            raise self._make_error("this list does not support parentheses in queries")
        if not self._consume_symbol("("):
            return self._parse_clause()
        condition = self._parse_or(depth + 1)
        if not self._consume_symbol(")"):
            raise (
                self._unexpected_input_error("')'")
                if self._position == len(self._text)
                else self._missing_separator_error()
            )
        return condition

    def _parse_clause(self) -> Condition:
        begin = self._position
        field = self._consume_pattern(_FIELD)
        if not field or len(field) > MAX_FIELD_CHARS:
            self._position = begin
            raise self._unexpected_input_error(
                f"a field of at most {MAX_FIELD_CHARS} characters" if field else "a field"
            )
        op = self._parse_operator()
        condition: Condition
        if self._dialect.is_extended:
            condition = self._parse_extended_clause(field, op)
        else:
            end = _NO_VALUE_END if self._dialect.is_lenient else _STOCK_VALUE_END
            condition = Clause(field=field, op=op, value=self._parse_unquoted_value(end))
        if self._check is not None:
            try:
                for clause in iter_clauses(condition):
                    self._check(clause)
            except QueryError as error:
                self._position = begin
                raise self._make_error(str(error), type(error)) from error
        return condition

    def _parse_operator(self) -> Operator:
        known = _OPERATORS if self._dialect.is_extended else _STOCK_OPERATORS
        self._skip_blanks()
        begin, signs = self._position, self._consume_pattern(_SIGNS)
        if not self._dialect.is_extended:  # 4.x reads two signs at most
            signs = signs[: 1 if self._dialect.is_lenient and not signs.startswith("!=") else 2]
            self._position = begin + len(signs)
        if signs in known:
            return cast(Operator, signs)
        self._position = begin
        if not signs:
            raise self._unexpected_input_error(f"one of {' '.join(known)}")
        advice = ", and put a value that begins with such a sign in quotes" * self._dialect.is_extended
        raise self._make_error(
            f"'{signs[:8]}' is not an operator here; write one of {' '.join(known)}{advice}", OperatorError
        )

    def _parse_extended_clause(self, field: str, op: Operator) -> Condition:
        self._skip_blanks()
        begin = self._position
        quote = self._text[begin] if self._text.startswith(("'", '"'), begin) else ""
        if quote:
            if not (quoted := self._consume_pattern(_QUOTED)):
                raise self._make_error("this quote is not closed")
            value = quoted[1:-1].replace(quote * 2, quote)
        elif _SIGNS.match(self._text, begin):
            raise self._make_error("put a value that begins with such a sign in quotes", OperatorError)
        else:
            value = self._parse_unquoted_value(_VALUE_END).rstrip()
        try:
            if not quote and op in ("=", "!=") and _ALTERNATIVES.fullmatch(value):
                raise QueryError(
                    f"repeat the field, as in {field}=a OR {field}=b, or put the value in quotes"
                )
            return _build_condition(field, op, value, quote)
        except QueryError as error:
            self._position = begin
            raise self._make_error(str(error)) from error

    def _parse_unquoted_value(self, end: re.Pattern[str]) -> str:
        """Return the value up to the next separator. Separators inside balanced [ ] belong to the value.

        So do plain parentheses within it, as in `os.version=12 (bookworm)`, which 4.14.7 accepts too.
        """
        begin, depth, last_bracket = self._position, 0, self._text.rfind("]")
        while self._position < len(self._text):
            sign = self._text[self._position]
            if sign == "[" and self._position < last_bracket:
                depth += 1
            elif sign == "]" and depth:
                depth -= 1
            elif not depth and self._position > begin and (aside := _ASIDE.match(self._text, self._position)):
                self._position = aside.end() - 1
            elif not depth and (sign in ";,()" or end.match(self._text, self._position)):
                break
            self._position += 1
        if begin == self._position:
            raise self._unexpected_input_error("a value")
        return self._text[begin : self._position]

    def _consume_pattern(self, pattern: re.Pattern[str]) -> str:
        match = pattern.match(self._text, self._position)
        if match is None:
            return ""
        self._position = match.end()
        return match[0]

    def _skip_blanks(self) -> None:
        if self._dialect.is_extended:
            self._consume_pattern(_BLANKS)

    def _consume_symbol(self, sign: str) -> bool:
        self._skip_blanks()
        is_there = self._text.startswith(sign, self._position)
        self._position += is_there
        return is_there

    def _consume_keyword(self, word: str) -> bool:
        self._skip_blanks()
        return self._dialect.is_extended and bool(self._consume_pattern(_WORDS[word]))

    def _missing_separator_error(self) -> QueryError:
        if self._dialect.is_extended:
            return self._unexpected_input_error("AND or OR (put a value with such text in quotes)")
        return self._unexpected_input_error("';' for and, or ',' for or")

    def _unexpected_input_error(self, what: str) -> QueryError:
        rest = self._text[self._position : self._position + 20] or "the end"
        return self._make_error(f"expected {what}, found '{rest}'")

    def _make_error(self, reason: str, kind: type[QueryError] = QueryError) -> QueryError:
        return kind(f"at character {self._position + 1} of the query: {reason}")


def _build_condition(field: str, op: Operator, value: str, quote: str) -> Condition:
    """Return the tree of one clause of a search. Single quotes switch wildcards and networks off."""
    is_equality, is_literal = op in ("=", "!="), quote == "'"
    if op == "~" and "*" in value and not is_literal:
        return Clause(field=field, op="like", value=f"*{_escape_characters(value, '?')}*")
    if is_equality and not is_literal and _has_spellings(value):
        clause = Clause(field=field, op="in", value=value)
    elif is_equality and ((quote and value == "null") or (not is_literal and re.search(r"[*?]", value))):
        clause = Clause(field=field, op="like", value=_escape_characters(value))
    elif op == "~" and not is_literal and _NETWORK.fullmatch(value):
        raise QueryError(f"write {field}={value} for a network, or put the text in single quotes")
    else:
        return Clause(field=field, op=op, value=value)
    if op == "=":
        return clause
    return AndCondition(parts=(Clause(field=field, op="!=", value="null"), NotCondition(parts=(clause,))))


def _escape_characters(value: str, signs: str = "") -> str:
    return re.sub(rf"[\\{signs}]", r"\\\g<0>", value)


def _has_spellings(value: str) -> bool:
    """Return True for a network, and for an IPv6 address, because that has many spellings."""
    if is_network(value):
        return "/" in value or ":" in value
    if _NETWORK.fullmatch(value):
        raise QueryError(f"'{value[:60]}' is not a network; write 10.0.0.0/8 or 2001:db8::/32")
    return False
