"""The agent's spool: stores numbered events in an SQLite file until a manager confirms them.

    source ──add──▶ commit: events and the positions behind them, in one transaction ──▶ sent ──▶ confirmed: deleted

After a kill, each line is therefore either in the spool with its number, or behind the position in its log.

The times of reading are on the spool's own time line: the monotonic clock plus an offset. Each run continues the line
of the one before, so no jump of the time of day changes the distance between two stored events.
Source: docs/decisions/037-at-least-once.md, 054-late-events.md.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.sources.tail import Position, decode_positions, encode_positions
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.wire.receipts import NUMBERED, encode_sequence_number, split_sequence_number

SPOOL_FORMAT = 1

MAX_SPOOL_BYTES = 32 << 20
"""Log reading pauses when the unconfirmed events reach this size. The SQLite file is limited to twice this size."""

RETRY_S = 5.0
"""Pause after a failed write."""

MAX_DOWNTIME_S = 7 * 86_400.0
"""The longest time that is assumed between two runs, so that a clock that is years ahead leaves the ages distinct."""

_PAGE_BYTES = 4096
_SCHEMA = f"""
PRAGMA page_size = {_PAGE_BYTES};
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA journal_size_limit = {4 << 20};
CREATE TABLE IF NOT EXISTS events (row INTEGER PRIMARY KEY, number BLOB NOT NULL, message BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS positions (path BLOB PRIMARY KEY, generations BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS journal (row INTEGER PRIMARY KEY, cursor TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS times (row INTEGER PRIMARY KEY, read_at REAL NOT NULL, unix_time REAL NOT NULL);
CREATE TRIGGER IF NOT EXISTS delete_time AFTER DELETE ON events BEGIN DELETE FROM times WHERE row = old.row; END;
"""
"""Release 0.3.0 can use this file too, because the times have a table of their own, which the trigger keeps in step."""


class SourceProgress(NamedTuple):
    """The positions in log files, and the cursor of the systemd journal."""

    positions: list[Position]
    cursor: str


class AgentSpool:
    """Stores events in SQLite until a manager confirms them.

    While the file cannot be written, events are sent from memory only.
    """

    def __init__(
        self, path: Path, clock: Clock, entropy: Entropy, log: Callable[[AgentLogLine], None]
    ) -> None:
        self._path = path
        self._clock = clock
        self._offset_s = 0.0
        """The spool's time minus the monotonic time."""
        self._log = log
        self._base = int.from_bytes(entropy.bytes(8)) >> 1
        """A random offset for this run's event numbers, so that a restored or copied spool file never reuses a number."""
        self._database: sqlite3.Connection | None = None
        self._row = self._bytes = 0
        self._sizes: dict[int, int] = {}
        self._unstored: dict[int, QueuedEvent] = {}
        self._confirmed: list[tuple[int]] = []
        self._retry_at: float | None = None
        self.stored: SourceProgress | None = None
        """The log read positions that were last written to the spool file.

        None after a clean shutdown, which moves the positions out of the spool.
        """
        self.progress: Callable[[], SourceProgress] = lambda: SourceProgress([], "")
        """A callback that returns the log sources' current read positions."""

    def open(self) -> list[QueuedEvent]:
        """Open the spool file and return the unconfirmed events of the previous run, oldest first.

        A damaged file is renamed.
        """
        try:
            database = self._open_database()
            rows = database.execute("SELECT row, number, message FROM events ORDER BY row").fetchall()
            if not all(
                split_sequence_number(NUMBERED + number + message)[0] == number for _, number, message in rows
            ):
                raise ValueError("an event has no valid number")
            read_times = self._load_read_times(database)
            for (cursor,) in database.execute("SELECT cursor FROM journal").fetchall():
                paths = database.execute("SELECT generations FROM positions").fetchall()
                self.stored = SourceProgress(
                    [one for (text,) in paths for one in decode_positions(text)], cursor
                )
        except (sqlite3.OperationalError, OSError) as error:
            self._log(AgentLogLine("ERROR", f"{self._path} is not used until the next start: {error}."))
            self.close()
            return []
        except (sqlite3.DatabaseError, ValueError, TypeError) as error:
            self.close()
            try:
                aside = self._path.replace(self._path.with_suffix(".damaged"))
            except OSError as failure:
                self._log(AgentLogLine("ERROR", f"{self._path} is damaged and not used: {failure}."))
                return []
            self._log(AgentLogLine("ERROR", f"The events in {aside} are not sent: {error}."))
            return self.open()
        self._sizes = {row: len(message) for row, _, message in rows}
        self._row, self._bytes = max(self._sizes, default=0), sum(self._sizes.values())
        return [
            QueuedEvent(message, self, row, number, read_at=read_times.get(row))
            for row, number, message in rows
        ]

    def _load_read_times(self, database: sqlite3.Connection) -> dict[int, float]:
        """Return the monotonic time of reading by row. The time of day only tells the age of the newest event."""
        rows = database.execute("SELECT row, read_at, unix_time FROM times ORDER BY row").fetchall()
        if rows:
            _, read_at, unix_time = rows[-1]
            age_s = min(max(0.0, self._clock.now().timestamp() - unix_time), MAX_DOWNTIME_S)
            self._offset_s = read_at + age_s - self._clock.monotonic()
        return {row: read_at - self._offset_s for row, read_at, _ in rows}

    def _open_database(self) -> sqlite3.Connection:
        self._path.touch(0o600)
        self._database = sqlite3.connect(self._path, timeout=0)
        self._database.execute("PRAGMA locking_mode = EXCLUSIVE")
        (version,) = self._database.execute("PRAGMA user_version").fetchone()
        if version > SPOOL_FORMAT:
            raise OSError(f"it has the format {version} of a newer release")
        self._database.executescript(
            f"{_SCHEMA} PRAGMA max_page_count = {2 * MAX_SPOOL_BYTES // _PAGE_BYTES};"
        )
        if version < SPOOL_FORMAT:  # no other write, so that a full disk hides no events
            self._database.execute(f"PRAGMA user_version = {SPOOL_FORMAT}")
        if self._database.execute("PRAGMA quick_check(1)").fetchall() != [("ok",)]:
            raise ValueError("the file is damaged")
        return self._database

    @property
    def has_room(self) -> bool:
        """True while the spool is smaller than MAX_SPOOL_BYTES, so that the agent may read more log lines."""
        return self._bytes < MAX_SPOOL_BYTES

    @property
    def are_all_events_stored(self) -> bool:
        """True if every unconfirmed event has been written to the spool file.

        Saving the log read positions before that could lose events.
        """
        return not self._unstored

    def add(self, event: QueuedEvent) -> QueuedEvent:
        """Add an event to the spool, and return it with its sequence number.

        The read position of the event's source advances.

        Call `commit` before sending it.
        """
        self._row = row = self._row + 1
        number = encode_sequence_number(self._base + row)
        self._unstored[row] = QueuedEvent(
            event.message, self, row, number, is_urgent=event.source is None, read_at=self._clock.monotonic()
        )
        self._sizes[row] = len(event.message)
        self._bytes += len(event.message)
        event.mark_sent()
        return self._unstored[row]

    def commit_position(self, end: int) -> None:
        """Mark the event in spool row `end` as confirmed by a manager, so that the next commit deletes it."""
        self._bytes -= self._sizes.pop(end)
        if self._unstored.pop(end, None) is None:
            self._confirmed.append((end,))

    def commit(self, now: float, *, is_forced: bool = False) -> None:
        """Write new events and the log read positions to the spool, and delete confirmed events, in one transaction.

        `now` is in monotonic seconds.

        If there are no new events, the commit is skipped until the manager has confirmed all events. `is_forced`
        commits in any case.
        """
        is_due = self._unstored or (self._confirmed and not self._sizes)
        if self._database is None or not (is_forced or (is_due and now >= (self._retry_at or now))):
            return
        progress = self.progress()
        try:
            with self._database as database:
                if self._confirmed:
                    database.executemany("DELETE FROM events WHERE row = ?", self._confirmed)
                if rows := [(row, event.number, event.message) for row, event in self._unstored.items()]:
                    database.executemany("INSERT INTO events VALUES (?, ?, ?)", rows)
                    self._store_read_times(database)
                if progress != self.stored:
                    self._store_log_read_positions(database, progress)
        except sqlite3.Error as error:
            if self._retry_at is None:
                self._log(AgentLogLine("ERROR", f"{self._path}: {error}. Events are sent without it."))
            self._retry_at = now + RETRY_S
            return
        self.stored, self._unstored, self._confirmed, self._retry_at = progress, {}, [], None

    def _store_read_times(self, database: sqlite3.Connection) -> None:
        unix_offset_s = self._clock.now().timestamp() - self._clock.monotonic()
        rows = [
            (row, event.read_at + self._offset_s, event.read_at + unix_offset_s)
            for row, event in self._unstored.items()
            if event.read_at is not None
        ]
        database.executemany("REPLACE INTO times VALUES (?, ?, ?)", rows)

    def _store_log_read_positions(self, database: sqlite3.Connection, progress: SourceProgress) -> None:
        before, after = (
            _group_read_positions_by_path(self.stored.positions if self.stored else []),
            _group_read_positions_by_path(progress.positions),
        )
        for path in before.keys() - after.keys():
            database.execute("DELETE FROM positions WHERE path = ?", (os.fsencode(path),))
        for path, generations in after.items():
            if generations != before.get(path):
                row = (os.fsencode(path), encode_positions(generations))
                database.execute("REPLACE INTO positions VALUES (?, ?)", row)
        if self.stored is None or self.stored.cursor != progress.cursor:
            database.execute("REPLACE INTO journal VALUES (1, ?)", (progress.cursor,))

    def close(self, *, are_positions_saved: bool = False) -> None:
        """Close the spool file. Pass `are_positions_saved` if the log read positions have been saved outside the spool;
        the spool's copy of them is then deleted.
        """
        database, self._database = self._database, None
        if database is None:
            return
        try:
            if are_positions_saved:
                database.executescript("BEGIN; DELETE FROM positions; DELETE FROM journal; COMMIT;")
        except sqlite3.Error as error:
            self._log(AgentLogLine("ERROR", f"{self._path}: {error}. The next start may repeat lines."))
        finally:
            database.close()


def _group_read_positions_by_path(positions: list[Position]) -> dict[str, list[Position]]:
    return {path: list(group) for path, group in groupby(positions, lambda one: one.path)}
