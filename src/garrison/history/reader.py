"""Queries the alerts or events of a time period with SQL, across Parquet segments and unsealed log files.

Blocking; never runs in a node's main process.

    with HistoryReader(logs, "events", since, until) as reader:
        rows = list(reader.query('SELECT "agent.id", count(*) FROM records GROUP BY 1'))

A statement runs once for each part of the period, so that memory does not grow with the period. The caller adds up
the rows.
"""

from __future__ import annotations

import fcntl
from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from operator import itemgetter
from pathlib import Path
from typing import Any, NamedTuple

import duckdb

from garrison.alerts.stored_text import REPLACEMENT_BASE
from garrison.analysis.event import Arrival
from garrison.analysis.native import CandidateFinder
from garrison.core.errors import StoreError
from garrison.history.audit_text import build_audit_texts_sql
from garrison.history.columns import AGE_MS_SQL, computed_columns_sql
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder, file_lock
from garrison.history.parts import (
    HistoryPart,
    find_history_parts_in_period,
    join_adjacent_parts,
    part_from_segments,
)
from garrison.history.segments import MAX_MS, Kind, Segment
from garrison.history.source_logs import list_log_paths
from garrison.history.text import from_duckdb_text

Row = tuple[Any, ...]
BATCH_ROWS = 500
"""Records that are fetched from the database at once."""
MAX_LOCKED_FILES = 256
"""Maximum number of event spool files that a reader locks against deletion."""
_ARRIVAL_SQL = f"""
    "event.queue", encode("event.origin"), encode("event.original"), at_ms / 1000, ''::BLOB, {AGE_MS_SQL} / 1000
"""
_AGENT_FILTER_SQL = '"agent.id" IN (SELECT unnest(?::VARCHAR[]))'
_SEPARATOR = chr(REPLACEMENT_BASE + 0xC2) + chr(REPLACEMENT_BASE + 0x80)
"""No stored text has these two replacements in a row, because their bytes would be valid UTF-8."""


class Candidates(NamedTuple):
    """The `events` that may hold a searched value, among `read` events from `first_at` to about `last_at`."""

    events: list[Arrival]
    read: int
    first_at: float
    last_at: float


