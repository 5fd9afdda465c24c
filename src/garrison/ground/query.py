"""Parses the queries of the API's parameter `q` and of an output's `<query>`. Pure.

    q       := clause (sep clause)*          sep: ";" = AND (binds tighter), "," = OR
    clause  := field op value | "(" q ")"    op: "=" "!=" "<" ">" "~"

Source: spec/api.md 1.7.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from garrison.ground.errors import GarrisonError

MAX_CHARS = 4096
"""Half of it refuses queries with long lists of ids; twice as long doubles the time to parse one."""

MAX_CLAUSES = 128
"""Half of it refuses more generated queries; twice as many double the time for each item of a list."""

MAX_DEPTH = 16
"""Half of it refuses more nested queries; twice as deep uses twice the stack."""


class QueryError(GarrisonError):
    """The text is no valid query."""


@dataclass(frozen=True, slots=True)
class QueryClause:
    """One condition: `field op value`."""

    field: str
    op: str
    value: str


@dataclass(frozen=True, slots=True)
class AllClauses:
    """A node that holds when all of its parts hold."""

    parts: tuple[QueryNode, ...]


@dataclass(frozen=True, slots=True)
class AnyClause:
    """A node that holds when at least one part holds."""

    parts: tuple[QueryNode, ...]


QueryNode = QueryClause | AllClauses | AnyClause

_FIELD = re.compile(r"[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*")
_OP = re.compile(r"!=|[=<>~]")


def parse_query(text: str, *, may_nest: bool = True) -> QueryNode:
    """Return the tree of a query. Raises `QueryError`."""
    if len(text) > MAX_CHARS:
        raise QueryError(f"the query is longer than {MAX_CHARS} characters")
    return _QueryParser(text, may_nest).whole()


class _QueryParser:
    def __init__(self, text: str, may_nest: bool) -> None:
        self._text = text
        self._may_nest = may_nest
        self._position = 0
        self._clauses = 0

    def whole(self) -> QueryNode:
        node = self._any(0)
        if self._position != len(self._text):
            raise self._error("a separator")
        return node

    def _any(self, depth: int) -> QueryNode:
        groups = [self._all(depth)]
        while self._takes(","):
            groups.append(self._all(depth))
        return groups[0] if len(groups) == 1 else AnyClause(tuple(groups))

    def _all(self, depth: int) -> QueryNode:
        parts = [self._clause(depth)]
        while self._takes(";"):
            parts.append(self._clause(depth))
        return parts[0] if len(parts) == 1 else AllClauses(tuple(parts))

    def _takes(self, sign: str) -> bool:
        if self._text.startswith(sign, self._position):
            self._position += 1
            return True
        return False

    def _clause(self, depth: int) -> QueryNode:
        self._clauses += 1
        if self._clauses > MAX_CLAUSES:
            raise QueryError(f"the query has more than {MAX_CLAUSES} clauses")
        if self._text.startswith("(", self._position):
            return self._nested(depth)
        return self._plain()

    def _nested(self, depth: int) -> QueryNode:
        if not self._may_nest:
            raise QueryError("this list does not support parentheses in queries")
        if depth >= MAX_DEPTH:
            raise QueryError(f"the query nests deeper than {MAX_DEPTH}")
        self._position += 1
        node = self._any(depth + 1)
        if not self._takes(")"):
            raise self._error("')'")
        return node

    def _plain(self) -> QueryClause:
        begin = self._position
        field = _FIELD.match(self._text, begin)
        op = _OP.search(self._text, begin)
        if op is None or op.start() == begin:
            raise self._error("a field and one of = != < > ~")
        if field is None or field.end() != op.start():
            raise self._error("a field and one of = != < > ~")
        self._position = op.end()
        return QueryClause(field.group(), op.group(), self._value())

    def _value(self) -> str:
        """The value up to the next separator. Separators inside balanced [ ] belong to the value."""
        begin, depth = self._position, 0
        while self._position < len(self._text):
            sign = self._text[self._position]
            if sign == "[" and "]" in self._text[self._position :]:
                depth += 1
            elif sign == "]" and depth:
                depth -= 1
            elif not depth and sign in ";,()":
                break
            self._position += 1
        if begin == self._position:
            raise self._error("a value")
        return self._text[begin : self._position]

    def _error(self, expected: str) -> Exception:
        found = self._text[self._position : self._position + 20] or "the end"
        return QueryError(
            f"at character {self._position + 1} of the query: expected {expected}, found '{found}'"
        )
