"""The active responses that wait for their timeout, in an SQLite file, so that a start after a kill reverts them.

A response enters the file before its program acts, and leaves it after the program has reverted it.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

MAX_TIMED_RESPONSES = 200_000
"""Responses that wait for their timeout. Further orders with a timeout are refused, and the manager is told."""

_FAILED = "failed:"
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_SCHEMA = """
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
CREATE TABLE IF NOT EXISTS responses (
    id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, keys TEXT, boot TEXT, due REAL, executable TEXT, input BLOB
);
CREATE INDEX IF NOT EXISTS responses_keys ON responses (name, keys);
CREATE INDEX IF NOT EXISTS responses_due ON responses (due);
"""


class TimedResponse(NamedTuple):
    """A response that is reverted at the Unix time `due`: `executable` then gets the line `input`."""

    id: int
    name: str
    due: float
    executable: str
    input: bytes


class ResponseStore:
    """The file at `path`. When the file fails, the responses stay in memory, and `on_fault` gets the reason."""

    def __init__(self, path: Path, on_fault: Callable[[str], None]) -> None:
        self._path = path
        self._on_fault = on_fault
        self._boot = _BOOT_ID.read_text().strip() if _BOOT_ID.exists() else ""
        self._connection: sqlite3.Connection | None = None
        self._count = 0
        if path.exists():
            # A reboot clears the firewall, so an older response must not suppress a new order.
            self._run("UPDATE responses SET due = 0, keys = NULL WHERE boot != ?", self._boot)
            self._count = self._run("SELECT count(*) FROM responses")[0][0]

    def __len__(self) -> int:
        return self._count

    def has(self, name: str, keys: Sequence[str]) -> bool:
        """Return True while the response with these keys is active."""
        statement = "SELECT 1 FROM responses WHERE name = ? AND keys = ? LIMIT 1"
        return bool(self._count and self._run(statement, name, json.dumps(keys)))

    def add(self, name: str, keys: Sequence[str], due: float, executable: str, line: bytes) -> int:
        """Store a response with the `line` that reverts it, and return its id."""
        self._delete("name = ? AND keys = ?", name, _FAILED + json.dumps(keys))
        values = name, json.dumps(keys), self._boot, due, executable, line
        self._run("INSERT INTO responses VALUES (NULL, ?, ?, ?, ?, ?, ?)", *values)
        self._count += 1
        return int(self._run("SELECT last_insert_rowid()")[0][0])

    def note_failure(self, response_id: int) -> None:
        """Let the next equal order replace a response whose program failed. Without one, it is still reverted."""
        self._run("UPDATE responses SET keys = ? || keys WHERE id = ? AND keys != '[]'", _FAILED, response_id)

    def earliest(self, skipped: Collection[int]) -> TimedResponse | None:
        """Return the response that is due first, apart from those with the `skipped` ids."""
        statement = (
            "SELECT id, name, due, executable, input FROM responses"
            " WHERE id NOT IN (SELECT value FROM json_each(?)) ORDER BY due LIMIT 1"
        )
        rows = self._run(statement, json.dumps(list(skipped))) if self._count else []
        return TimedResponse(*rows[0]) if rows else None

    def remove(self, response: TimedResponse) -> None:
        """Forget a response that was reverted."""
        self._delete("id = ?", response.id)

    def _delete(self, condition: str, *values: object) -> None:
        self._run(f"DELETE FROM responses WHERE {condition}", *values)
        deleted = self._run("SELECT changes()")[0][0]
        self._count -= deleted

    def close(self) -> None:
        """Close the file."""
        if self._connection is not None:
            self._connection.close()
        self._connection, self._count = None, 0

    def _run(self, statement: str, *values: object) -> list[Any]:
        try:
            if self._connection is None:
                self._path.parent.mkdir(parents=True, exist_ok=True)
                self._path.touch(0o600)
                self._connection = sqlite3.connect(self._path, isolation_level=None, timeout=0)
                self._connection.executescript(_SCHEMA)
            return self._connection.execute(statement, values).fetchall()
        except (sqlite3.Error, OSError) as error:
            self._on_fault(
                f"{self._path}: {error}. A kill would leave active responses without their timeout."
            )
            return self._move_to_memory().execute(statement, values).fetchall()

    def _move_to_memory(self) -> sqlite3.Connection:
        memory = sqlite3.connect(":memory:", isolation_level=None)
        memory.executescript(_SCHEMA)
        if self._connection is not None:
            try:
                rows = self._connection.execute("SELECT * FROM responses")
                memory.executemany("INSERT INTO responses VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
                self._connection.close()
            except sqlite3.Error as error:
                self._on_fault(f"{self._path}: {error}. Its responses are not reverted.")
                self._connection.close()
                if error.sqlite_errorcode in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
                    with suppress(OSError):  # the next start reports the file again
                        self._path.replace(self._path.with_suffix(".damaged"))
        self._connection = memory
        self._count = memory.execute("SELECT count(*) FROM responses").fetchone()[0]
        return memory
