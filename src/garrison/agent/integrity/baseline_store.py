"""The watched files as the agent last reported them, in an SQLite file. A start compares the host with them."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from garrison.agent.states.table import ScannedRow
from garrison.config.sections.scans import SyscheckConfig
from garrison.core.errors import StoreError

_SCHEMA = """
PRAGMA synchronous = NORMAL;
CREATE TABLE IF NOT EXISTS files (path TEXT PRIMARY KEY, row BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS options (id INTEGER PRIMARY KEY, config BLOB NOT NULL);
"""

_encode = msgspec.msgpack.Encoder().encode
_decode_row = msgspec.msgpack.Decoder(ScannedRow).decode


class Baseline(NamedTuple):
    """The rows by path, sorted, and the options of the last complete scan; None before the first one."""

    rows: dict[str, ScannedRow]
    config: SyscheckConfig | None


class BaselineStore:
    """The file below the home folder `home`. All calls block and raise `StoreError`."""

    def __init__(self, home: Path) -> None:
        self.path = home / "queue/fim/baseline.db"

    def load(self) -> Baseline:
        """Return the saved baseline, which is empty on a new host."""
        with self._transaction() as database:
            files = database.execute("SELECT path, row FROM files ORDER BY path")
            rows = {path: _decode_row(row) for path, row in files}
            options = database.execute("SELECT config FROM options").fetchone()
            return Baseline(
                rows, msgspec.msgpack.decode(options[0], type=SyscheckConfig) if options else None
            )

    def save(self, rows: Mapping[str, ScannedRow | None], config: SyscheckConfig | None) -> None:
        """Store changed rows, with None for a deleted file. `config` is set after a complete scan."""
        with self._transaction() as database:
            for path, row in rows.items():
                if row is None:
                    database.execute("DELETE FROM files WHERE path = ?", (path,))
                else:
                    database.execute("REPLACE INTO files VALUES (?, ?)", (path, _encode(row)))
            if config is not None:
                database.execute("REPLACE INTO options VALUES (1, ?)", (_encode(config),))

    def discard(self) -> None:
        """Move an unreadable file aside."""
        try:
            self.path.replace(self.path.with_suffix(".damaged"))
        except OSError as error:
            raise StoreError(str(self.path), str(error)) from error

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        try:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            if not self.path.exists():
                self.path.touch(0o600)
            with closing(sqlite3.connect(self.path)) as database, database:
                database.executescript(_SCHEMA)
                yield database
        except (OSError, sqlite3.Error, msgspec.MsgspecError, TypeError) as error:
            raise StoreError(str(self.path), str(error)) from error
