"""Writes rows and their history in SQL. The caller owns the transaction and calls `flush` before it commits."""

from __future__ import annotations

import sqlite3
from collections import Counter
from hashlib import blake2b

import msgspec
from msgspec import Struct
from msgspec.structs import astuple

from garrison.hosts.schema import CHECKSUM, quote_columns
from garrison.hosts.store.budget import ROW_KEY_BYTES, AgentBudget
from garrison.hosts.store.integrity import OrderedChecksums
from garrison.hosts.store.reports import RowReport
from garrison.hosts.tables import FIM_TABLES, TABLES, HostTable

MAX_CACHED_BYTES = 32 << 20
"""Cached ids of keys and contents."""
MAX_ORDERED_ROWS = 400_000
"""Rows of tables under repair that stay in memory."""
_ENTRY_BYTES = 200

_pack = msgspec.msgpack.Encoder().encode


class TableState(Struct):
    """A row of `host_tables`. `verified` is a digest of the last equal global check, until the next write."""

    rows: int = 0
    changed: int = 0
    scan_start: int = 0
    scan_end: int = 0
    erased: int = 0
    is_filled: bool = False
    verified: bytes | None = None
    highest: bytes = b""

    def extends(self, key: bytes) -> bool:
        """Return True for a key above all earlier ones, which needs no lookup. A first scan comes in this order."""
        if key <= self.highest:
            return False
        self.highest = key
        return True


class _TableStatements:
    """The SQL of one table, and its cached contents. `OR FAIL` spares SQLite a journal for each statement."""

    def __init__(self, table: HostTable) -> None:
        name, of_row = table.name, "WHERE agent = ? AND key = ?"
        self.shared, self.gauges = len(table.shared), len(table.shared) + len(table.own)
        self.has_keyed_contents = table in FIM_TABLES
        self.find = f"SELECT content, changes {quote_columns(table.own)} FROM {name}_now {of_row}"
        self.cells = f"SELECT {quote_columns(table.columns)[1:]} FROM {name}_rows {of_row}"
        self.put = f"REPLACE INTO {name}_now VALUES (?{', ?' * (6 + len(table.columns) - self.shared)})"
        gauges = "".join(f', "{gauge}" = ?' for gauge in table.gauges)
        self.refresh = f"UPDATE {name}_now SET own_checksum = ? {gauges} {of_row}"
        self.retire = f"INSERT OR FAIL INTO {name}_past SELECT ?, * FROM {name}_now {of_row}"
        self.delete = f"DELETE FROM {name}_now {of_row}"
        self.find_content = f"SELECT content, first_checksum FROM {name}_content WHERE digest = ?"
        self.add_content = f"INSERT OR FAIL INTO {name}_content VALUES (NULL, 0{', ?' * (3 + self.shared)})"
        self.count = f"UPDATE {name}_content SET held = held + ?2 WHERE content = ?1"
        self.checksums = (
            f"SELECT text, {CHECKSUM} FROM {name}_now JOIN {name}_content USING (content)"
            " JOIN row_keys ON row_keys.id = key WHERE agent = ?"
        )
        self.contents: dict[bytes, tuple[int, bytes | str]] = {}
        self.held: Counter[int] = Counter()


