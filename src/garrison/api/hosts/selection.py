"""The conditions of a call as SQL. Pure. A caller's values are always bound. Source: spec/api.md 1.6, 1.7."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from garrison.api.hosts.kinds import HostField, HostKind
from garrison.api.http.query import FieldKind
from garrison.api.http.query_match import date_comparison, field_kind, number_of
from garrison.ground.query import AndCondition, Clause, Condition
from garrison.hosts.tables import Cell

_WHOLE = re.compile(r"-?[0-9]{1,19}")


@dataclass(slots=True)
class RowSelection:
    """Some rows of one list: all `conditions` are true. `agents=None` means all agents, and `as_of=None` means now."""

    kind: HostKind
    agents: Sequence[int] | None
    as_of: int | None = None
    conditions: list[str] = field(default_factory=list)
    values: dict[str, Cell] = field(default_factory=dict)

    def bind(self, value: Cell) -> str:
        """Return the placeholder of a value."""
        name = f"v{len(self.values)}"
        self.values[name] = value
        return f":{name}"

    def require(self, condition: Condition, at: datetime) -> None:
        """Keep the rows that match a query; `at` is the present time. Errors 1408, 1412."""
        parts = condition.parts if isinstance(condition, AndCondition) else (condition,)
        self.conditions += [self._sql(part, at) for part in parts]

    def require_text(self, search: str, fields: Iterable[HostField]) -> None:
        """Keep the rows with the text in one of the fields; with a leading `-` the other rows."""
        like = self.like(["", search.removeprefix("-"), ""])
        holds = " OR ".join(_of_any_element(each, f"{each.shown} {like}") for each in fields)
        self.conditions.append(f"({holds}) IS {'NOT ' * search.startswith('-')}TRUE")

    def require_listening(self) -> None:
        """Keep the ports that wait for peers. Agents report no state for UDP."""
        self.conditions += [
            "(c.state = 'listening' OR c.protocol LIKE 'udp%')",
            "(c.state = 'listening' OR coalesce(r.remote_port, 0) = 0)",
        ]

    def like(self, parts: Iterable[str]) -> str:
        """Return a comparison that allows any text between the parts, and any case of ASCII letters."""
        pattern = "%".join(re.sub("[%_!]", r"!\g<0>", part) for part in parts)
        return f"LIKE {self.bind(pattern)} ESCAPE '!'"

    def _sql(self, condition: Condition, at: datetime) -> str:
        if isinstance(condition, Clause):
            field_kind(condition, self.kind.types)
            compared = self.kind.fields[condition.field]
            if condition.value == "null" and condition.op in ("=", "!="):
                return "NOT " * (condition.op == "=") + _of_any_element(
                    compared, f"{compared.sql} IS NOT NULL"
                )
            return _of_any_element(compared, self._comparison(compared, condition, at))
        # The stack of SQLite's parser has 100 places. A nested part takes the fewest when it comes first.
        parts = sorted((self._sql(part, at) for part in condition.parts), key=_depth, reverse=True)
        return f"({(' AND ' if isinstance(condition, AndCondition) else ' OR ').join(parts)})"

    def _comparison(self, compared: HostField, clause: Clause, at: datetime) -> str:
        if clause.op == "~":
            return f"{compared.shown} {self.like(['', clause.value, ''])}"
        if compared.kind is FieldKind.DATE:
            op, seconds = date_comparison(clause, at)
            return f"{compared.sql} {op} {self.bind(seconds)}"
        if compared.kind is FieldKind.NUMBER and (number := _number(clause.value)) is not None:
            return f"{compared.sql} {clause.op} {self.bind(number)}"
        return f"CAST({compared.sql} AS TEXT) {clause.op} {self.bind(clause.value)} COLLATE NOCASE"


def _depth(sql: str) -> int:
    return len(sql) - len(sql.lstrip("("))


def _number(text: str) -> float | None:
    """Whole numbers stay exact, because inodes use all 64 bits."""
    return int(text) if _WHOLE.fullmatch(text) and abs(int(text)) < 1 << 63 else number_of(text)


def _of_any_element(compared: HostField, test: str) -> str:
    return f"EXISTS (SELECT 1 FROM json_each({compared.within}) e WHERE {test})" if compared.within else test
