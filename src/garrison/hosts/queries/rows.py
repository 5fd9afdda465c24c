"""Reads selected rows from the store of host states.

SQLite filters, sorts and pages, so memory does not grow with the fleet. Conditions on shared columns are tested once
for each content. A result comes as one text, because Python's sqlite3 waits for the interpreter lock after each row.
Source: docs/decisions/034-questions-about-hosts.md.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import orjson

from garrison.core.errors import Refused
from garrison.core.rpc import Document
from garrison.hosts.queries.kinds import HostField, is_shared
from garrison.hosts.queries.match import require_match
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, from_timestamp_us
from garrison.hosts.tables import FIM_TABLES, HostTable

MAX_FEW_AGENTS = 20
"""Up to this many hosts are read whole."""

MAX_SPARSE_ROWS = 1_000_000
"""Rows that are found by their contents and then sorted."""

MAX_LOOKED_UP_PATHS = 500
"""Paths that are looked up on each host."""


class RowSpan(NamedTuple):
    """Conditions on the times of present and of former rows; an empty one takes no rows."""

    now: str
    past: str

    def sides(self) -> list[tuple[str, str]]:
        """Return `now` and `past` with their conditions, as far as they take rows."""
        return [(side, times) for side, times in self._asdict().items() if times]

    def where(self, condition: str) -> RowSpan:
        """Return the span with a further condition."""
        return RowSpan(*(times and f"({times}) AND {condition}" for times in self))


def valid_at(moment: int | None) -> RowSpan:
    """Return the span of the rows that hosts had at a moment; None means now."""
    if moment is None:
        return RowSpan("1", "")
    return RowSpan(f"r.since <= {moment:d}", f"r.since <= {moment:d} AND r.until > {moment:d}")


def require_retained(hosts: HostReader, moment: int | None) -> None:
    """Error 1412 when the rows of this moment are deleted, because an answer would lack them without a sign."""
    if moment is not None and moment < hosts.kept_since:
        raise Refused(
            f"the history of hosts begins at {from_timestamp_us(hosts.kept_since):%Y-%m-%dT%H:%M:%SZ}", 1412
        )


def apply_match(hosts: HostReader, selection: RowSelection, text: str) -> None:
    """Keep the rows that an operator's words name. Each distinct version is compared once. Error 1407."""
    if bounds := require_match(selection, text):
        rows, pair = SelectedRows(hosts, selection), "json_array(c.format, c.version)"
        version_rows = rows.fetch(
            f"SELECT DISTINCT {pair} AS item FROM packages_content c WHERE {rows.shared}"
        )
        passed = [
            version_row
            for version_row in version_rows
            if all(bound.holds(version_row[0] or "", version_row[1] or "") for bound in bounds)
        ]
        listed = selection.bind(
            json.dumps([f"{version_row[0] or ''} {version_row[1] or ''}" for version_row in passed])
        )
        selection.conditions.append(
            f"printf('%s %s', c.format, c.version) IN (SELECT value FROM json_each({listed}))"
        )


