"""Reads the host states (inventory, FIM, SCA) from a node's SQLite file.

All calls block, so they belong in a thread or a child process.

    with read_hosts(store_path(home.root)) as hosts:
        rows = hosts.iter_shared_row_contents(PACKAGES, name="openssl")
        old = [row.id for row in rows if is_old(row.cells["version"])]
        holders = list(hosts.find_hosts_with_contents(PACKAGES, old, as_of=to_timestamp_us(last_tuesday)))

Agent ids are integers, and timestamps are microseconds since 1970 (see `schema`). `agents=None` means all agents, and
`as_of=None` means now.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

from garrison.core.errors import StoreError
from garrison.hosts.schema import END_OF_TIME, REPAIRING_MARKER, SUSPECT_MARKER, quote_columns, schema_script
from garrison.hosts.tables import FIM_TABLES, TABLES, VULNERABILITY_INPUT_TABLES, Cell, HostTable
from garrison.query.sql import SQLITE_FUNCTIONS


class HostRow(NamedTuple):
    """One version of a host's state row, such as an installed package.

    It is valid from `since` until just before `until`; `until` is None for a current row.

    `key` is the agent's identifier for the row. `changes` is the row's version number, starting at 1. `is_initial` is
    True if the row came with the table's first scan, so the item existed before `since`. `cells` holds all column
    values.
    """

    agent: int
    key: str
    since: int
    until: int | None
    changes: int
    is_initial: bool
    checksum: str
    cells: dict[str, Cell]


class RowChange(NamedTuple):
    """A change of one row. `before` is None for a new row, and `after` for a deleted one."""

    at: int
    agent: int
    key: str
    before: HostRow | None
    after: HostRow | None


class RowContent(NamedTuple):
    """The column values that rows of many hosts share, stored once.

    `held` is the number of current rows with these values. `id` is valid only within one `HostReader`.
    """

    id: int
    held: int
    cells: dict[str, Cell]


class ContentHolder(NamedTuple):
    """A host that has or had a row with a given `RowContent`, such as one version of a package."""

    agent: int
    content: int
    since: int
    until: int | None


class TableFacts(NamedTuple):
    """The row count and the change and scan times of one table of one host.

    Times are microseconds since 1970, 0 for never.

    FIM scan times are recorded for the table `files`. For inventory tables, `scan_end` is the time of the last
    integrity check. `erased` is the time at which the agent's rows and their history were deleted; `list_changes` does
    not report that deletion.
    """

    agent: int
    table: HostTable
    rows: int = 0
    changed: int = 0
    scan_start: int = 0
    scan_end: int = 0
    erased: int = 0


class RunningSync(NamedTuple):
    """An unfinished synchronization of one table with its agent, started at `began`.

    `request` is the message that makes the agent continue, and may be empty.
    """

    agent: int
    table: HostTable
    began: int
    active: int
    """The time of the last failed integrity check, in microseconds since 1970."""
    request: bytes


class StoreUnderRepair(StoreError):
    """Raised when the host state database is corrupt and the node is rebuilding it."""


MAX_CHAINED_SYNCS = 20
"""Maximum number of overlapping synchronizations that `find_last_time_without_sync` traces back through.

