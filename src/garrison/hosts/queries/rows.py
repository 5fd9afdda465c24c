"""Reads selected rows from the store of host states.

SQLite filters, sorts and pages, so memory does not grow with the fleet. Conditions on columns that hosts share are
tested once per distinct set of values. Each result is fetched as one string, because Python's sqlite3 reacquires the
GIL after every row.
Source: docs/decisions/034-questions-about-hosts.md.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import orjson

from garrison.core.errors import Refused
from garrison.core.rpc import Document
from garrison.hosts.queries.kinds import HostField, sql_uses_only_shared_columns
from garrison.hosts.queries.match import add_search_term_filter
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, from_timestamp_us
from garrison.hosts.tables import FIM_TABLES, HostTable

MAX_AGENTS_FOR_DIRECT_SCAN = 20
"""Maximum number of agents for which a query scans each agent's rows directly.

For more agents, the query first searches the table of shared column values.
"""

MAX_SPARSE_ROWS = 1_000_000
"""Maximum number of matching rows for which a query uses the content index and sorts afterwards."""

MAX_LOOKED_UP_PATHS = 500
"""Maximum number of matching file paths that a query looks up individually on each host."""


class RowSpan(NamedTuple):
    """SQL time conditions for the table of current rows (`now`) and the table of former rows (`past`).

    An empty condition skips that table.
    """

    now: str
    past: str

    def table_conditions(self) -> list[tuple[str, str]]:
        """Return a (table suffix, SQL time condition) pair for each table that must be queried.

        The suffix is `now` for current rows and `past` for former rows.
        """
        return [(side, times) for side, times in self._asdict().items() if times]

    def with_condition(self, condition: str) -> RowSpan:
        """Return a copy with an additional SQL condition for both the current and the former rows."""
        return RowSpan(*(times and f"({times}) AND {condition}" for times in self))


def build_time_conditions_as_of(timestamp_us: int | None) -> RowSpan:
    """Return the time conditions that select the rows valid at `timestamp_us`; None selects the current rows."""
    if timestamp_us is None:
        return RowSpan("1", "")
    return RowSpan(
        f"r.since <= {timestamp_us:d}", f"r.since <= {timestamp_us:d} AND r.until > {timestamp_us:d}"
    )


def require_time_within_retention(hosts: HostReader, timestamp_us: int | None) -> None:
    """Raise `Refused` (code 1412) if `timestamp_us` is older than the retained host history.

    A query for that time would silently return incomplete results.
    """
    if timestamp_us is not None and timestamp_us < hosts.kept_since:
        raise Refused(
            f"the history of hosts begins at {from_timestamp_us(hosts.kept_since):%Y-%m-%dT%H:%M:%SZ}", 1412
        )


def filter_by_search_term(hosts: HostReader, selection: RowSelection, search_term: str) -> None:
    """Restrict the selection to the rows that match the search term, including its package version bounds.

    Raises `Refused` (code 1407) for an invalid term.
    """
    if bounds := add_search_term_filter(selection, search_term):
        rows, pair = SelectedRows(hosts, selection), "json_array(c.format, c.version)"
        version_rows = rows.fetch_json_items(
            f"SELECT DISTINCT {pair} AS item FROM packages_content c WHERE {rows.content_condition}"
        )
        passed = [
            version_row
            for version_row in version_rows
            if all(bound.is_satisfied_by(version_row[0] or "", version_row[1] or "") for bound in bounds)
        ]
        listed = selection.bind_sql_parameter(
            json.dumps([f"{version_row[0] or ''} {version_row[1] or ''}" for version_row in passed])
        )
        selection.conditions.append(
            f"printf('%s %s', c.format, c.version) IN (SELECT value FROM json_each({listed}))"
        )


class SelectedRows:
    """Queries the rows of a `RowSelection` in one snapshot of the host store.

    `content_condition` applies to shared contents, and `row_condition` to each host's rows.
    """

    def __init__(self, hosts: HostReader, selection: RowSelection) -> None:
        require_time_within_retention(hosts, selection.as_of)
        self.selection = selection
        self.kind = selection.kind
        self.span = build_time_conditions_as_of(selection.as_of)
        self.content_condition = (
            " AND ".join(filter(sql_uses_only_shared_columns, selection.conditions)) or "1"
        )
        self.row_condition = (
            " AND ".join(
                condition for condition in selection.conditions if not sql_uses_only_shared_columns(condition)
            )
            or "1"
        )
        self._db = hosts.db
        timestamp_us = END_OF_TIME if selection.as_of is None else selection.as_of
        self._values = selection.values | {"at": timestamp_us, "agents": json.dumps(selection.agents)}
        self._is_fleet = selection.agents is None or len(selection.agents) > MAX_AGENTS_FOR_DIRECT_SCAN
        self._sizes: dict[HostTable, tuple[int, int]] = {}

    def fetch_scalar(self, statement: str) -> Any:
        """Run the SQL statement, and return the first column of its first row."""
        return self._db.execute(statement, self._values).fetchone()[0]

    def fetch_json_items(self, statement: str) -> list[Any]:
        """Run the SQL statement, and return the parsed JSON values of its column `item`."""
        text = self.fetch_scalar(f"SELECT CAST(group_concat(item) AS BLOB) FROM ({statement})") or b""
        return list(orjson.loads(f"[{text.decode('utf-8', 'replace')}]"))

    def build_select(self, columns: str, time_conditions: RowSpan | None = None, join_sql: str = "") -> str:
        """Return a SELECT statement for `columns` over all selected rows.

        `{table}` in the arguments is replaced by each table's name.
        """
        parts = []
        for table in self.kind.tables:
            for side, times in (time_conditions or self.span).table_conditions():
                source = f"{table.name}_{side} r"
                if not self._is_fleet or "c." in columns + join_sql + self.row_condition:
                    source += f" CROSS JOIN {table.name}_content c ON c.content = r.content"
                where = f"{self._build_agent_and_content_where(table, side)} AND ({times}) AND {self.row_condition}"
                part = f"SELECT {columns} FROM {source} {join_sql} WHERE {where}".replace(
                    "{table}", table.name
                )
                parts.append(part.replace("r.until", str(END_OF_TIME)) if side == "now" else part)
        return " UNION ALL ".join(parts)

    @property
    def agent_condition(self) -> str:
        """The SQL condition that restricts rows to the selected agents."""
        agents = self.selection.agents
        if agents is not None and len(agents) == 1:
            return f"r.agent = {agents[0]:d}"
        return "1" if agents is None else "r.agent IN (SELECT value FROM json_each(:agents))"

    def _build_agent_and_content_where(self, table: HostTable, table_suffix: str) -> str:
        """Return the SQL WHERE conditions that restrict one table to the selected agents and to the matching shared
        column values.

        A unary `+` keeps SQLite from using a column's index.
        """
        if not self._is_fleet or self.content_condition == "1":
            return f"{self.agent_condition} AND {self.content_condition}"
        contents = f"FROM {table.name}_content c WHERE {self.content_condition}"
        chosen, (row_count, key_count) = (
            f"r.content IN (SELECT content {contents})",
            self._count_rows_and_keys(table),
        )
        has_index = table not in FIM_TABLES or table_suffix == "past"
        if has_index and row_count <= MAX_SPARSE_ROWS:
            return f"+{self.agent_condition} AND {chosen}"
        if not has_index and key_count <= MAX_LOOKED_UP_PATHS:
            agents = f"SELECT agent {self._reporting_agents_sql([table])}"
            return (
                f"r.agent IN ({agents}) AND r.key IN (SELECT first_key {contents}) AND +{chosen}"
                if row_count
                else "0"
            )
        return f"{self.agent_condition} AND +{chosen}"

    def _count_rows_and_keys(self, table: HostTable) -> tuple[int, int]:
        """Count the current rows of all hosts that match the conditions on shared columns.

        Return that count and the number of distinct matching row keys.
        """
        if table not in self._sizes:
            counts = f"coalesce(sum(held), 0), count(DISTINCT first_key) FROM {table.name}_content c"
            self._sizes[table] = self._db.execute(
                f"SELECT {counts} WHERE {self.content_condition}", self._values
            ).fetchone()
        return self._sizes[table]

    def _reporting_agents_sql(self, tables: Iterable[HostTable]) -> str:
        names = ", ".join(f"'{table.name}'" for table in tables)
        has_rows = "rows > 0" if self.selection.as_of is None else "changed > erased"
        return f"FROM host_tables r WHERE name IN ({names}) AND {self.agent_condition} AND {has_rows}"

    def count_rows_matching_shared_columns(self) -> int:
        """Return the number of current rows, across all hosts, that match the selection's conditions on the
        deduplicated columns that hosts share.
        """
        return sum(self._count_rows_and_keys(table)[0] for table in self.kind.tables)

    @property
    def is_content_only_selection(self) -> bool:
        """True if the selection covers the current rows of all agents and filters only on columns that hosts share.

        In that case `count_rows_matching_shared_columns` gives the exact row count.
        """
        return (
            self.span == build_time_conditions_as_of(None)
            and self.row_condition == "1"
            and self.selection.agents is None
        )

    def count_rows(self) -> int:
        """Return the number of selected rows."""
        if self.span == build_time_conditions_as_of(None) and not self.selection.conditions:
            return self.count_unfiltered_rows()
        return (
            self.count_rows_matching_shared_columns()
            if self.is_content_only_selection
            else int(self.fetch_scalar(f"SELECT count(*) FROM ({self.build_select('1')})"))
        )

    def count_unfiltered_rows(self) -> int:
        """Return the number of current rows of the selected agents, ignoring the filter conditions."""
        return int(self.fetch_scalar(f"SELECT total(rows) {self._reporting_agents_sql(self.kind.tables)}"))

    def count_matching_hosts(self) -> int:
        """Return the number of hosts with a selected row."""
        if self.span == build_time_conditions_as_of(None) and not self.selection.conditions:
            return self.count_reporting_agents()
        if (
            self.selection.agents is None
            and self.kind.tables != FIM_TABLES
            and self.count_rows_matching_shared_columns() > MAX_SPARSE_ROWS
        ):
            hosts = f"SELECT agent {self._reporting_agents_sql(self.kind.tables)}"
            first_row = self.build_select("1", self.span.with_condition("r.agent = h.agent"))
            return int(self.fetch_scalar(f"SELECT count(*) FROM ({hosts}) h WHERE EXISTS ({first_row})"))
        return int(self.fetch_scalar(f"SELECT count(DISTINCT agent) FROM ({self.build_select('r.agent')})"))

    def count_reporting_agents(self) -> int:
        """Return the number of selected agents that have any rows of this kind of host state, ignoring the filter
        conditions.

        For a query about a past time, count the agents that ever had such rows.
        """
        return int(
            self.fetch_scalar(f"SELECT count(DISTINCT agent) {self._reporting_agents_sql(self.kind.tables)}")
        )


def build_json_array_sql(fields: Mapping[str, HostField]) -> str:
    """Return the SQL for a JSON array of the fields' values, which `build_api_item` turns into an API item."""
    values = (
        f"json((SELECT json_group_array({host_field.sql}) FROM json_each({host_field.within}) e))"
        if host_field.within
        else host_field.output_sql
        for host_field in fields.values()
    )
    return f"json_array({', '.join(values)})"


def build_api_item(names: Iterable[str], values: Sequence[Any]) -> Document:
    """Build an API item from field names and values, omitting null values.

    Dotted names stay flat, except that list fields become lists of objects.
    """
    item: Document = {}
    for name, value in zip(names, values, strict=True):
        if type(value) is list:
            outer, _, inner = name.partition(".")
            for element, member in zip(item.setdefault(outer, [{} for _ in value]), value, strict=True):
                element[inner] = member
        elif value is not None:
            item[name] = value
    return item
