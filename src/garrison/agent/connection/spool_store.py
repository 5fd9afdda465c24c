"""The agent's spool: stores numbered events in an SQLite file until a manager confirms them.

    source ──add──▶ commit: events and the positions behind them, in one transaction ──▶ sent ──▶ confirmed: deleted

After a kill, each line is therefore either in the spool with its number, or behind the position in its log.
A row holds the events of one read, up to the size of a batch.

The times of reading are on the spool's own time line: the monotonic clock plus an offset. Each run continues the line
of the one before, so no jump of the time of day changes the distance between two stored events.
Source: docs/decisions/037-at-least-once.md, 054-late-events.md, 056-the-agent-works-in-batches.md.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import EventBatch
from garrison.agent.sources.tail import Position, decode_positions, encode_positions
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError
from garrison.wire.receipts import (
    MAX_BATCH_BYTES,
    MAX_BATCH_EVENTS,
    NUMBERED,
    encode_sequence_number,
    pack_events,
    split_sequence_number,
    unpack_events,
)

SPOOL_FORMAT = 2
"""Release 0.4.0 marks an empty spool as format 1, and a new file has format 0. Both hold no events."""

MAX_SPOOL_BYTES = 32 << 20
"""Log reading pauses when the unconfirmed events reach this size. The SQLite file is limited to twice this size."""

RETRY_S = 5.0
"""Pause after a failed write."""

DELETE_AFTER_S = 0.5
"""Confirmed events are deleted with the next new ones, or after this time. A killed agent sends them again."""

SAME_READ_S = 0.05
"""Events that arrive within this time and before a commit share a row, and so their time of reading."""

MAX_DOWNTIME_S = 7 * 86_400.0
"""The longest time that is assumed between two runs, so that a clock that is years ahead leaves the ages distinct."""

_PAGE_BYTES = 4096
_SCHEMA = f"""
PRAGMA page_size = {_PAGE_BYTES};
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA journal_size_limit = {4 << 20};
CREATE TABLE IF NOT EXISTS positions (path BLOB PRIMARY KEY, generations BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS journal (row INTEGER PRIMARY KEY, cursor TEXT NOT NULL);
"""
_FIRST_STATEMENTS = (
    "CREATE TABLE IF NOT EXISTS batches"
    " (row INTEGER PRIMARY KEY, number BLOB NOT NULL, read_at REAL, unix_time REAL, events BLOB NOT NULL)",
    f"PRAGMA user_version = {SPOOL_FORMAT}",
)
"""Part of the first commit, so that a full disk does not fail the start."""


@dataclass(slots=True, eq=False)
class _Row:
    """Events with consecutive numbers. The row is their `EventSource`, and its positions count events."""

    key: int
    number: int
    messages: list[bytes]
    read_at: float | None
    on_confirmed: Callable[[_Row, int], None]
    is_urgent: bool = False
    size_bytes: int = 0
    confirmed: int = 0
    """The number of leading events that a manager has confirmed."""

    def commit_position(self, end: int) -> None:
        self.on_confirmed(self, end)

    def make_batch(self, start: int) -> EventBatch:
        """Return the events from the index `start` on."""
        return EventBatch(
            self.messages[start:], self, len(self.messages), self.number + start, self.is_urgent, self.read_at
        )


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
        self._next_number = int.from_bytes(entropy.bytes(8)) >> 1
        """Each run begins with a random event number, so that a restored or copied spool file never reuses a number."""
        self._database: sqlite3.Connection | None = None
        self._format = SPOOL_FORMAT
        self._last_key = self._bytes = 0
        self._open_row: _Row | None = None
        """The row that takes further events."""
        self._unstored: set[_Row] = set()
        self._confirmed: set[_Row] = set()
        """The rows whose copy in the file has confirmed events."""
        self._delete_at: float | None = None
        self._retry_at: float | None = None
        self.stored: SourceProgress | None = None
        """The log read positions that were last written to the spool file.

        None after a clean shutdown, which moves the positions out of the spool.
        """
        self.progress: Callable[[], SourceProgress] = lambda: SourceProgress([], "")
        """A callback that returns the log sources' current read positions."""

    def open(self) -> list[EventBatch]:
        """Open the spool file and return the unconfirmed events of the previous run, oldest first.

        A damaged file is renamed.
        """
        try:
            database = self._open_database()
            rows = self._load_rows(database)
            for (cursor,) in database.execute("SELECT cursor FROM journal").fetchall():
                paths = database.execute("SELECT generations FROM positions").fetchall()
                self.stored = SourceProgress(
                    [one for (text,) in paths for one in decode_positions(text)], cursor
                )
        except (sqlite3.OperationalError, OSError) as error:
            self._log(AgentLogLine("ERROR", f"{self._path} is not used until the next start: {error}."))
            self.close()
            return []
        except (sqlite3.DatabaseError, PeerError, ValueError, TypeError) as error:
            self.close()
            try:
                aside = self._path.replace(self._path.with_suffix(".damaged"))
            except OSError as failure:
                self._log(AgentLogLine("ERROR", f"{self._path} is damaged and not used: {failure}."))
                return []
            self._log(AgentLogLine("ERROR", f"The events in {aside} are not sent: {error}."))
            return self.open()
        self._last_key = max((row.key for row in rows), default=0)
        self._bytes = sum(len(message) for row in rows for message in row.messages)
        return [row.make_batch(0) for row in rows]

    def _load_rows(self, database: sqlite3.Connection) -> list[_Row]:
        """Return the stored rows with monotonic times. The time of day only tells the age of the newest one."""
        stored = []
        if self._format == SPOOL_FORMAT:
            query = "SELECT row, number, read_at, unix_time, events FROM batches ORDER BY row"
            stored = [(*row[:4], unpack_events(row[4])) for row in database.execute(query).fetchall()]
        if timed := [(read_at, unix_time) for _, _, read_at, unix_time, _ in stored if read_at is not None]:
            read_at, unix_time = timed[-1]
            age_s = min(max(0.0, self._clock.now().timestamp() - unix_time), MAX_DOWNTIME_S)
            self._offset_s = read_at + age_s - self._clock.monotonic()
        rows = []
        for key, number, read_at, _, messages in stored:
            if split_sequence_number(NUMBERED + number)[0] != number:
                raise ValueError("an event has no valid number")
            monotonic_at = None if read_at is None else read_at - self._offset_s
            rows.append(_Row(key, int(number, 16), messages, monotonic_at, self._confirm_events))
        return rows

    def _open_database(self) -> sqlite3.Connection:
        self._path.touch(0o600)
        self._database = sqlite3.connect(self._path, timeout=0)
        self._database.execute("PRAGMA locking_mode = EXCLUSIVE")
        (self._format,) = self._database.execute("PRAGMA user_version").fetchone()
        if self._format > SPOOL_FORMAT:
            raise OSError(f"it has the format {self._format} of a newer release")
        if self._database.execute("SELECT 1 FROM sqlite_master WHERE name = 'events'").fetchall():
            raise OSError("a release before 0.4.0 wrote it: run 0.4.0 once, or delete the file")
        self._database.executescript(
            f"{_SCHEMA} PRAGMA max_page_count = {2 * MAX_SPOOL_BYTES // _PAGE_BYTES};"
        )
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

    def add(self, batch: EventBatch) -> list[EventBatch]:
        """Add events to the spool, and return them with their sequence numbers, as batches that fit into a message.

        The read position of their source advances. Call `commit` before sending them.
        """
        now, is_urgent, row = self._clock.monotonic(), batch.source is None, self._open_row
        if row is not None and (row.is_urgent != is_urgent or now - (row.read_at or 0.0) > SAME_READ_S):
            row = None
        starts = {} if row is None else {row: len(row.messages)}
        for message in batch.messages:
            size_bytes = len(message)
            if (
                row is None
                or len(row.messages) >= MAX_BATCH_EVENTS
                or row.size_bytes + size_bytes > MAX_BATCH_BYTES
            ):
                self._last_key += 1
                row = _Row(self._last_key, self._next_number, [], now, self._confirm_events, is_urgent)
                starts[row] = 0
            row.messages.append(message)
            row.size_bytes += size_bytes
            self._bytes += size_bytes
            self._next_number += 1
        self._open_row = row
        self._unstored.update(starts)
        batch.mark_sent()
        return [row.make_batch(start) for row, start in starts.items() if start < len(row.messages)]

    def _confirm_events(self, row: _Row, end: int) -> None:
        """Mark the first `end` events of a row as confirmed by a manager, so that the next commit deletes them."""
        self._bytes -= sum(map(len, row.messages[row.confirmed : end]))
        row.confirmed = max(row.confirmed, end)
        if row in self._unstored:
            if row.confirmed == len(row.messages):
                self._unstored.remove(row)
        elif self._database is not None:
            self._confirmed.add(row)
            if self._delete_at is None:
                self._delete_at = self._clock.monotonic() + DELETE_AFTER_S

    def next_deadline(self) -> float | None:
        """Return the monotonic time at which `commit` deletes the confirmed events, or None if there are none."""
        return None if self._delete_at is None else max(self._delete_at, self._retry_at or self._delete_at)

    def commit(self, now: float, *, is_forced: bool = False, has_receipts: bool = True) -> None:
        """Write new events and the log read positions to the spool, and delete confirmed events, in one transaction.

        `now` is in monotonic seconds. Without new events, the commit waits for `next_deadline`, unless `is_forced`.
        A manager without receipts cannot recognize repeats, so its confirmations are stored at once.
        """
        self._open_row = None
        is_due = self._unstored or (
            self._delete_at is not None and (not has_receipts or now >= self._delete_at)
        )
        if self._database is None or not (is_forced or (is_due and now >= (self._retry_at or now))):
            return
        progress = self.progress()
        try:
            with self._database as database:
                database.execute("BEGIN")
                for statement in _FIRST_STATEMENTS if self._format < SPOOL_FORMAT else ():
                    database.execute(statement)
                self._store_rows(database)
                if progress != self.stored:
                    self._store_log_read_positions(database, progress)
        except sqlite3.Error as error:
            if self._retry_at is None:
                self._log(AgentLogLine("ERROR", f"{self._path}: {error}. Events are sent without it."))
            self._retry_at = now + RETRY_S
            return
        self.stored, self._format, self._unstored, self._confirmed = progress, SPOOL_FORMAT, set(), set()
        self._retry_at = self._delete_at = None

    def _store_rows(self, database: sqlite3.Connection) -> None:
        """Bring the changed rows up to date, so that the file holds exactly the unconfirmed events."""
        unix_offset_s = self._clock.now().timestamp() - self._clock.monotonic()
        for row in self._confirmed:
            database.execute("DELETE FROM batches WHERE row = ?", (row.key,))
        for row in sorted(self._confirmed | self._unstored, key=lambda row: row.key):
            if messages := row.messages[row.confirmed :]:
                at, number = row.read_at, encode_sequence_number(row.number + row.confirmed)
                times = (None, None) if at is None else (at + self._offset_s, at + unix_offset_s)
                values = (row.key, number, *times, pack_events(messages))
                database.execute("REPLACE INTO batches VALUES (?, ?, ?, ?, ?)", values)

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