Only an agent that sends bogus integrity checks exceeds this number.
"""

_SELECT_TABLE_METADATA = "SELECT agent, name, rows, changed, scan_start, scan_end, erased FROM host_tables"

_JUDGED = f"name IN {tuple(table.name for table in VULNERABILITY_INPUT_TABLES)}"


class HostReader:
    """Reads host states from one consistent snapshot of the SQLite store. Callers may run further SQL on `db`.

    `moment` is the timestamp of the last applied message. The history before `kept_since` was deleted.
    """

    def __init__(self, db: sqlite3.Connection) -> None:
        self.db = db
        self.moment: int
        self.kept_since: int
        self.moment, self.kept_since = db.execute("SELECT moment, kept_since FROM progress").fetchone()

    def list_agents(self) -> list[int]:
        """Return the agents that have reported any state."""
        return list(json.loads(self.db.execute("SELECT json_group_array(agent) FROM budgets").fetchone()[0]))

    def get_row_counts_and_change_times(
        self, agents: Iterable[int] | None = None
    ) -> dict[int, tuple[int, int]]:
        """Return (number of current rows, time of last change) for each agent that has reported any host state."""
        statement = (
            "SELECT agent, total(host_tables.rows), coalesce(max(changed), 0) FROM budgets"
            f" LEFT JOIN host_tables USING (agent) WHERE {_in_list_sql('agent', agents)} GROUP BY agent"
        )
        return {agent: (int(rows), changed) for agent, rows, changed in self.db.execute(statement)}

    def iter_rows(
        self, table: HostTable, agents: Iterable[int] | None = None, as_of: int | None = None, **filters: Cell
    ) -> Iterator[HostRow]:
        """Return the rows of a table in no particular order. `filters` maps column names to required values."""
        return self._query_rows(table, build_rows_as_of_sql(table, as_of), agents, filters)

    def list_row_versions(self, table: HostTable, agent: int, **filters: Cell) -> list[HostRow]:
        """Return a host's current and former rows in one table, oldest first."""
        rows = self._query_rows(table, _union_current_and_past_rows_sql(table, "1", "1"), [agent], filters)
        return sorted(rows, key=lambda row: row.since)

    def list_changes(
        self, table: HostTable, agents: Iterable[int] | None, after: int, until: int = END_OF_TIME
    ) -> list[RowChange]:
        """Return the row changes later than `after` and not later than `until`, oldest first.

        The rows of a first scan count as new rows.
        """
        if agents is None:
            agents = [table_facts.agent for table_facts in self.list_changed_tables([table], after)]
        began = f"since > {after:d} AND since <= {until:d}"
        source = _union_current_and_past_rows_sql(
            table, began, f"until > {after:d} AND (until <= {until:d} OR {began})"
        )
        new, old = {}, {}
        for row in self._query_rows(table, source, agents, {}):
            if row.since > after:
                new[row.since, row.agent, row.key] = row
            if row.until is not None and row.until <= until:
                old[row.until, row.agent, row.key] = row
        return [RowChange(*place, old.get(place), new.get(place)) for place in sorted({*new, *old})]

    def list_changed_tables(self, tables: Iterable[HostTable], after: int) -> list[TableFacts]:
        """Return the metadata of each host's tables that changed after the timestamp `after`, ordered by the time of
        the last change.

        To poll for changes, process the result and pass this reader's `moment` as the next `after`. That timestamp is
        valid on every node.
        """
        rows = self.db.execute(
            f"{_SELECT_TABLE_METADATA} WHERE name IN (SELECT value FROM json_each(?)) AND changed > ? ORDER BY changed",
            (json.dumps([table.name for table in tables]), after),
        )
        return [TableFacts(agent, TABLES[name], *rest) for agent, name, *rest in rows]

    def get_table_metadata(self, table: HostTable, agent: int) -> TableFacts:
        """Return the present size and the scan times of a host's table."""
        row = self.db.execute(
            f"{_SELECT_TABLE_METADATA} WHERE agent = ? AND name = ?", (agent, table.name)
        ).fetchone()
        return TableFacts(agent, table, *(row or ())[2:])

    def first_report_time(self, table: HostTable, agent: int) -> int | None:
        """Return the time at which the agent first reported a row of this table.

        Return 0 if the agent reported only an empty table, and None if it never reported the table.
        """
        oldest = " UNION ALL ".join(
            f"SELECT since FROM {table.name}_{side} WHERE agent = ?1" for side in ("now", "past")
        )
        (since,) = self.db.execute(f"SELECT min(since) FROM ({oldest})", (agent,)).fetchone()
        statement = "SELECT 1 FROM host_tables WHERE agent = ? AND name = ? AND is_filled"
        if since is None and self.db.execute(statement, (agent, table.name)).fetchone():
            return 0
        return since if since is None else int(since)

    @cached_property
    def _has_syncs_table(self) -> bool:
        return bool(self.db.execute("SELECT 1 FROM sqlite_schema WHERE name = 'syncs'").fetchone())

    def _query_syncs(self, columns: str, where: str) -> list[Any]:
        return (
            self.db.execute(f"SELECT {columns} FROM syncs WHERE {where}").fetchall()
            if self._has_syncs_table
            else []
        )

    def running_syncs(self, agents: Iterable[int] | None = None) -> list[RunningSync]:
        """Return the unfinished table synchronizations of the given agents, or of all agents if `agents` is None."""
        rows = self._query_syncs(
            "agent, name, began, active, request",
            f"ended = {END_OF_TIME} AND {_in_list_sql('agent', agents)}",
        )
        return [RunningSync(agent, TABLES[name], *rest) for agent, name, *rest in rows]

    def find_agents_syncing_after(self, after: int) -> set[int]:
        """Return the agents that were synchronizing their OS or package inventory at any time later than the timestamp
        `after`.
        """
        return {agent for (agent,) in self._query_syncs("agent", f"ended > {after:d} AND {_JUDGED}")}

    def find_last_time_without_sync(self, agent: int, timestamp_us: int) -> int:
        """Return the latest time at which the agent was not synchronizing its OS or package inventory.

        The result is not later than `timestamp_us`.
        """
        for _ in range(MAX_CHAINED_SYNCS):
            where = (
                f"agent = {agent:d} AND {_JUDGED} AND began <= {timestamp_us:d} AND ended > {timestamp_us:d}"
            )
            if not (spans := self._query_syncs("began", where)):
                break
            timestamp_us = min(spans)[0] - 1
        return timestamp_us

    def iter_shared_row_contents(
        self, table: HostTable, ids: Iterable[int] | None = None, **filters: Cell
    ) -> Iterator[RowContent]:
        """Yield each distinct set of shared column values in a table, such as each package name and version.

        Values that only former rows have are included.
        """
        where = _in_list_sql("content", ids) + _build_column_filters_sql(table, filters)
        statement = (
            f"SELECT content, held {quote_columns(table.shared)} FROM {table.name}_content WHERE {where}"
        )
        for content, held, *cells in self.db.execute(statement, tuple(filters.values())):
            yield RowContent(content, held, dict(zip(table.shared, cells, strict=True)))

    def find_hosts_with_contents(
        self,
        table: HostTable,
        content_ids: Sequence[int] | None = None,
        agents: Sequence[int] | None = None,
        as_of: int | None = None,
    ) -> Iterator[ContentHolder]:
        """Return the hosts whose rows have one of the given `RowContent` ids, such as the hosts with a package version.

        The result has one entry per row, in no particular order.
        """
        where = present = f"{_in_list_sql('content', content_ids)} AND {_in_list_sql('agent', agents)}"
        if table in FIM_TABLES and content_ids is not None:
            keys = f"SELECT first_key FROM {table.name}_content WHERE {_in_list_sql('content', content_ids)}"
            present += f" AND key IN ({keys})"
            if agents is None:
                present += f" AND agent IN (SELECT agent FROM host_tables WHERE name = '{table.name}')"
        statement = f"SELECT agent, content, since, NULL FROM {table.name}_now WHERE {present}"
        if as_of is not None:
            statement += (
                f" AND since <= {as_of:d} UNION ALL SELECT agent, content, since, until FROM {table.name}_past"
                f" WHERE {where} AND since <= {as_of:d} AND until > {as_of:d}"
            )
        return map(ContentHolder._make, self.db.execute(statement))

    def list_host_content_ids(self, table: HostTable, agent: int, as_of: int | None = None) -> list[int]:
        """Return the `RowContent` ids of a host's rows in one table. This is the fastest way to read many hosts."""
        source = f"SELECT content FROM {table.name}_now WHERE agent = ?1"
        if as_of is not None:
            source += (
                f" AND since <= {as_of:d} UNION ALL SELECT content FROM {table.name}_past"
                f" WHERE agent = ?1 AND since <= {as_of:d} AND until > {as_of:d}"
            )
        (text,) = self.db.execute(f"SELECT json_group_array(content) FROM ({source})", (agent,)).fetchone()
        return list(json.loads(text))

    def _query_rows(
        self, table: HostTable, from_sql: str, agents: Iterable[int] | None, filters: dict[str, Cell]
    ) -> Iterator[HostRow]:
        statement = (
            "SELECT agent, (SELECT text FROM row_keys WHERE row_keys.id = key), since, until, changes, is_initial,"
            f" checksum {quote_columns(table.columns)} FROM {from_sql}"
            f" WHERE {_in_list_sql('agent', agents)} {_build_column_filters_sql(table, filters)}"
        )
        return (_to_host_row(table, record) for record in self.db.execute(statement, tuple(filters.values())))


