"""Parses the queries of the API's parameter `q` and of an output's `<query>`. Pure.

    q       := clause (sep clause)*          sep: ";" = AND (binds tighter), "," = OR
    clause  := field op value | "(" q ")"    op: "=" "!=" "<" ">" "~"

Source: spec/api.md 1.7.
"""

from __future__ import annotations

import re
from typing import Annotated

from msgspec import Meta, Struct

from garrison.ground.errors import GarrisonError

MAX_CHARS = 4096
"""Halving it refuses queries with long lists of ids; doubling it doubles the time to parse one."""

MAX_CLAUSES = 128
"""Half of it refuses more generated queries; twice as many double the time for each item of a list."""

MAX_DEPTH = 16
"""Half of it refuses more nested queries; twice as deep uses twice the stack."""

MAX_FIELD_CHARS = 256
"""Half of it refuses deeply nested fields of JSON logs; twice as many find no further real field."""


class QueryError(GarrisonError):
    """The text is no valid query."""


class Clause(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="clause"):
    """`field op value`. `op` is =, !=, <, > or ~ (contains)."""

    field: Annotated[
        str, Meta(pattern=r"^[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*\Z", max_length=MAX_FIELD_CHARS)
    ]
    op: Annotated[str, Meta(pattern=r"^(?:=|!=|<|>|~)\Z")]
    value: Annotated[str, Meta(max_length=MAX_CHARS)]


class AndCondition(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="every"):
    """All `parts` are true."""

    parts: Annotated[tuple[Condition, ...], Meta(min_length=1, max_length=MAX_CLAUSES)]


class OrCondition(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, tag="some"):
    """At least one of `parts` is true."""

    parts: Annotated[tuple[Condition, ...], Meta(min_length=1, max_length=MAX_CLAUSES)]


Condition = Clause | AndCondition | OrCondition


_FIELD = re.compile(r"[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*")
_ASIDE = re.compile(r"\([^;,()=<>~]*\)")
_OP = re.compile(r"!=|[=<>~]")


def parse_query(text: str, *, may_nest: bool = True) -> Condition:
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

    def whole(self) -> Condition:
        node = self._any(0)
        if self._position != len(self._text):
            raise self._error("a separator")
        return node

    def _any(self, depth: int) -> Condition:
        groups = [self._all(depth)]
        while self._takes(","):
            groups.append(self._all(depth))
        return groups[0] if len(groups) == 1 else OrCondition(parts=tuple(groups))

    def _all(self, depth: int) -> Condition:
        parts = [self._clause(depth)]
        while self._takes(";"):
            parts.append(self._clause(depth))
        return parts[0] if len(parts) == 1 else AndCondition(parts=tuple(parts))

    def _takes(self, sign: str) -> bool:
        if self._text.startswith(sign, self._position):
            self._position += 1
            return True
        return False

    def _clause(self, depth: int) -> Condition:
        self._clauses += 1
        if self._clauses > MAX_CLAUSES:
            raise QueryError(f"the query has more than {MAX_CLAUSES} clauses")
        if self._text.startswith("(", self._position):
            return self._nested(depth)
        return self._plain()

    def _nested(self, depth: int) -> Condition:
        if not self._may_nest:
            raise QueryError("this list does not support parentheses in queries")
        if depth >= MAX_DEPTH:
            raise QueryError(f"the query nests deeper than {MAX_DEPTH}")
        self._position += 1
        node = self._any(depth + 1)
        if not self._takes(")"):
            raise self._error("')'")
        return node

    def _plain(self) -> Clause:
        begin = self._position
        field = _FIELD.match(self._text, begin)
        op = _OP.search(self._text, begin)
        if op is None or op.start() == begin:
            raise self._error("a field and one of = != < > ~")
        if field is None or field.end() != op.start():
            raise self._error("a field and one of = != < > ~")
        if len(field.group()) > MAX_FIELD_CHARS:
            raise self._error(f"a field of at most {MAX_FIELD_CHARS} characters")
        self._position = op.end()
        return Clause(field=field.group(), op=op.group(), value=self._value())

    def _value(self) -> str:
        """The value up to the next separator. Separators inside balanced [ ] belong to the value.

        So do plain parentheses within it, as in `os.version=12 (bookworm)`, which 4.14.7 accepts too.
        """
        begin, depth = self._position, 0
        while self._position < len(self._text):
            sign = self._text[self._position]
            if sign == "[" and "]" in self._text[self._position :]:
                depth += 1
            elif sign == "]" and depth:
                depth -= 1
            elif not depth and self._position > begin and (aside := _ASIDE.match(self._text, self._position)):
                self._position = aside.end() - 1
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
