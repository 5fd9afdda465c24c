"""Tracks the synchronizations of hosts' tables in the SQL table `syncs`. The caller owns the transaction.

A synchronization begins when an integrity check of the whole table (a global check) fails. It ends when the stored
table has the checksum of that check. In between, the table is a mix of old and new rows that the host never had. An
agent before 4.2 has no checks: its first list of packages counts as a synchronization too.

`ended` is END_OF_TIME while a synchronization runs. Ended ones are retained only for VULNERABILITY_INPUT_TABLES.
"""

from __future__ import annotations

import hashlib
import sqlite3

from msgspec import Struct
from msgspec.structs import astuple

from garrison.hosts.schema import END_OF_TIME, SECOND
from garrison.hosts.store.budget import MAX_HOURLY_WORK
from garrison.hosts.store.integrity import encode_integrity_check_response
from garrison.hosts.store.reports import RangeCheck
from garrison.hosts.store.row_store import RowStore
from garrison.hosts.tables import FIM_TABLES, VULNERABILITY_INPUT_TABLES, HostTable

MAX_SYNC_ROUNDS = 3
"""Maximum number of global checks in one synchronization.

After that, the rows are accepted as they are, and a new synchronization begins.
"""
MAX_ADVANCING_S = 6 * 3600
"""Time during which a synchronization that keeps receiving OS or package rows is exempt from `MAX_SYNC_ROUNDS`.

Vulnerability alerts for the host are delayed until the synchronization ends.
"""

_ROWS_PER_WORK = 100
"""Number of rows that cost one unit of an agent's hourly quota when the writer itself tests whether a synchronization
is complete.
"""

_OPEN = f"WHERE agent = ? AND name = ? AND ended = {END_OF_TIME}"


class _OpenSync(Struct):
    """A running synchronization.

    `request` is the control message that makes the agent continue; it is empty for an agent without integrity checks.
    """

    began: int
    active: int
    rounds: int = 0
    request: bytes = b""
    digest: bytes = b""
    first_key: bytes = b""
    last_key: bytes = b""


def global_check_digest(begin: bytes, end: bytes, checksum: str) -> bytes:
    """Return a digest of the key range and checksum of a whole-table integrity check.

    Two checks have the same digest if they describe the same rows.
    """
    return hashlib.blake2b(ascii((begin, end, checksum)).encode(), digest_size=16).digest()


class SyncStore:
    """Tracks the table synchronizations of all hosts. Timestamps come from `rows.moment`."""

    def __init__(self, db: sqlite3.Connection, rows: RowStore) -> None:
        self._db = db
        self._rows = rows

    def _find_open_sync(self, agent: int, table: HostTable) -> _OpenSync | None:
        row = self._db.execute(f"SELECT * FROM syncs {_OPEN}", (agent, table.name)).fetchone()
        return _OpenSync(*row[3:]) if row else None

    def _save_open_sync(self, agent: int, table: HostTable, sync: _OpenSync) -> None:
        values = agent, table.name, END_OF_TIME, *astuple(sync)
        self._db.execute("REPLACE INTO syncs VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values)

    def record_failed_check(self, agent: int, integrity_check: RangeCheck, *, has_changed_rows: bool) -> None:
        """Begin or continue a table's synchronization after a failed integrity check.

        FIM tables are tracked only during their first scan.

        `has_changed_rows` is True if rows have changed since the last global check.
        """
        table, moment = integrity_check.table, self._rows.moment
        if not integrity_check.is_global:
            self._db.execute(f"UPDATE syncs SET active = ? {_OPEN}", (moment, agent, table.name))
            return
        if table in FIM_TABLES and self._rows.get_table_state(agent, table).is_filled:
            return
        sync = self._find_open_sync(agent, table)
        began, rounds = (sync.began, sync.rounds) if sync else (moment, 0)
        if (
            has_changed_rows
            and table in VULNERABILITY_INPUT_TABLES
            and moment - began < MAX_ADVANCING_S * SECOND
        ):
            rounds = 0
        if rounds + 1 >= MAX_SYNC_ROUNDS:
            self.end_sync(agent, table)
            began, rounds = moment + 1, 0
        request, digest = (
            encode_integrity_check_response(integrity_check, "checksum_fail"),
            global_check_digest(integrity_check.begin, integrity_check.end, integrity_check.checksum),
        )
        self._save_open_sync(
            agent,
            table,
            _OpenSync(began, moment, rounds + 1, request, digest, integrity_check.begin, integrity_check.end),
        )

    def begin_legacy_sync(self, agent: int, table: HostTable) -> None:
        """Begin a synchronization for an agent before 4.2, which sends no integrity checks.

        The synchronization ends when the agent has sent its first complete list of rows.
        """
        if self._find_open_sync(agent, table) is None:
            self._save_open_sync(agent, table, _OpenSync(self._rows.moment, self._rows.moment))

    def end_outdated_sync(self, agent: int, table: HostTable) -> None:
        """End a table's synchronization because the agent has sent a change event.

        The event shows that the agent has scanned again, so its announced checksum is outdated.

        A table in VULNERABILITY_INPUT_TABLES is an exception, because it still holds a mix of old and new rows. Its
        synchronization continues with the integrity check at the end of the scan.
        """
        if (
            table not in VULNERABILITY_INPUT_TABLES
            and (sync := self._find_open_sync(agent, table)) is not None
            and sync.request
        ):
            state = self._rows.get_table_state(agent, table)
            state.is_filled |= table not in FIM_TABLES and state.highest >= sync.last_key
            self.end_sync(agent, table)

    def end_sync_if_checksum_matches(self, agent: int, table: HostTable) -> bool:
        """End a table's synchronization and return True if the table now has the checksum that the agent announced."""
        rows = self._rows
        state, budget, sync = (
            rows.get_table_state(agent, table),
            rows.get_budget(agent),
            self._find_open_sync(agent, table),
        )
        if not (sync and sync.request) or state.highest < sync.last_key or budget.work >= MAX_HOURLY_WORK:
            return False
        budget.work += state.rows // _ROWS_PER_WORK
        count, checksum = rows.load_checksums(agent, table).range_checksum(sync.first_key, sync.last_key)
        is_complete = (
            count == state.rows
            and global_check_digest(sync.first_key, sync.last_key, checksum) == sync.digest
        )
        if is_complete:
            state.verified, state.is_filled = sync.digest, True
            rows.evict_cached_checksums(agent, table)
        # too many files to test after each batch; a check follows soon
        if is_complete or table in FIM_TABLES:
            self.end_sync(agent, table)
        return is_complete

    def end_sync(self, agent: int, table: HostTable) -> None:
        """End the synchronization of a table, if one runs."""
        if (sync := self._find_open_sync(agent, table)) is None:
            return
        self._db.execute(f"DELETE FROM syncs {_OPEN}", (agent, table.name))
        if table in VULNERABILITY_INPUT_TABLES and self._last_os_or_package_change_time(agent) >= sync.began:
            span = agent, table.name, self._rows.moment, sync.began
            self._db.execute("REPLACE INTO syncs (agent, name, ended, began) VALUES (?, ?, ?, ?)", span)

    def _last_os_or_package_change_time(self, agent: int) -> int:
        return max(self._rows.last_change_time(agent, table) for table in VULNERABILITY_INPUT_TABLES)
