"""The checkpoints on one node's disk: those of its own scopes, and copies for another node. Blocking.

    queue/correlation/checkpoints.db      SQLite; one chain for each scope, which belongs to one epoch

A chain of a higher epoch replaces the stored one, and a checkpoint of a lower epoch is ignored. So a node that returns
never overwrites the memory of an agent's new owner.
"""

from __future__ import annotations

import logging
import sqlite3
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any

from msgspec import Meta, Struct

from garrison.analysis.native import MAX_CHECKPOINT_BYTES, MAX_TTL_S, ROW_BYTES
from garrison.core.errors import Refused, StoreError
from garrison.core.files import make_folder
from garrison.correlation.messages import ScopeName

PAGE_BYTES, PAGE_ROWS = MAX_CHECKPOINT_BYTES, 2_000
"""The checkpoints in one call between nodes."""

MAX_STORE_BYTES = 2 << 30
"""The size of the file. Writes fail beyond it, and the status says so."""

MAX_RESTRICTED_BYTES = 256 << 20
"""The part of the file for the copies of all restricted nodes."""

_COPY, _OWN, _RESTRICTED = range(3)

Number = Annotated[int, Meta(ge=0, le=1 << 60)]

# The exclusive mode maps no file into memory. A write to such a map ends the process once its disk is read-only.
_SCHEMA = f"""
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA max_page_count = {MAX_STORE_BYTES // 4096};
CREATE TABLE IF NOT EXISTS checkpoints (
    id INTEGER PRIMARY KEY AUTOINCREMENT, scope TEXT NOT NULL, epoch INTEGER NOT NULL, version INTEGER NOT NULL,
    base INTEGER NOT NULL, expires_at REAL NOT NULL, data BLOB NOT NULL, origin INTEGER NOT NULL,
    UNIQUE (scope, version)
);
"""
_COLUMNS = "scope, epoch, version, base, expires_at, data"

log = logging.getLogger(__name__)


class Row(Struct, frozen=True, array_like=True, gc=False):
    """One checkpoint of a chain. It makes the versions before `base` obsolete; 0 leaves them."""

    scope: ScopeName
    epoch: Number
    version: Number
    base: Number
    ttl_s: Annotated[float, Meta(ge=0, le=MAX_TTL_S)]
    data: Annotated[bytes, Meta(max_length=MAX_CHECKPOINT_BYTES)]


class Head(Struct, frozen=True, array_like=True, order=True):
    """The end of a chain. The greater of two is the newer one."""

    epoch: Number
    version: Number
    is_own: bool = False
    """True if this node wrote the chain, and holds no copy of another node's."""


