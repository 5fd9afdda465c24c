"""The conditions of a call as SQL. Pure. A caller's values are always bound.

Source: docs/protocol/http-api.md 1.6, 1.7.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from garrison.hosts.queries.kinds import HostField, HostKind
from garrison.hosts.tables import Cell
from garrison.query.checks import FieldKind
from garrison.query.list_filter import make_clause_compiler
from garrison.query.sql import SQLITE, SqlField, Statement, sql_condition
from garrison.query.syntax import DATABASE_LIST, AndCondition, Condition, Dialect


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

    def require(self, condition: Condition, at: datetime, dialect: Dialect = DATABASE_LIST) -> None:
        """Keep the rows that match a query; `at` is the present time. Errors 1407, 1408, 1412."""
        check_of = make_clause_compiler(self.kind.types, dialect, at)
        for part in condition.parts if isinstance(condition, AndCondition) else (condition,):
            text, values = sql_condition(
                part, check_of, lambda name: _sql_field(self.kind.fields[name], dialect), SQLITE
            )
            first, *rest = text.split("?")
            self.conditions.append(
                first + "".join(self.bind(value) + piece for value, piece in zip(values, rest, strict=True))
            )

    def require_text(self, search: str, fields: Iterable[HostField]) -> None:
        """Keep the rows with the text in one of the fields; with a leading `-` the other rows."""
        like = self.like(["", search.removeprefix("-"), ""])
        holds = " OR ".join(
            _of_any_element(host_field, f"{host_field.shown} {like}") for host_field in fields
        )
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


def _sql_field(compared: HostField, dialect: Dialect) -> SqlField:
    return SqlField(
        text=compared.shown,
        number=compared.sql if compared.kind in (FieldKind.NUMBER, FieldKind.DATE) else "",
        elements=Statement(compared.within) if compared.within else None,
        is_joined=not dialect.is_extended,
    )


def _of_any_element(compared: HostField, test: str) -> str:
    return f"EXISTS (SELECT 1 FROM json_each({compared.within}) e WHERE {test})" if compared.within else test
