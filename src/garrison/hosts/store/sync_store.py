"""Tracks the synchronizations of hosts' tables in the SQL table `syncs`. The caller owns the transaction.

A synchronization begins with a global check that fails, and ends when the table has the checksum of that check. In
between, the table is a mix of old and new rows that the host never had. An agent before 4.2 has no checks: its first
list of packages counts as a synchronization too.

`ended` is END_OF_TIME while a synchronization runs. Ended ones are kept only for JUDGED_TABLES.
"""

from __future__ import annotations

import hashlib
import sqlite3

from msgspec import Struct
from msgspec.structs import astuple

from garrison.hosts.schema import END_OF_TIME, SECOND
from garrison.hosts.store.budget import MAX_HOURLY_WORK
from garrison.hosts.store.integrity import encode_answer
from garrison.hosts.store.reports import RangeCheck
from garrison.hosts.store.row_store import RowStore
from garrison.hosts.tables import FIM_TABLES, JUDGED_TABLES, HostTable

MAX_SYNC_ROUNDS = 3
"""Global checks of one synchronization. After them, the rows count as they are, and a new synchronization begins."""
MAX_ADVANCING_S = 6 * 3600
"""For this time, the count of checks starts over whenever packages have arrived. Alerts about the host wait meanwhile."""

_ROWS_PER_WORK = 100
"""Rows whose checksum costs one unit of an agent's budget when the writer computes it on its own."""

_OPEN = f"WHERE agent = ? AND name = ? AND ended = {END_OF_TIME}"


class _OpenSync(Struct):
    """`request` is the control message that makes the agent continue; empty without a check."""

    began: int
    active: int
    rounds: int = 0
    request: bytes = b""
    digest: bytes = b""
    first_key: bytes = b""
    last_key: bytes = b""


def global_check_digest(begin: bytes, end: bytes, checksum: str) -> bytes:
    """Return a digest that is equal for global checks about the same rows."""
    return hashlib.blake2b(ascii((begin, end, checksum)).encode(), digest_size=16).digest()


class SyncStore:
    """The synchronizations of all hosts. They happen at the moment of `rows`."""

    def __init__(self, db: sqlite3.Connection, rows: RowStore) -> None:
        self._db = db
        self._rows = rows

    def _find_open_sync(self, agent: int, table: HostTable) -> _OpenSync | None:
        row = self._db.execute(f"SELECT * FROM syncs {_OPEN}", (agent, table.name)).fetchone()
        return _OpenSync(*row[3:]) if row else None

    def _save(self, agent: int, table: HostTable, sync: _OpenSync) -> None:
        values = agent, table.name, END_OF_TIME, *astuple(sync)
        self._db.execute("REPLACE INTO syncs VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values)

    def note_failed_check(self, agent: int, check: RangeCheck, *, has_advanced: bool) -> None:
        """Begin or continue the synchronization of the table. Watched files have one only for their first scan.

        `has_advanced` is True if rows have changed since the last global check.
        """
        table, moment = check.table, self._rows.moment
        if not check.is_global:
            self._db.execute(f"UPDATE syncs SET active = ? {_OPEN}", (moment, agent, table.name))
            return
        if table in FIM_TABLES and self._rows.state(agent, table).is_filled:
            return
        sync = self._find_open_sync(agent, table)
        began, rounds = (sync.began, sync.rounds) if sync else (moment, 0)
        if has_advanced and table in JUDGED_TABLES and moment - began < MAX_ADVANCING_S * SECOND:
            rounds = 0
        if rounds + 1 >= MAX_SYNC_ROUNDS:
            self.end(agent, table)
            began, rounds = moment + 1, 0
        request, digest = (
            encode_answer(check, "checksum_fail"),
            global_check_digest(check.begin, check.end, check.checksum),
        )
        self._save(
            agent, table, _OpenSync(began, moment, rounds + 1, request, digest, check.begin, check.end)
        )

    def note_first_list(self, agent: int, table: HostTable) -> None:
        """Begin a synchronization for an agent without checks. The end of its list ends it."""
        if self._find_open_sync(agent, table) is None:
            self._save(agent, table, _OpenSync(self._rows.moment, self._rows.moment))

    def note_event(self, agent: int, table: HostTable) -> None:
        """End the synchronization, because the agent has scanned again and its check is outdated.

        That of a judged table goes on with the check that ends the scan, because its rows are still a mix.
        """
        if (
            table not in JUDGED_TABLES
            and (sync := self._find_open_sync(agent, table)) is not None
            and sync.request
        ):
            state = self._rows.state(agent, table)
            state.is_filled |= table not in FIM_TABLES and state.highest >= sync.last_key
            self.end(agent, table)

    def end_if_complete(self, agent: int, table: HostTable) -> bool:
        """Return True, and end the synchronization, when the table now has the checksum of its check."""
        rows = self._rows
        state, budget, sync = rows.state(agent, table), rows.budget(agent), self._find_open_sync(agent, table)
        if not (sync and sync.request) or state.highest < sync.last_key or budget.work >= MAX_HOURLY_WORK:
            return False
        budget.work += state.rows // _ROWS_PER_WORK
        count, checksum = rows.ordered(agent, table).range_checksum(sync.first_key, sync.last_key)
        is_complete = (
            count == state.rows
            and global_check_digest(sync.first_key, sync.last_key, checksum) == sync.digest
        )
        if is_complete:
            state.verified, state.is_filled = sync.digest, True
            rows.release(agent, table)
        # too many files to test after each batch; a check follows soon
        if is_complete or table in FIM_TABLES:
            self.end(agent, table)
        return is_complete

    def end(self, agent: int, table: HostTable) -> None:
        """End the synchronization of a table, if one runs."""
        if (sync := self._find_open_sync(agent, table)) is None:
            return
        self._db.execute(f"DELETE FROM syncs {_OPEN}", (agent, table.name))
        if table in JUDGED_TABLES and self._last_judged_change(agent) >= sync.began:
            span = agent, table.name, self._rows.moment, sync.began
            self._db.execute("REPLACE INTO syncs (agent, name, ended, began) VALUES (?, ?, ?, ?)", span)

    def _last_judged_change(self, agent: int) -> int:
        return max(self._rows.last_change(agent, table) for table in JUDGED_TABLES)
