"""Reads the host states from a node's file. All calls block, so they belong in a thread or a child process.

    with read_hosts(store_path(home.root)) as hosts:
        old = [each.id for each in hosts.contents(PACKAGES, name="openssl") if is_old(each.cells["version"])]
        holders = list(hosts.holders(PACKAGES, old, as_of=moment_of(last_tuesday)))

Agents are numbers, and moments are microseconds since 1970 (see `schema`). `agents=None` means all agents, and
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
from garrison.hosts.schema import END_OF_TIME, REPAIRING, SUSPECT, quote_columns, schema_script
from garrison.hosts.tables import FIM_TABLES, JUDGED_TABLES, TABLES, Cell, HostTable
from garrison.query.sql import SQLITE_FUNCTIONS


class HostRow(NamedTuple):
    """A row of one host, valid from `since` to before `until`; `until` is None for a present row.

    `key` is the agent's name for the row. `changes` counts its versions, from 1. `is_initial` is True for a row
    of the table's first scan, which is older than `since`. `cells` has all columns.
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
    """The shared columns of rows. `held` counts the present rows with them. `id` is valid within one reader."""

    id: int
    held: int
    cells: dict[str, Cell]


class ContentHolder(NamedTuple):
    """A host that has or had a content."""

    agent: int
    content: int
    since: int
    until: int | None


class TableFacts(NamedTuple):
    """One table of one host. All but `rows` are moments, 0 for never.

    FIM scans are noted in `files`. For inventory, `scan_end` is the last integrity check. At `erased`, the agent was
    removed with its rows and their history; `changes` does not list these rows.
    """

    agent: int
    table: HostTable
    rows: int = 0
    changed: int = 0
    scan_start: int = 0
    scan_end: int = 0
    erased: int = 0


class RunningSync(NamedTuple):
    """A table whose rows are on their way since `began`. `request` makes the agent continue, and may be empty."""

    agent: int
    table: HostTable
    began: int
    active: int
    """The moment of the last failed check."""
    request: bytes


class StoreUnderRepair(StoreError):
    """The store is damaged, and the node replaces it."""


MAX_CHAINED_SYNCS = 20
"""Overlapping synchronizations that `settled` follows back. Only an agent that invents checks has more."""

_FACTS = "SELECT agent, name, rows, changed, scan_start, scan_end, erased FROM host_tables"

_JUDGED = f"name IN {tuple(table.name for table in JUDGED_TABLES)}"