class SelectedRows:
    """The rows of a selection in one view of the store. `shared` and `own` are its conditions on contents and rows."""

    def __init__(self, hosts: HostReader, selection: RowSelection) -> None:
        require_retained(hosts, selection.as_of)
        self.selection = selection
        self.kind = selection.kind
        self.span = valid_at(selection.as_of)
        self.shared = " AND ".join(filter(is_shared, selection.conditions)) or "1"
        self.own = (
            " AND ".join(condition for condition in selection.conditions if not is_shared(condition)) or "1"
        )
        self._db = hosts.db
        at = END_OF_TIME if selection.as_of is None else selection.as_of
        self._values = selection.values | {"at": at, "agents": json.dumps(selection.agents)}
        self._is_fleet = selection.agents is None or len(selection.agents) > MAX_FEW_AGENTS
        self._sizes: dict[HostTable, tuple[int, int]] = {}

    def one(self, statement: str) -> Any:
        """Return the first value of a statement's result."""
        return self._db.execute(statement, self._values).fetchone()[0]

    def fetch(self, statement: str) -> list[Any]:
        """Return the JSON values in the column `item` of a statement's result."""
        text = self.one(f"SELECT CAST(group_concat(item) AS BLOB) FROM ({statement})") or b""
        return list(orjson.loads(f"[{text.decode('utf-8', 'replace')}]"))

    def select(self, columns: str, span: RowSpan | None = None, joined: str = "") -> str:
        """Return a statement for the columns of all rows. `{table}` in the arguments stands for the table's name."""
        parts = []
        for table in self.kind.tables:
            for side, times in (span or self.span).sides():
                source = f"{table.name}_{side} r"
                if not self._is_fleet or "c." in columns + joined + self.own:
                    source += f" CROSS JOIN {table.name}_content c ON c.content = r.content"
                where = f"{self._build_conditions(table, side)} AND ({times}) AND {self.own}"
                part = f"SELECT {columns} FROM {source} {joined} WHERE {where}".replace("{table}", table.name)
                parts.append(part.replace("r.until", str(END_OF_TIME)) if side == "now" else part)
        return " UNION ALL ".join(parts)

    @property
    def of_agents(self) -> str:
        """The condition on `r.agent`."""
        agents = self.selection.agents
        if agents is not None and len(agents) == 1:
            return f"r.agent = {agents[0]:d}"
        return "1" if agents is None else "r.agent IN (SELECT value FROM json_each(:agents))"

    def _build_conditions(self, table: HostTable, side: str) -> str:
        """Return the conditions on agents and contents. A `+` keeps SQLite from using the index of a column."""
        if not self._is_fleet or self.shared == "1":
            return f"{self.of_agents} AND {self.shared}"
        contents = f"FROM {table.name}_content c WHERE {self.shared}"
        chosen, (held, keys) = f"r.content IN (SELECT content {contents})", self._count_rows_and_keys(table)
        has_index = table not in FIM_TABLES or side == "past"
        if has_index and held <= MAX_SPARSE_ROWS:
            return f"+{self.of_agents} AND {chosen}"
        if not has_index and keys <= MAX_LOOKED_UP_PATHS:
            agents = f"SELECT agent {self._reporting_agents_sql([table])}"
            return (
                f"r.agent IN ({agents}) AND r.key IN (SELECT first_key {contents}) AND +{chosen}"
                if held
                else "0"
            )
        return f"{self.of_agents} AND +{chosen}"

    def _count_rows_and_keys(self, table: HostTable) -> tuple[int, int]:
        """Return the numbers of present rows and of keys with a selected content, on all hosts."""
        if table not in self._sizes:
            counts = f"coalesce(sum(held), 0), count(DISTINCT first_key) FROM {table.name}_content c"
            self._sizes[table] = self._db.execute(
                f"SELECT {counts} WHERE {self.shared}", self._values
            ).fetchone()
        return self._sizes[table]

    def _reporting_agents_sql(self, tables: Iterable[HostTable]) -> str:
        names = ", ".join(f"'{table.name}'" for table in tables)
        has_rows = "rows > 0" if self.selection.as_of is None else "changed > erased"
        return f"FROM host_tables r WHERE name IN ({names}) AND {self.of_agents} AND {has_rows}"

    def held(self) -> int:
        """Return the number of present rows with a selected content, on all hosts."""
        return sum(self._count_rows_and_keys(table)[0] for table in self.kind.tables)

    @property
    def is_held(self) -> bool:
        """True when the rows are exactly those that `held` counts."""
        return self.span == valid_at(None) and self.own == "1" and self.selection.agents is None

    def count(self) -> int:
        """Return the number of rows."""
        if self.span == valid_at(None) and not self.selection.conditions:
            return self.count_unfiltered()
        return self.held() if self.is_held else int(self.one(f"SELECT count(*) FROM ({self.select('1')})"))

    def count_unfiltered(self) -> int:
        """Return the number of all present rows of the selected agents."""
        return int(self.one(f"SELECT total(rows) {self._reporting_agents_sql(self.kind.tables)}"))

    def count_hosts(self) -> int:
        """Return the number of hosts with a selected row."""
        if self.span == valid_at(None) and not self.selection.conditions:
            return self.count_reporting()
        if self.selection.agents is None and self.kind.tables != FIM_TABLES and self.held() > MAX_SPARSE_ROWS:
            hosts = f"SELECT agent {self._reporting_agents_sql(self.kind.tables)}"
            first_row = self.select("1", self.span.where("r.agent = h.agent"))
            return int(self.one(f"SELECT count(*) FROM ({hosts}) h WHERE EXISTS ({first_row})"))
        return int(self.one(f"SELECT count(DISTINCT agent) FROM ({self.select('r.agent')})"))

    def count_reporting(self) -> int:
        """Return the number of selected agents that have rows of this kind; with `as_of`, that ever had some."""
        return int(self.one(f"SELECT count(DISTINCT agent) {self._reporting_agents_sql(self.kind.tables)}"))


def item_sql(fields: Mapping[str, HostField]) -> str:
    """Return the SQL of a JSON array with the values of the fields, for `build_item`."""
    values = (
        f"json((SELECT json_group_array({host_field.sql}) FROM json_each({host_field.within}) e))"
        if host_field.within
        else host_field.shown
        for host_field in fields.values()
    )
    return f"json_array({', '.join(values)})"


def build_item(names: Iterable[str], values: Sequence[Any]) -> Document:
    """Return an item without its unknown fields. Names keep their dots, except for the members of lists."""
    item: Document = {}
    for name, value in zip(names, values, strict=True):
        if type(value) is list:
            outer, _, inner = name.partition(".")
            for element, member in zip(item.setdefault(outer, [{} for _ in value]), value, strict=True):
                element[inner] = member
        elif value is not None:
            item[name] = value
    return item
