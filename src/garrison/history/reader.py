"""Reads the records of a period with SQL, sealed or not. Blocking; never in a node's process.

    with HistoryReader(logs, "events", since, until) as reader:
        rows = list(reader.query('SELECT "agent.id", count(*) FROM records GROUP BY 1'))

A statement runs once for each part of the period, so that memory does not grow with the period. The caller adds up
the rows.
"""

from __future__ import annotations

import fcntl
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import duckdb

from garrison.analysis.event import Arrival
from garrison.core.errors import StoreError
from garrison.history.columns import build_parse_sql, computed_columns_sql
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder, locked
from garrison.history.parts import HistoryPart, find_parts, join_adjacent_parts, sealed_part
from garrison.history.segments import MAX_MS, Kind, Segment
from garrison.history.source_logs import list_log_paths
from garrison.history.text import from_engine_text

Row = tuple[Any, ...]
BATCH_ROWS = 500
"""Records that are fetched from the database at once."""
MAX_LOCKED = 256
"""Files of the spool that a reader keeps."""
_OF_AGENTS = '"agent.id" IN (SELECT unnest(?::VARCHAR[]))'


class HistoryReader:
    """The records from `since` to before `until`, in seconds since 1970. `owner` selects the copy of another node.

    `faults` names the files that could not be read. `damaged` counts unsealed lines that are no records.
    """

    def __init__(self, logs: Path, kind: Kind, since: float, until: float, owner: str = "") -> None:
        self.folder = SegmentFolder(logs, kind, owner)
        self._since_ms, self._until_ms = (round(min(max(0, at * 1000), MAX_MS + 1)) for at in (since, until))
        self.damaged = 0
        self.narrow: Callable[[bytes], bytes] = lambda block: block
        """May remove unsealed lines that no statement wants, before they are parsed."""

    def __enter__(self) -> HistoryReader:
        with ExitStack() as stack:
            stack.enter_context(locked(self.folder.logs, fcntl.LOCK_SH))
            for _, path in (
                list_log_paths(self.folder.logs, "events")[-MAX_LOCKED:]
                if self.folder.kind == "events"
                else ()
            ):
                with suppress(OSError):  # `find_parts` reports a file that is needed and cannot be read
                    stack.enter_context(locked(path, fcntl.LOCK_SH))
            self.parts, self.faults = find_parts(self.folder, self._since_ms, self._until_ms)
            self.engine = HistoryDatabase(self.folder.logs)
            stack.callback(self.engine.close)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def query(self, sql: str, values: Sequence[Any] = ()) -> Iterator[Row]:
        """Yield the rows of a SELECT over the table `records`, for one part after the other, the oldest first."""
        for batch in join_adjacent_parts(self.parts):
            for part in self.loaded(batch):
                yield from self.rows(part, sql, values)

    def count(self, agents: Collection[str] | None = None) -> int:
        """Return the number of records; `agents` are ids, or None for all."""
        where, values = _agent_condition(agents)
        return sum(count for (count,) in self.query(f"SELECT count(*) FROM records WHERE {where}", values))

    def arrivals(self, agents: Collection[str] | None = None) -> Iterator[list[Arrival]]:
        """Yield batches of events as they arrived, byte for byte and in their order. Times are whole milliseconds."""
        where, values = _agent_condition(agents)
        sql = f'SELECT "event.queue", "event.origin", "event.original", at_ms FROM records WHERE {where}'
        order = "" if agents is None else ' ORDER BY "event.sequence"'
        for rows in filter(None, self.stream(self.parts, sql + order, values)):
            yield [
                Arrival(queue, from_engine_text(origin), from_engine_text(message), at_ms / 1000)
                for queue, origin, message, at_ms in rows
            ]

    def stream(self, parts: Sequence[HistoryPart], sql: str, values: Sequence[Any]) -> Iterator[list[Row]]:
        """Yield a large result in batches, with an empty one before each block or segment. No other statement may
        run meanwhile."""
        for unloaded_part in parts:
            if all(map(self._is_intact, unloaded_part.segments)):
                for part in self.loaded(unloaded_part):
                    yield []
                    if part.log or part.segments:
                        result = self._execute(part, sql, values)
                        while rows := result.fetchmany(BATCH_ROWS):
                            yield rows

    def loaded(self, part: HistoryPart) -> Iterator[HistoryPart]:
        """Yield `part` when `rows` can read it: once if it is sealed, else once for each of its blocks."""
        if part.log is None:
            yield part
            return
        engine = self.engine
        create = (
            f"CREATE OR REPLACE TEMP TABLE block AS {build_parse_sql(self.folder.kind, engine.lines_path)}"
        )
        try:
            for block in map(self.narrow, part.log.blocks(part.begin, part.end)):
                if not block:
                    # a part without rows, so that the caller can check its time
                    yield part._replace(log=None)
                    continue
                engine.clear()
                self.damaged += engine.add(block) - engine.duck.execute(create).fetchall()[0][0]
                yield part
        except StoreError as error:
            self._record_error(str(error))

    def rows(self, part: HistoryPart, sql: str, values: Sequence[Any] = ()) -> list[Row]:
        """Return the rows of a SELECT over one loaded part. Damaged segments are left out and named in `faults`."""
        try:
            return self._execute(part, sql, values).fetchall() if part.log or part.segments else []
        except duckdb.InterruptException:
            raise
        except (duckdb.Error, UnicodeDecodeError):
            intact = [segment for segment in part.segments if self._is_intact(segment)]
            if len(intact) == len(part.segments):
                raise
        return self.rows(sealed_part(intact), sql, values) if intact else []

    def _execute(self, part: HistoryPart, sql: str, values: Sequence[Any]) -> duckdb.DuckDBPyConnection:
        records = (
            f"SELECT *, {computed_columns_sql(self.folder.kind)} FROM {PARQUET if part.segments else 'block'}"
        )
        own: list[Any] = (
            [escape_glob_paths(self.folder.path / segment.path for segment in part.segments)]
            if part.segments
            else []
        )
        if part.log or part.first_ms < self._since_ms or part.last_ms >= self._until_ms:
            records += (
                ' WHERE "@timestamp" BETWEEN make_timestamptz(?::BIGINT) AND make_timestamptz(?::BIGINT)'
            )
            own += [self._since_ms * 1000, self._until_ms * 1000 - 1]
        return self.engine.duck.execute(
            f"WITH records AS NOT MATERIALIZED ({records}) FROM ({sql})", [*own, *values]
        )

    def _is_intact(self, segment: Segment) -> bool:
        try:
            if self.folder.verify(segment):
                return True
            self._record_error(f"{segment.path}: the file is damaged or was just deleted")
        except OSError as error:
            self._record_error(f"{segment.path}: {error.strerror}")
        return False

    def _record_error(self, fault: str) -> None:
        if fault not in self.faults:
            self.faults.append(fault)


def _agent_condition(agents: Collection[str] | None) -> tuple[str, list[Any]]:
    return ("true", []) if agents is None else (_OF_AGENTS, [list(agents)])