class RowStore:
    """The rows of all hosts. Changes happen at `moment`, which the caller advances."""

    def __init__(self, db: sqlite3.Connection, moment: int) -> None:
        self.moment = moment
        self._db = db
        self._run = db.cursor().execute
        self._sql = {table: _TableStatements(table) for table in TABLES.values()}
        self._keys: dict[bytes, int] = {}
        self._cached_bytes = 0
        self._ordered: dict[tuple[int, HostTable], OrderedChecksums] = {}
        self._ordered_rows = 0
        self._states: dict[tuple[int, HostTable], TableState] = {}
        self._budgets: dict[int, AgentBudget] = {}

    def state(self, agent: int, table: HostTable) -> TableState:
        """Return the facts of a host's table; `flush` stores changes to them."""
        if (state := self._states.get((agent, table))) is None:
            cursor = self._run("SELECT * FROM host_tables WHERE agent = ? AND name = ?", (agent, table.name))
            state = self._states[agent, table] = TableState(*(cursor.fetchone() or ())[2:])
        return state

    def last_change(self, agent: int, table: HostTable) -> int:
        """Return the moment at which a host's table last changed; 0 for never."""
        if state := self._states.get((agent, table)):
            return state.changed
        row = self._run(
            "SELECT changed FROM host_tables WHERE agent = ? AND name = ?", (agent, table.name)
        ).fetchone()
        return int(row[0]) if row else 0

    def budget(self, agent: int) -> AgentBudget:
        """Return an agent's budget; `flush` stores changes to it."""
        if (budget := self._budgets.get(agent)) is None:
            row = self._run("SELECT * FROM budgets WHERE agent = ?", (agent,)).fetchone()
            budget = self._budgets[agent] = AgentBudget(*(row or ())[1:])
            budget.renew(self.moment)
        return budget

    def put(self, agent: int, row: RowReport, size_bytes: int) -> None:
        """Insert or replace a row. Beyond the agent's budget, raise `PeerError` and write nothing."""
        table, run = row.table, self._run
        sql, state = self._sql[table], self._states.get((agent, table)) or self.state(agent, table)
        key = self._keys.get(row.key) or self._find_key(row.key)
        before = None if state.extends(row.key) else run(sql.find, (agent, key)).fetchone()
        if row.is_partial:
            self._fill_missing_cells(agent, key, row)
        cells, checksum = row.cells, _pack_checksum(row.checksum)
        shared = cells[: sql.shared]
        packed = _pack(shared) + row.key if sql.has_keyed_contents else _pack(shared)
        content, usual = sql.contents.get(packed) or self._find_content(sql, packed) or (0, checksum)
        own_checksum = None if checksum == usual else checksum
        if before and before[0] == content and before[2:] == cells[sql.shared : sql.gauges]:
            run(sql.refresh, (own_checksum, *cells[sql.gauges :], agent, key))
        else:
            budget = self._budgets.get(agent) or self.budget(agent)
            budget.charge_change(table, size_bytes, not before)
            key = key or self._insert("INSERT INTO row_keys VALUES (NULL, ?)", row.key)
            content = content or self._insert(sql.add_content, _digest(packed), key, checksum, *shared)
            if before:
                run(sql.retire, (self.moment, agent, key))
                sql.held[before[0]] -= 1
                head = agent, key, content, self.moment, before[1] + 1, 0, own_checksum
            else:
                state.rows += 1
                budget.rows += 1 + len(row.key) // ROW_KEY_BYTES
                head = (
                    agent,
                    key,
                    content,
                    self.moment,
                    1,
                    0 if row.is_event or state.is_filled else 1,
                    own_checksum,
                )
            run(sql.put, head + cells[sql.shared :])
            sql.held[content] = sql.held.get(content, 0) + 1
            state.changed = self.moment
        state.verified = None
        if (ordered := self._ordered.get((agent, table))) is not None:
            ordered.put(row.key, row.checksum)
            self._ordered_rows += not before

    def delete(self, agent: int, table: HostTable, text: bytes) -> None:
        """Move the row with this key into the history, if it exists."""
        sql, place = self._sql[table], (agent, self._keys.get(text) or self._find_key(text))
        if (before := self._run(sql.find, place).fetchone()) is None:
            return
        self._run(sql.retire, (self.moment, *place))
        self._run(sql.delete, place)
        sql.held[before[0]] -= 1
        state = self.state(agent, table)
        state.rows, state.changed, state.verified = state.rows - 1, self.moment, None
        self.budget(agent).rows -= 1 + len(text) // ROW_KEY_BYTES
        if (ordered := self._ordered.get((agent, table))) is not None:
            ordered.delete(text)
            self._ordered_rows -= 1

    def erase(self, agent: int) -> None:
        """Delete all rows of an agent, and their history."""
        self.flush()
        for (name,) in self._run("SELECT name FROM host_tables WHERE agent = ?", (agent,)).fetchall():
            table = TABLES[name]
            contents = self._run(f"SELECT content FROM {table.name}_now WHERE agent = ?", (agent,))
            self._sql[table].held.subtract(content for (content,) in contents)
            for part in ("now", "past"):
                self._run(f"DELETE FROM {table.name}_{part} WHERE agent = ?", (agent,))
            self._states[agent, table] = TableState(changed=self.moment, erased=self.moment)
            self.release(agent, table)
        self._run("DELETE FROM budgets WHERE agent = ?", (agent,))
        self._run("DELETE FROM syncs WHERE agent = ?", (agent,))

    def ordered(self, agent: int, table: HostTable) -> OrderedChecksums:
        """Return the checksums of a host's table. They follow all writes, and stay in memory until `release`."""
        if (ordered := self._ordered.get((agent, table))) is None:
            self._trim_checksum_cache()
            ordered = OrderedChecksums(self._run(self._sql[table].checksums, (agent,)))
            if ordered.checksums:
                self._ordered[agent, table] = ordered
                self._ordered_rows += len(ordered.checksums)
        return ordered

    def release(self, agent: int, table: HostTable) -> None:
        """Free the memory of `ordered`."""
        if (ordered := self._ordered.pop((agent, table), None)) is not None:
            self._ordered_rows -= len(ordered.checksums)

    def flush(self, *, forgets_ids: bool = False) -> None:
        """Write the counts, and bound the caches. `forgets_ids` is needed before keys or contents are deleted."""
        states = [(agent, table.name, *astuple(state)) for (agent, table), state in self._states.items()]
        self._db.executemany("REPLACE INTO host_tables VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", states)
        budgets = [(agent, *astuple(budget)) for agent, budget in self._budgets.items()]
        self._db.executemany("REPLACE INTO budgets VALUES (?, ?, ?, ?, ?)", budgets)
        self._states, self._budgets = {}, {}
        for sql in self._sql.values():
            if sql.held:
                self._db.executemany(sql.count, sql.held.items())
                sql.held.clear()
        self._trim_checksum_cache()
        if forgets_ids or self._cached_bytes > MAX_CACHED_BYTES:
            self._keys, self._cached_bytes = {}, 0
            for sql in self._sql.values():
                sql.contents.clear()

    def _trim_checksum_cache(self) -> None:
        while self._ordered_rows > MAX_ORDERED_ROWS:
            self.release(*next(iter(self._ordered)))

    def _fill_missing_cells(self, agent: int, key: int, row: RowReport) -> None:
        if stored := self._run(self._sql[row.table].cells, (agent, key)).fetchone():
            row.cells = tuple(old if new is None else new for old, new in zip(stored, row.cells, strict=True))
        else:
            row.checksum = ""  # the next integrity check then fetches the whole row

    def _insert(self, statement: str, *values: object) -> int:
        return self._run(statement, values).lastrowid or 0

    def _find_key(self, text: bytes) -> int:
        """Return the id of a key; 0 for a new one."""
        if (row := self._run("SELECT id FROM row_keys WHERE text = ?", (text,)).fetchone()) is None:
            return 0
        self._cached_bytes += _ENTRY_BYTES + len(text)
        return self._keys.setdefault(text, row[0])

    def _find_content(self, sql: _TableStatements, packed: bytes) -> tuple[int, bytes | str] | None:
        if (row := self._run(sql.find_content, (_digest(packed),)).fetchone()) is None:
            return None
        self._cached_bytes += _ENTRY_BYTES + len(packed)
        return sql.contents.setdefault(packed, row)


def _digest(packed: bytes) -> bytes:
    return blake2b(packed, digest_size=16).digest()


def _pack_checksum(checksum: str) -> bytearray | str:
    """`sqlite3` binds a `bytearray` directly, but looks for an adapter for `bytes`."""
    try:
        packed = bytearray.fromhex(checksum)
    except ValueError:
        return checksum
    return packed if packed.hex() == checksum else checksum