class HistoryReader:
    """Reads the alerts or events from `since` up to `until` (seconds since 1970) with SQL.

    `owner` selects the copy of another node's history. Unsealed records that lack one of the lowercase
    `required_texts` may be skipped before they are parsed.

    `read_errors` names the files that could not be read. `damaged_lines` counts the unsealed records that could not be
    parsed.
    """

    def __init__(
        self,
        logs: Path,
        kind: Kind,
        since: float,
        until: float,
        owner: str = "",
        *,
        required_texts: Sequence[bytes] = (),
    ) -> None:
        self.folder = SegmentFolder(logs, kind, owner)
        self._since_ms, self._until_ms = (
            round(min(max(0, timestamp * 1000), MAX_MS + 1)) for timestamp in (since, until)
        )
        self.damaged_lines = 0
        self._required_texts = required_texts

    def __enter__(self) -> HistoryReader:
        with ExitStack() as stack:
            stack.enter_context(file_lock(self.folder.logs, fcntl.LOCK_SH))
            for _, path in (
                list_log_paths(self.folder.logs, "events")[-MAX_LOCKED_FILES:]
                if self.folder.kind == "events"
                else ()
            ):
                with suppress(
                    OSError
                ):  # `find_history_parts_in_period` reports a file that is needed and cannot be read
                    stack.enter_context(file_lock(path, fcntl.LOCK_SH))
            self.parts, self.read_errors = find_history_parts_in_period(
                self.folder, self._since_ms, self._until_ms
            )
            self.engine = HistoryDatabase(self.folder.logs)
            stack.callback(self.engine.close)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def query(self, sql: str, values: Sequence[Any] = ()) -> Iterator[Row]:
        """Run a SELECT on the table `records`, and yield the rows.

        The statement runs separately on each batch of Parquet segments and each log file block, oldest first. The
        caller must combine aggregates.
        """
        for batch in join_adjacent_parts(self.parts):
            for part in self.load_part_for_querying(batch):
                yield from self.query_part(part, sql, values)

    def covers_whole_part(self, part: HistoryPart) -> bool:
        """Return True if the part is sealed and all its records are in the period."""
        return not part.log and self._since_ms <= part.first_ms and part.last_ms < self._until_ms

    def count_records(self, agents: Collection[str] | None = None) -> int:
        """Return the number of records in the period, for the given agent ids or for all agents if None."""
        where, values = build_agent_filter_sql(agents)
        return sum(count for (count,) in self.query(f"SELECT count(*) FROM records WHERE {where}", values))

    def iter_event_batches(
        self,
        agents: Collection[str] | None = None,
        parts: Sequence[HistoryPart] | None = None,
        condition: tuple[str, Sequence[Any]] = ("true", ()),
    ) -> Iterator[list[Arrival]]:
        """Yield the stored events in batches, with their original bytes and in arrival order.

        `parts` and the SQL `condition` with its values select some of them. Times are rounded to milliseconds.
        """
        where, values = build_agent_filter_sql(agents)
        where, values = f"{where} AND ({condition[0]})", [*values, *condition[1]]
        sql = f"SELECT {_ARRIVAL_SQL} FROM records WHERE {where}"
        order = "" if agents is None else ' ORDER BY "event.sequence"'
        for rows in filter(
            None, self.stream_rows(self.parts if parts is None else parts, sql + order, values)
        ):
            yield [
                _restore_bytes(event) if 0xF4 in event.message or 0xF4 in event.location else event
                for event in map(Arrival._make, rows)
            ]

    def iter_candidates(
        self,
        finder: CandidateFinder,
        parts: Sequence[HistoryPart],
        agents: Collection[str] | None = None,
        *,
        decodes_audit_texts: bool,
    ) -> Iterator[Candidates]:
        """Yield the stored events that the finder selects, batch by batch. They lack their age."""
        where, values = build_agent_filter_sql(agents)
        decoded = ", " + build_audit_texts_sql('"event.original"') if decodes_audit_texts else ""
        # One text for each event, because each further column costs more than its search.
        text = f"""concat_ws('{_SEPARATOR}', "event.queue", "event.origin", "event.original"{decoded})"""
        sql = f"SELECT encode({text}), at_ms FROM records WHERE {where}"
        for rows in filter(None, self.stream_rows(parts, sql, values)):
            events = [_unpack_event(*row) for row in finder.select_rows(rows)]
            yield Candidates(events, len(rows), min(map(itemgetter(1), rows)) / 1000, rows[-1][1] / 1000)

    def stream_rows(
        self, parts: Sequence[HistoryPart], sql: str, values: Sequence[Any]
    ) -> Iterator[list[Row]]:
        """Run a SELECT on each of the history `parts`, and yield the rows in batches.

        An empty batch precedes the rows of each Parquet segment or log file block.

        The reader must run no other SQL statement until the iteration ends.
        """
        for unloaded_part in parts:
            if all(map(self._verify_segment_or_record_error, unloaded_part.segments)):
                for part in self.load_part_for_querying(unloaded_part):
                    yield []
                    if part.log or part.segments:
                        result = self._execute_sql_on_part(part, sql, values)
                        while rows := result.fetchmany(BATCH_ROWS):
                            yield rows

    def load_part_for_querying(self, part: HistoryPart) -> Iterator[HistoryPart]:
        """Prepare a portion of the history for `query_part`, and yield it whenever it is ready to query.

        Parquet segments need no loading and are yielded once. An unsealed log file range is loaded into DuckDB block by
        block, and yielded once per block.
        """
        if part.log is None:
            yield part
            return
        try:
            for block in part.log.read_blocks(part.begin, part.end):
                records, damaged = self.engine.load_scratch_table(
                    self.folder.kind, block, self._required_texts
                )
                self.damaged_lines += damaged
                # A part without rows is yielded too, so that the caller can check its time.
                yield part if records else part._replace(log=None)
        except StoreError as error:
            self._record_error(str(error))

    def query_part(self, part: HistoryPart, sql: str, values: Sequence[Any] = ()) -> list[Row]:
        """Run a SELECT on one history part that `load_part_for_querying` has yielded, and return the rows.

        Damaged segments are skipped and listed in `read_errors`.
        """
        try:
            return (
                self._execute_sql_on_part(part, sql, values).fetchall() if part.log or part.segments else []
            )
        except duckdb.InterruptException:
            raise
        except (duckdb.Error, UnicodeDecodeError):
            intact = [segment for segment in part.segments if self._verify_segment_or_record_error(segment)]
            if len(intact) == len(part.segments):
                raise
        return self.query_part(part_from_segments(intact), sql, values) if intact else []

    def _execute_sql_on_part(
        self, part: HistoryPart, sql: str, values: Sequence[Any]
    ) -> duckdb.DuckDBPyConnection:
        table = PARQUET if part.segments else self.engine.scratch_table
        records = f"SELECT *, {computed_columns_sql(self.folder.kind)} FROM {table}"
        source_values: list[Any] = (
            [escape_glob_paths(self.folder.path / segment.path for segment in part.segments)]
            if part.segments
            else []
        )
        if not self.covers_whole_part(part):
            records += (
                ' WHERE "@timestamp" BETWEEN make_timestamptz(?::BIGINT) AND make_timestamptz(?::BIGINT)'
            )
            source_values += [self._since_ms * 1000, self._until_ms * 1000 - 1]
        return self.engine.duck.execute(
            f"WITH records AS NOT MATERIALIZED ({records}) FROM ({sql})", [*source_values, *values]
        )

    def _verify_segment_or_record_error(self, segment: Segment) -> bool:
        try:
            if self.folder.verify_checksum(segment):
                return True
            self._record_error(f"{segment.path}: the file is damaged or was just deleted")
        except OSError as error:
            self._record_error(f"{segment.path}: {error.strerror}")
        return False

    def _record_error(self, message: str) -> None:
        if message not in self.read_errors:
            self.read_errors.append(message)


def build_agent_filter_sql(agent_ids: Collection[str] | None) -> tuple[str, list[Any]]:
    """Return the SQL condition for the records of these agents, with its values. None selects all agents."""
    return ("true", []) if agent_ids is None else (_AGENT_FILTER_SQL, [list(agent_ids)])


def _unpack_event(text: bytes, at_ms: int) -> Arrival:
    queue, location, message, *_ = text.split(_SEPARATOR.encode())
    return _restore_bytes(Arrival(queue.decode(), location, message, at_ms / 1000))


def _restore_bytes(event: Arrival) -> Arrival:
    """Return the event with its invalid bytes. Their stored replacements begin with the byte F4."""
    location, message = (from_duckdb_text(text.decode()) for text in (event.location, event.message))
    return event._replace(location=location, message=message)
