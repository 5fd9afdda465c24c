"""Writes host state rows and their history to SQLite.

The caller owns the transaction and must call `flush` before it commits.
"""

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
"""Maximum size of the cache of row key ids and content ids."""
MAX_CACHED_CHECKSUMS = 400_000
"""Maximum number of row checksums that stay in memory for tables that are being resynchronized."""
_ENTRY_BYTES = 200

_pack = msgspec.msgpack.Encoder().encode


class TableState(Struct):
    """The metadata of one host's table: a row of `host_tables`.

    `verified` holds the digest of the last global integrity check that passed. The next write to the table resets it.
    """

    rows: int = 0
    changed: int = 0
    scan_start: int = 0
    scan_end: int = 0
    erased: int = 0
    is_filled: bool = False
    verified: bytes | None = None
    highest: bytes = b""

    def advance_highest_key(self, key: bytes) -> bool:
        """Store `key` as the table's highest row key and return True if it sorts above all earlier keys.

        Otherwise return False.

        A row with a new highest key cannot exist yet, so it needs no lookup. This speeds up a first scan, which arrives
        in key order.
        """
        if key <= self.highest:
            return False
        self.highest = key
        return True


class _TableStatements:
    """The SQL statements for one host state table, and a cache of the ids of its shared contents.

    Inserts use `OR FAIL`, so that SQLite needs no statement journal.
    """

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
    """Writes the rows of all hosts, and their history. Changes get the timestamp `moment`, which the caller advances."""

    def __init__(self, db: sqlite3.Connection, moment: int) -> None:
        self.moment = moment
        self._db = db
        self._run = db.cursor().execute
        self._sql = {table: _TableStatements(table) for table in TABLES.values()}
        self._keys: dict[bytes, int] = {}
        self._cached_bytes = 0
        self._checksum_cache: dict[tuple[int, HostTable], OrderedChecksums] = {}
        self._ordered_rows = 0
        self._states: dict[tuple[int, HostTable], TableState] = {}
        self._budgets: dict[int, AgentBudget] = {}

    def get_table_state(self, agent: int, table: HostTable) -> TableState:
        """Return the mutable metadata of a host's table. The next `flush` saves any changes to that object."""
        if (state := self._states.get((agent, table))) is None:
            cursor = self._run("SELECT * FROM host_tables WHERE agent = ? AND name = ?", (agent, table.name))
            state = self._states[agent, table] = TableState(*(cursor.fetchone() or ())[2:])
        return state

    def last_change_time(self, agent: int, table: HostTable) -> int:
        """Return the time of the last change to a host's table, in microseconds since 1970.

        Return 0 if the table never changed.
        """
        if state := self._states.get((agent, table)):
            return state.changed
        row = self._run(
            "SELECT changed FROM host_tables WHERE agent = ? AND name = ?", (agent, table.name)
        ).fetchone()
        return int(row[0]) if row else 0

    def get_budget(self, agent: int) -> AgentBudget:
        """Return an agent's mutable quota usage. The next `flush` saves any changes to that object."""
        if (budget := self._budgets.get(agent)) is None:
            row = self._run("SELECT * FROM budgets WHERE agent = ?", (agent,)).fetchone()
            budget = self._budgets[agent] = AgentBudget(*(row or ())[1:])
            budget.reset_expired_counters(self.moment)
        return budget

    def upsert_row(self, agent: int, row: RowReport, size_bytes: int) -> None:
        """Insert or replace a row. If the agent's quota is used up, raise `PeerError` and write nothing."""
        table, run = row.table, self._run
        sql, state = self._sql[table], self._states.get((agent, table)) or self.get_table_state(agent, table)
        key = self._keys.get(row.key) or self._find_key_id(row.key)
        before = None if state.advance_highest_key(row.key) else run(sql.find, (agent, key)).fetchone()
        if row.is_partial:
            self._fill_missing_cells_from_stored_row(agent, key, row)
        cells, checksum = row.cells, _pack_checksum(row.checksum)
        shared = cells[: sql.shared]
        packed = _pack(shared) + row.key if sql.has_keyed_contents else _pack(shared)
        content, usual = (
            sql.contents.get(packed) or self._find_content_id_and_checksum(sql, packed) or (0, checksum)
        )
        own_checksum = None if checksum == usual else checksum
        if before and before[0] == content and before[2:] == cells[sql.shared : sql.gauges]:
            run(sql.refresh, (own_checksum, *cells[sql.gauges :], agent, key))
        else:
            budget = self._budgets.get(agent) or self.get_budget(agent)
            budget.charge_change(table, size_bytes, not before)
            key = key or self._insert_and_get_rowid("INSERT INTO row_keys VALUES (NULL, ?)", row.key)
            content = content or self._insert_and_get_rowid(
                sql.add_content, _hash_packed_cells(packed), key, checksum, *shared
            )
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
        if (ordered := self._checksum_cache.get((agent, table))) is not None:
            ordered.put(row.key, row.checksum)
            self._ordered_rows += not before

    def move_row_to_history(self, agent: int, table: HostTable, key: bytes) -> None:
        """Move the row with this key into the history, if it exists."""
        sql, place = self._sql[table], (agent, self._keys.get(key) or self._find_key_id(key))
        if (before := self._run(sql.find, place).fetchone()) is None:
            return
        self._run(sql.retire, (self.moment, *place))
        self._run(sql.delete, place)
        sql.held[before[0]] -= 1
        state = self.get_table_state(agent, table)
        state.rows, state.changed, state.verified = state.rows - 1, self.moment, None
        self.get_budget(agent).rows -= 1 + len(key) // ROW_KEY_BYTES
        if (ordered := self._checksum_cache.get((agent, table))) is not None:
            ordered.delete(key)
            self._ordered_rows -= 1

    def erase_agent(self, agent: int) -> None:
        """Delete all rows of an agent, and their history."""
        self.flush()
        for (name,) in self._run("SELECT name FROM host_tables WHERE agent = ?", (agent,)).fetchall():
            table = TABLES[name]
            contents = self._run(f"SELECT content FROM {table.name}_now WHERE agent = ?", (agent,))
            self._sql[table].held.subtract(content for (content,) in contents)
            for part in ("now", "past"):
                self._run(f"DELETE FROM {table.name}_{part} WHERE agent = ?", (agent,))
            self._states[agent, table] = TableState(changed=self.moment, erased=self.moment)
            self.evict_cached_checksums(agent, table)
        self._run("DELETE FROM budgets WHERE agent = ?", (agent,))
        self._run("DELETE FROM syncs WHERE agent = ?", (agent,))

    def load_checksums(self, agent: int, table: HostTable) -> OrderedChecksums:
        """Return the row checksums of a host's table in key order.

        They are cached, and updated by all writes, until `evict_cached_checksums`.
        """
        if (ordered := self._checksum_cache.get((agent, table))) is None:
            self._trim_checksum_cache()
            ordered = OrderedChecksums(self._run(self._sql[table].checksums, (agent,)))
            if ordered.checksums:
                self._checksum_cache[agent, table] = ordered
                self._ordered_rows += len(ordered.checksums)
        return ordered

    def evict_cached_checksums(self, agent: int, table: HostTable) -> None:
        """Drop the cached row checksums of a host's table."""
        if (ordered := self._checksum_cache.pop((agent, table), None)) is not None:
            self._ordered_rows -= len(ordered.checksums)

    def flush(self, *, clear_id_caches: bool = False) -> None:
        """Write the pending table metadata, quotas and reference counts to SQLite, and trim the caches.

        Set `clear_id_caches` before you delete row keys or row contents, because their ids are cached.
        """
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
        if clear_id_caches or self._cached_bytes > MAX_CACHED_BYTES:
            self._keys, self._cached_bytes = {}, 0
            for sql in self._sql.values():
                sql.contents.clear()

    def _trim_checksum_cache(self) -> None:
        while self._ordered_rows > MAX_CACHED_CHECKSUMS:
            self.evict_cached_checksums(*next(iter(self._checksum_cache)))

    def _fill_missing_cells_from_stored_row(self, agent: int, key: int, row: RowReport) -> None:
        if stored := self._run(self._sql[row.table].cells, (agent, key)).fetchone():
            row.cells = tuple(old if new is None else new for old, new in zip(stored, row.cells, strict=True))
        else:
            row.checksum = ""  # the next integrity check then fetches the whole row

    def _insert_and_get_rowid(self, statement: str, *values: object) -> int:
        return self._run(statement, values).lastrowid or 0

    def _find_key_id(self, key: bytes) -> int:
        """Return the id of a row key in `row_keys`, or 0 if the key is new."""
        if (row := self._run("SELECT id FROM row_keys WHERE text = ?", (key,)).fetchone()) is None:
            return 0
        self._cached_bytes += _ENTRY_BYTES + len(key)
        return self._keys.setdefault(key, row[0])

    def _find_content_id_and_checksum(
        self, statements: _TableStatements, packed_cells: bytes
    ) -> tuple[int, bytes | str] | None:
        if (
            row := self._run(statements.find_content, (_hash_packed_cells(packed_cells),)).fetchone()
        ) is None:
            return None
        self._cached_bytes += _ENTRY_BYTES + len(packed_cells)
        return statements.contents.setdefault(packed_cells, row)


def _hash_packed_cells(packed: bytes) -> bytes:
    return blake2b(packed, digest_size=16).digest()


def _pack_checksum(checksum: str) -> bytearray | str:
    """Convert a lowercase hex checksum to bytes for storage; return other checksums unchanged.

    `sqlite3` binds a `bytearray` faster than `bytes`.
    """
    try:
        packed = bytearray.fromhex(checksum)
    except ValueError:
        return checksum
    return packed if packed.hex() == checksum else checksum