def build_rows_as_of_sql(table: HostTable, as_of: int | None) -> str:
    """Return the SQL source (for a FROM clause) of a table's rows at the time `as_of`.

    The source has the same columns as the view `<table name>_rows`.
    """
    if as_of is None:
        return f"{table.name}_rows"
    return _union_current_and_past_rows_sql(
        table, f"since <= {as_of:d}", f"since <= {as_of:d} AND until > {as_of:d}"
    )


def _union_current_and_past_rows_sql(table: HostTable, present_where: str, past_where: str) -> str:
    name = table.name
    return (
        f"(SELECT * FROM {name}_rows WHERE {present_where} UNION ALL SELECT * FROM {name}_past_rows "
        f"WHERE {past_where})"
    )


def _in_list_sql(column: str, numbers: Iterable[int] | None) -> str:
    return "1" if numbers is None else f"{column} IN ({','.join(f'{number:d}' for number in numbers)})"


def _build_column_filters_sql(table: HostTable, filters: dict[str, Cell]) -> str:
    if unknown := filters.keys() - table.columns.keys():
        raise KeyError(f"{table.name} has no column {min(unknown)!r}")
    return "".join(f' AND "{name}" IS ?' for name in filters)


def _to_host_row(table: HostTable, record: Sequence[Any]) -> HostRow:
    agent, key, since, until, changes, is_initial, checksum, *cells = record
    named = dict(zip(table.columns, cells, strict=True))
    text = key.decode("utf-8", "backslashreplace")
    return HostRow(agent, text, since, until, changes, bool(is_initial), checksum, named)