class HostReader:
    """One unchanging view of the store. `db` takes further SQL.

    `moment` belongs to the last applied message. The history before `kept_since` was deleted.
    """

    def __init__(self, db: sqlite3.Connection) -> None:
        self.db = db
        self.moment: int
        self.kept_since: int
        self.moment, self.kept_since = db.execute("SELECT moment, kept_since FROM progress").fetchone()

    def agents(self) -> list[int]:
        """Return the agents that have reported any state."""
        return list(json.loads(self.db.execute("SELECT json_group_array(agent) FROM budgets").fetchone()[0]))

    def sizes(self, agents: Iterable[int] | None = None) -> dict[int, tuple[int, int]]:
        """Return the number of present rows and the moment of the last change for each of `agents()`."""
        statement = (
            "SELECT agent, total(host_tables.rows), coalesce(max(changed), 0) FROM budgets"
            f" LEFT JOIN host_tables USING (agent) WHERE {_in_list_sql('agent', agents)} GROUP BY agent"
        )
        return {agent: (int(rows), changed) for agent, rows, changed in self.db.execute(statement)}

    def rows(
        self, table: HostTable, agents: Iterable[int] | None = None, as_of: int | None = None, **equal: Cell
    ) -> Iterator[HostRow]:
        """Return the rows in no order. `equal` has wanted values of columns."""
        return self._rows(table, rows_at_sql(table, as_of), agents, equal)

    def versions(self, table: HostTable, agent: int, **equal: Cell) -> list[HostRow]:
        """Return the present and all former rows of a host, oldest first."""
        rows = self._rows(table, _present_and_past_sql(table, "1", "1"), [agent], equal)
        return sorted(rows, key=lambda row: row.since)

    def changes(
        self, table: HostTable, agents: Iterable[int] | None, after: int, until: int = END_OF_TIME
    ) -> list[RowChange]:
        """Return the changes with `after < at <= until`, oldest first. The rows of a first scan are new rows."""
        if agents is None:
            agents = [table_facts.agent for table_facts in self.changed_tables([table], after)]
        began = f"since > {after:d} AND since <= {until:d}"
        source = _present_and_past_sql(table, began, f"until > {after:d} AND (until <= {until:d} OR {began})")
        new, old = {}, {}
        for row in self._rows(table, source, agents, {}):
            if row.since > after:
                new[row.since, row.agent, row.key] = row
            if row.until is not None and row.until <= until:
                old[row.until, row.agent, row.key] = row
        return [RowChange(*place, old.get(place), new.get(place)) for place in sorted({*new, *old})]

    def changed_tables(self, tables: Iterable[HostTable], after: int) -> list[TableFacts]:
        """Return the hosts' tables that changed after a moment, in the order of their last change.

        This is the feed of changes: handle these tables, then keep `moment` as the next `after`, on any node.
        """
        rows = self.db.execute(
            f"{_FACTS} WHERE name IN (SELECT value FROM json_each(?)) AND changed > ? ORDER BY changed",
            (json.dumps([table.name for table in tables]), after),
        )
        return [TableFacts(agent, TABLES[name], *rest) for agent, name, *rest in rows]

    def facts(self, table: HostTable, agent: int) -> TableFacts:
        """Return the present size and the scan times of a host's table."""
        row = self.db.execute(f"{_FACTS} WHERE agent = ? AND name = ?", (agent, table.name)).fetchone()
        return TableFacts(agent, table, *(row or ())[2:])

    def first_report(self, table: HostTable, agent: int) -> int | None:
        """Return the moment from which a host's table is known; 0 if it was always empty, None if it is unknown."""
        oldest = " UNION ALL ".join(
            f"SELECT since FROM {table.name}_{side} WHERE agent = ?1" for side in ("now", "past")
        )
        (since,) = self.db.execute(f"SELECT min(since) FROM ({oldest})", (agent,)).fetchone()
        statement = "SELECT 1 FROM host_tables WHERE agent = ? AND name = ? AND is_filled"
        if since is None and self.db.execute(statement, (agent, table.name)).fetchone():
            return 0
        return since if since is None else int(since)

    @cached_property
    def _has_syncs(self) -> bool:
        return bool(self.db.execute("SELECT 1 FROM sqlite_schema WHERE name = 'syncs'").fetchone())

    def _query_syncs(self, columns: str, where: str) -> list[Any]:
        return (
            self.db.execute(f"SELECT {columns} FROM syncs WHERE {where}").fetchall()
            if self._has_syncs
            else []
        )

    def running_syncs(self, agents: Iterable[int] | None = None) -> list[RunningSync]:
        """Return the synchronizations that have not ended."""
        rows = self._query_syncs(
            "agent, name, began, active, request",
            f"ended = {END_OF_TIME} AND {_in_list_sql('agent', agents)}",
        )
        return [RunningSync(agent, TABLES[name], *rest) for agent, name, *rest in rows]

    def synchronized(self, after: int) -> set[int]:
        """Return the hosts whose system or packages were being synchronized at any time after a moment."""
        return {agent for (agent,) in self._query_syncs("agent", f"ended > {after:d} AND {_JUDGED}")}

    def settled(self, agent: int, moment: int) -> int:
        """Return the last moment up to `moment` at which a host's system and packages were not being synchronized."""
        for _ in range(MAX_CHAINED_SYNCS):
            where = f"agent = {agent:d} AND {_JUDGED} AND began <= {moment:d} AND ended > {moment:d}"
            if not (spans := self._query_syncs("began", where)):
                break
            moment = min(spans)[0] - 1
        return moment

    def contents(
        self, table: HostTable, ids: Iterable[int] | None = None, **equal: Cell
    ) -> Iterator[RowContent]:
        """Return each distinct combination of shared columns once, including those of former rows."""
        where = _in_list_sql("content", ids) + _equality_sql(table, equal)
        statement = (
            f"SELECT content, held {quote_columns(table.shared)} FROM {table.name}_content WHERE {where}"
        )
        for content, held, *cells in self.db.execute(statement, tuple(equal.values())):
            yield RowContent(content, held, dict(zip(table.shared, cells, strict=True)))

    def holders(
        self,
        table: HostTable,
        contents: Sequence[int] | None = None,
        agents: Sequence[int] | None = None,
        as_of: int | None = None,
    ) -> Iterator[ContentHolder]:
        """Return the hosts with these contents, once for each row and in no order."""
        where = present = f"{_in_list_sql('content', contents)} AND {_in_list_sql('agent', agents)}"
        if table in FIM_TABLES and contents is not None:
            keys = f"SELECT first_key FROM {table.name}_content WHERE {_in_list_sql('content', contents)}"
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

    def content_ids(self, table: HostTable, agent: int, as_of: int | None = None) -> list[int]:
        """Return the contents of a host's rows. This is the fastest way to read many hosts."""
        source = f"SELECT content FROM {table.name}_now WHERE agent = ?1"
        if as_of is not None:
            source += (
                f" AND since <= {as_of:d} UNION ALL SELECT content FROM {table.name}_past"
                f" WHERE agent = ?1 AND since <= {as_of:d} AND until > {as_of:d}"
            )
        (text,) = self.db.execute(f"SELECT json_group_array(content) FROM ({source})", (agent,)).fetchone()
        return list(json.loads(text))

    def _rows(
        self, table: HostTable, source: str, agents: Iterable[int] | None, equal: dict[str, Cell]
    ) -> Iterator[HostRow]:
        statement = (
            "SELECT agent, (SELECT text FROM row_keys WHERE row_keys.id = key), since, until, changes, is_initial,"
            f" checksum {quote_columns(table.columns)} FROM {source}"
            f" WHERE {_in_list_sql('agent', agents)} {_equality_sql(table, equal)}"
        )
        return (_to_host_row(table, record) for record in self.db.execute(statement, tuple(equal.values())))