class CheckpointStore:
    """All methods raise `StoreError`. A damaged file is replaced by an empty one, and counts in `replaced`."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._database: sqlite3.Connection | None = None
        self._lock = threading.Lock()
        self._restricted_bytes = MAX_RESTRICTED_BYTES
        self.replaced = 0

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        with self._lock:
            try:
                if self._database is None:
                    self._database = self._open()
                with self._database:
                    yield self._database
            except (sqlite3.Error, OSError) as error:
                self._close()
                if getattr(error, "sqlite_errorcode", 0) & 0xFF in (
                    sqlite3.SQLITE_CORRUPT,
                    sqlite3.SQLITE_NOTADB,
                ):
                    log.error("%s is damaged, and is replaced by an empty file.", self._path)
                    self.replaced += 1
                    for suffix in ("", "-wal", "-shm"):
                        Path(f"{self._path}{suffix}").unlink(missing_ok=True)
                raise StoreError(str(self._path), str(error)) from error

    def _open(self) -> sqlite3.Connection:
        make_folder(self._path.parent)
        self._path.touch(0o640)
        database = self._database = sqlite3.connect(self._path, check_same_thread=False)
        database.executescript(_SCHEMA)
        return database

    def close(self) -> None:
        """Close the file. The next call opens it again."""
        with self._lock:
            self._close()

    def _close(self) -> None:
        database, self._database = self._database, None
        if database is not None:
            database.close()

    def read_heads(self, scopes: Iterable[str]) -> dict[str, Head]:
        """Return the end of each of these scopes' chains that is stored."""
        with self._transaction() as database:
            return _read_heads(database, scopes)

    def append(self, rows: Sequence[Row], timestamp: float, *, replaces: Iterable[str] = ()) -> int:
        """Add checkpoints of this node, after deleting the chains `replaces`. Return the position behind them."""
        with self._transaction() as database:
            database.executemany("DELETE FROM checkpoints WHERE scope = ?", [(scope,) for scope in replaces])
            _insert(database, rows, timestamp, _OWN)
            return int(database.execute("SELECT coalesce(max(id), 0) FROM checkpoints").fetchone()[0])

    def add_copies(self, rows: Sequence[Row], timestamp: float, *, is_restricted: bool = False) -> None:
        """Add the checkpoints of another node, except those of an older epoch than the stored one."""
        with self._transaction() as database:
            if is_restricted:
                self._charge_restricted(database, sum(len(row.data) + ROW_BYTES for row in rows))
            heads = _read_heads(database, {row.scope for row in rows})
            newest = {scope: head.epoch for scope, head in heads.items()}
            for row in rows:
                newest[row.scope] = max(row.epoch, newest.get(row.scope, 0))
            outdated = [(scope,) for scope, head in heads.items() if head.epoch < newest[scope]]
            database.executemany("DELETE FROM checkpoints WHERE scope = ?", outdated)
            kept = [row for row in rows if row.epoch == newest[row.scope]]
            _insert(database, kept, timestamp, _RESTRICTED if is_restricted else _COPY)

    def _charge_restricted(self, database: sqlite3.Connection, size: int) -> None:
        """Raise `Refused` if the copies of restricted nodes would exceed their part. They are summed only near it."""
        if self._restricted_bytes + size > MAX_RESTRICTED_BYTES:
            query = "SELECT total(length(data) + ?) FROM checkpoints WHERE origin = ?"
            self._restricted_bytes = int(database.execute(query, (ROW_BYTES, _RESTRICTED)).fetchone()[0])
            if self._restricted_bytes + size > MAX_RESTRICTED_BYTES:
                raise Refused("the room for the counts of restricted nodes is full")
        self._restricted_bytes += size

    def read_chains(
        self, scopes: Iterable[str], after: tuple[str, int], timestamp: float
    ) -> tuple[list[Row], bool]:
        """Return a page of these scopes' checkpoints behind a scope and version, and True if more follow."""
        query = f"SELECT {_COLUMNS} FROM checkpoints WHERE scope = ? AND version > ? ORDER BY version"
        with self._transaction() as database:
            stored = (
                values
                for scope in sorted(scopes)
                if scope >= after[0]
                for values in database.execute(query, (scope, after[1] if scope == after[0] else 0))
            )
            return _fill_page(stored, timestamp)

    def read_own(self, position: int, timestamp: float) -> tuple[list[Row], int, bool]:
        """Return a page of this node's checkpoints behind `position`, the position behind it, and True if more follow."""
        query = f"SELECT {_COLUMNS}, id FROM checkpoints WHERE id > ? AND origin = {_OWN} ORDER BY id LIMIT ?"
        with self._transaction() as database:
            positions = [position]

            def read() -> Iterator[tuple[object, ...]]:
                for *values, row_position in database.execute(query, (position, PAGE_ROWS + 1)):
                    positions.append(row_position)
                    yield tuple(values)

            rows, has_more = _fill_page(read(), timestamp)
            return rows, positions[len(rows)], has_more

    def delete(self, scopes: Iterable[str], timestamp: float) -> None:
        """Delete the chains of these scopes, and those in which every entry has expired."""
        with self._transaction() as database:
            query = "SELECT scope FROM checkpoints GROUP BY scope HAVING max(expires_at) < ?"
            expired = database.execute(query, (timestamp,)).fetchall()
            database.executemany(
                "DELETE FROM checkpoints WHERE scope = ?", [*expired, *((scope,) for scope in scopes)]
            )


def _read_heads(database: sqlite3.Connection, scopes: Iterable[str]) -> dict[str, Head]:
    query = "SELECT epoch, version, origin FROM checkpoints WHERE scope = ? ORDER BY version DESC LIMIT 1"
    return {
        scope: Head(head[0], head[1], head[2] == _OWN)
        for scope in scopes
        if (head := database.execute(query, (scope,)).fetchone()) is not None
    }


def _insert(database: sqlite3.Connection, rows: Sequence[Row], timestamp: float, origin: int) -> None:
    database.executemany(
        f"INSERT OR IGNORE INTO checkpoints ({_COLUMNS}, origin) VALUES (?, ?, ?, ?, ?, ?, ?)",
        [
            (row.scope, row.epoch, row.version, row.base, timestamp + row.ttl_s, row.data, origin)
            for row in rows
        ],
    )
    obsolete = [(row.scope, row.base) for row in rows if row.base]
    database.executemany("DELETE FROM checkpoints WHERE scope = ? AND version < ?", obsolete)


def _fill_page(stored: Iterable[Any], timestamp: float) -> tuple[list[Row], bool]:
    rows: list[Row] = []
    size = 0
    for scope, epoch, version, base, expires_at, data in stored:
        size += len(data) + ROW_BYTES
        if rows and (size > PAGE_BYTES or len(rows) == PAGE_ROWS):
            return rows, True
        rows.append(Row(scope, epoch, version, base, min(MAX_TTL_S, max(0.0, expires_at - timestamp)), data))
    return rows, False