def connect_readonly(path: Path) -> sqlite3.Connection:
    """Return a read-only SQLite connection to an existing store."""
    return sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True, isolation_level=None)


def is_corruption_error(error: Exception) -> bool:
    """Return True if an SQLite error means that the database file is corrupt."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)


def flag_store_as_possibly_corrupt(path: Path) -> None:
    """Create a marker file that makes the node check the SQLite store at `path` and replace it if it is corrupt.

    Any process may call this function.
    """
    with suppress(OSError):  # the caller reports the damage in any case
        path.with_name(SUSPECT_MARKER).touch()


@contextmanager
def read_hosts(path: Path) -> Iterator[HostReader]:
    """Open the host state store and yield a `HostReader`, which is empty if the file is missing.

    Raises `StoreError` when the file cannot be read.

    If the file is corrupt, a repair is requested, and `StoreUnderRepair` is raised until the repair has finished.
    Keep a reader for seconds at most, because the write-ahead log grows meanwhile.
    """
    exists = path.exists()
    if path.with_name(REPAIRING_MARKER).exists():
        raise StoreUnderRepair(str(path), "it was damaged, and this node is rebuilding it")
    try:
        with closing(connect_readonly(path) if exists else sqlite3.connect(":memory:")) as db:
            for name, function in SQLITE_FUNCTIONS.items():
                db.create_function(name, -1, function, deterministic=True)
            db.executescript("BEGIN" if exists else schema_script())
            yield HostReader(db)
    except sqlite3.DatabaseError as error:
        if is_corruption_error(error):
            flag_store_as_possibly_corrupt(path)
            raise StoreUnderRepair(str(path), f"it is damaged, and this node repairs it: {error}") from error
        raise StoreError(str(path), str(error)) from error