def rows_at_sql(table: HostTable, as_of: int | None) -> str:
    """Return the SQL after FROM for the rows at a moment. It has the columns of the view `T_rows`."""
    if as_of is None:
        return f"{table.name}_rows"
    return _present_and_past_sql(table, f"since <= {as_of:d}", f"since <= {as_of:d} AND until > {as_of:d}")


def _present_and_past_sql(table: HostTable, present: str, past: str) -> str:
    name = table.name
    return (
        f"(SELECT * FROM {name}_rows WHERE {present} UNION ALL SELECT * FROM {name}_past_rows WHERE {past})"
    )


def _in_list_sql(column: str, numbers: Iterable[int] | None) -> str:
    return "1" if numbers is None else f"{column} IN ({','.join(f'{number:d}' for number in numbers)})"


def _equality_sql(table: HostTable, equal: dict[str, Cell]) -> str:
    if unknown := equal.keys() - table.columns.keys():
        raise KeyError(f"{table.name} has no column {min(unknown)!r}")
    return "".join(f' AND "{name}" IS ?' for name in equal)


def _to_host_row(table: HostTable, found: Sequence[Any]) -> HostRow:
    agent, key, since, until, changes, is_initial, checksum, *cells = found
    named = dict(zip(table.columns, cells, strict=True))
    text = key.decode("utf-8", "backslashreplace")
    return HostRow(agent, text, since, until, changes, bool(is_initial), checksum, named)


def connect_readonly(path: Path) -> sqlite3.Connection:
    """Return a connection to an existing store that cannot write."""
    return sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True, isolation_level=None)


def is_damage(error: Exception) -> bool:
    """Return True for an error of SQLite that means a damaged file."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)


def report_damage(path: Path) -> None:
    """Make the node check the store at `path`, and replace it if it is damaged. Any process may call this."""
    with suppress(OSError):  # the caller reports the damage in any case
        path.with_name(SUSPECT).touch()


@contextmanager
def read_hosts(path: Path) -> Iterator[HostReader]:
    """Yield a reader; without the file it has no rows. Raises `StoreError` when the file cannot be read.

    A damaged file starts its repair, and raises `StoreUnderRepair` until that has ended.
    Keep a reader for seconds at most, because the write-ahead log grows meanwhile.
    """
    exists = path.exists()
    if path.with_name(REPAIRING).exists():
        raise StoreUnderRepair(str(path), "it was damaged, and this node is rebuilding it")
    try:
        with closing(connect_readonly(path) if exists else sqlite3.connect(":memory:")) as db:
            for name, function in SQLITE_FUNCTIONS.items():
                db.create_function(name, -1, function, deterministic=True)
            db.executescript("BEGIN" if exists else schema_script())
            yield HostReader(db)
    except sqlite3.DatabaseError as error:
        if is_damage(error):
            report_damage(path)
            raise StoreUnderRepair(str(path), f"it is damaged, and this node repairs it: {error}") from error
        raise StoreError(str(path), str(error)) from error
