"""Writes Parquet segments: seals (converts) ranges of log files, and merges small segments.

Blocking; never runs in a node's main process.

    sync the log file ──▶ write .writing ──▶ sync ──▶ rename to the segment's name ──▶ remove the replaced segments

The rename is the only step that readers see. A kill or a full disk before it leaves the range unsealed for the next
attempt.
"""

from __future__ import annotations

import fcntl
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import duckdb

from garrison.core.errors import StoreError
from garrison.history.columns import build_json_lines_select_sql
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder, compute_file_crc32, ensure_history_root, file_lock
from garrison.history.segments import (
    GONE,
    MAX_SEGMENT_BYTES,
    NO_END,
    Kind,
    Segment,
    group_by_source_log_file,
    select_active_segments,
)
from garrison.history.source_logs import BLOCK_BYTES, SourceLogFile
from garrison.history.text import extract_index_words, extract_ipv4_index_words

MAX_MEMORY = "512MB"
"""DuckDB's memory limit for sealing, which must sort a whole segment."""
MAX_WORDS = 300_000
"""Maximum size of a segment's word index. A segment with more distinct words gets no index."""
TEMPORARY_FILE_NAME = ".writing"

_FORMAT = (
    "FORMAT parquet, PARQUET_VERSION v2, COMPRESSION zstd, COMPRESSION_LEVEL 3, ROW_GROUP_SIZE 131072, "
    "STRING_DICTIONARY_PAGE_SIZE_LIMIT 4000000, USE_TMP_FILE false"
)
_LAYOUT = {"alerts": ('ORDER BY "rule.id", "@timestamp"', 500_000), "events": ("", 4_000_000)}
"""Sort order and Parquet page size for each kind of record.

Alerts of one rule are alike, so small pages compress well and one alert is cheap to fetch. Events keep their order for
rehearsals (rule backtests).
"""


@contextmanager
def _lock_history_and_open_duckdb(logs: Path) -> Iterator[HistoryDatabase]:
    """Take the history's write lock, and yield a DuckDB connection.

    DuckDB and file errors are raised as `StoreError`. If DuckDB runs out of memory, `MemoryError` is raised.
    """
    try:
        root = ensure_history_root(logs)
        with file_lock(root, fcntl.LOCK_EX), closing(HistoryDatabase(logs, MAX_MEMORY)) as database:
            try:
                yield database
            finally:
                (root / TEMPORARY_FILE_NAME).unlink(missing_ok=True)
    except duckdb.OutOfMemoryException as error:
        raise MemoryError(f"a segment needs more than {MAX_MEMORY} of memory") from error
    except (OSError, duckdb.Error) as error:
        raise StoreError("logs/history", str(error).partition("\n")[0]) from error


def seal_log_file(
    folder: SegmentFolder, log: SourceLogFile, max_bytes: int = MAX_SEGMENT_BYTES
) -> Iterator[Segment]:
    """Convert all unsealed ranges of a log file into Parquet segments, and yield the new segments.

    Raises `StoreError` on failure. If the log file is damaged, its readable beginning is converted first.
    """
    log.fsync()
    try:
        with _lock_history_and_open_duckdb(folder.logs) as database:
            for begin, end in log.unsealed_ranges(
                group_by_source_log_file(folder.list_segments()).get(log.source, [])
            ):
                for size, lines, words in _load_segment_lines(
                    database, folder.kind, log.read_blocks(begin, end), max_bytes
                ):
                    draft = Segment(log.changed_ms, log.changed_ms, 0, lines, log.source, begin, begin + size)
                    yield _write_segment(
                        database,
                        folder,
                        draft,
                        words,
                        build_json_lines_select_sql(folder.kind, database.lines_path),
                    )
                    begin += size
                # concatenated gzip files do not record their length
                if end == NO_END and begin % 2**32 != log.size_bytes:
                    folder.prepare_segment_path(
                        Segment(log.changed_ms, log.changed_ms, 0, 0, log.source, begin, end, state=GONE)
                    ).touch()
    except MemoryError:
        if max_bytes <= BLOCK_BYTES:
            raise
        yield from seal_log_file(folder, log, max_bytes // 4)


def _load_segment_lines(
    database: HistoryDatabase, record_kind: Kind, blocks: Iterator[bytes], max_bytes: int
) -> Iterator[tuple[int, int, set[bytes]]]:
    """Load log lines into the database, one segment's worth at a time.

    After each load, yield the number of bytes, the number of lines, and the words for the segment's word index.
    """
    while True:
        database.clear_scratch_file()
        size, lines, words, failure = 0, 0, set[bytes](), None
        try:
            for block in blocks:
                size, lines = size + len(block), lines + database.append_lines_to_scratch_file(block)
                if len(words) <= MAX_WORDS:
                    words.update(
                        extract_index_words(block),
                        extract_ipv4_index_words(block) if record_kind == "events" else (),
                    )
                if size + BLOCK_BYTES > max_bytes:
                    break
        except StoreError as error:
            failure = error
        if size:
            yield size, lines, words
        if failure is not None:
            raise failure
        if not size:
            return


def merge_segments(folder: SegmentFolder, segments: Sequence[Segment]) -> None:
    """Merge adjacent Parquet segments into one, unless any of them is damaged or deleted.

    Raises `StoreError` on failure.
    """
    with _lock_history_and_open_duckdb(folder.logs) as database:
        if not set(segments) <= set(select_active_segments(folder.list_segments())) or not all(
            map(folder.verify_checksum, segments)
        ):
            return
        lists = [folder.read_word_index(segment) for segment in segments]
        words = (
            None
            if None in lists
            else {word for word_list in lists if word_list for word in word_list.split()}
        )
        draft = segments[0]._replace(
            end=segments[-1].end, damaged=sum(segment.records + segment.damaged for segment in segments)
        )
        _write_segment(
            database,
            folder,
            draft,
            words,
            f"FROM {PARQUET}",
            escape_glob_paths(folder.path / segment.path for segment in segments),
        )
        with file_lock(folder.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
            for segment in segments if has_no_reader else ():
                folder.remove(segment)


def _write_segment(
    database: HistoryDatabase,
    folder: SegmentFolder,
    draft_segment: Segment,
    index_words: set[bytes] | None,
    select_sql: str,
    *values: Any,
) -> Segment:
    """Write the rows of the query `select_sql` to a new Parquet file, and return the finished segment's metadata.

    The caller sets `draft_segment.damaged` to the total number of lines, and this function subtracts the rows that it
    writes. A segment without rows keeps the first and last time of `draft_segment`.
    """
    path, (order, page_bytes) = (
        ensure_history_root(folder.logs).resolve() / TEMPORARY_FILE_NAME,
        _LAYOUT[folder.kind],
    )
    target = str(path).replace("'", "''")
    database.duck.execute(
        f"COPY ({select_sql} {order}) TO '{target}' ({_FORMAT}, DATA_PAGE_SIZE_LIMIT {page_bytes})", values
    )
    [(records, first_ms, last_ms)] = database.duck.execute(
        f'SELECT count(*), epoch_ms(min("@timestamp")), epoch_ms(max("@timestamp")) FROM {PARQUET}',
        [escape_glob_paths([path])],
    ).fetchall()
    segment = draft_segment._replace(
        records=records, damaged=max(0, draft_segment.damaged - records), checksum=compute_file_crc32(path)
    )
    if records:
        segment = segment._replace(first_ms=first_ms, last_ms=last_ms)
    folder.commit_segment_file(path, segment)
    if index_words is not None and len(index_words) <= MAX_WORDS:
        folder.write_word_index(segment, index_words)
    return segment
