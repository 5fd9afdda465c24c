"""Writes segments: seals ranges of log files, and merges small segments. Blocking; never in a node's process.

    sync the log file ──▶ write .writing ──▶ sync ──▶ rename to the segment's name ──▶ remove the replaced segments

The rename is the only step that readers see. A kill or a full disk before it leaves the range open for the next try.
"""

from __future__ import annotations

import fcntl
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import duckdb

from garrison.core.errors import StoreError
from garrison.history.columns import build_parse_sql
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder, checksum_of, locked, make_root
from garrison.history.segments import (
    GONE,
    MAX_SEGMENT_BYTES,
    NO_END,
    Kind,
    Segment,
    current_segments,
    group_by_source,
)
from garrison.history.source_logs import BLOCK_BYTES, SourceLogFile
from garrison.history.text import extract_address_words, extract_words

MAX_MEMORY = "512MB"
"""Memory of the database, which must sort a whole segment."""
MAX_WORDS = 300_000
"""A segment with more words has no list of them."""
WRITING = ".writing"

_FORMAT = (
    "FORMAT parquet, PARQUET_VERSION v2, COMPRESSION zstd, COMPRESSION_LEVEL 3, ROW_GROUP_SIZE 131072, "
    "STRING_DICTIONARY_PAGE_SIZE_LIMIT 4000000, USE_TMP_FILE false"
)
_LAYOUT = {"alerts": ('ORDER BY "rule.id", "@timestamp"', 500_000), "events": ("", 4_000_000)}
"""Order and page size. Alerts of one rule are alike, so that small pages compress well, and one alert is cheap to fetch.
Events keep their order for rehearsals."""


@contextmanager
def _open_for_writing(logs: Path) -> Iterator[HistoryDatabase]:
    """Wait for other writers, and return an engine. Errors become `StoreError`, except a lack of memory."""
    try:
        root = make_root(logs)
        with locked(root, fcntl.LOCK_EX), closing(HistoryDatabase(logs, MAX_MEMORY)) as engine:
            try:
                yield engine
            finally:
                (root / WRITING).unlink(missing_ok=True)
    except duckdb.OutOfMemoryException as error:
        raise MemoryError(f"a segment needs more than {MAX_MEMORY} of memory") from error
    except (OSError, duckdb.Error) as error:
        raise StoreError("logs/history", str(error).partition("\n")[0]) from error


def seal_log_file(
    folder: SegmentFolder, log: SourceLogFile, max_bytes: int = MAX_SEGMENT_BYTES
) -> Iterator[Segment]:
    """Seal all open ranges of a log file, and yield the new segments.

    Raises `StoreError`. The readable beginning of a damaged log file is sealed before that.
    """
    log.sync()
    try:
        with _open_for_writing(folder.logs) as engine:
            for begin, end in log.unsealed_ranges(group_by_source(folder.segments()).get(log.source, [])):
                for size, lines, words in _load_segment_lines(
                    engine, folder.kind, log.blocks(begin, end), max_bytes
                ):
                    draft = Segment(log.changed_ms, log.changed_ms, 0, lines, log.source, begin, begin + size)
                    yield _write_segment(
                        engine, folder, draft, words, build_parse_sql(folder.kind, engine.lines_path)
                    )
                    begin += size
                # joined gzip files do not tell their length
                if end == NO_END and begin % 2**32 != log.size_bytes:
                    folder.prepare_segment_path(
                        Segment(log.changed_ms, log.changed_ms, 0, 0, log.source, begin, end, state=GONE)
                    ).touch()
    except MemoryError:
        if max_bytes <= BLOCK_BYTES:
            raise
        yield from seal_log_file(folder, log, max_bytes // 4)


def _load_segment_lines(
    engine: HistoryDatabase, kind: Kind, blocks: Iterator[bytes], max_bytes: int
) -> Iterator[tuple[int, int, set[bytes]]]:
    """Fill the engine with the lines of one segment after the other; yield their bytes, their number and their words."""
    while True:
        engine.clear()
        size, lines, words, failure = 0, 0, set[bytes](), None
        try:
            for block in blocks:
                size, lines = size + len(block), lines + engine.add(block)
                if len(words) <= MAX_WORDS:
                    words.update(
                        extract_words(block), extract_address_words(block) if kind == "events" else ()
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


def merge_segments(folder: SegmentFolder, run: Sequence[Segment]) -> None:
    """Replace neighboring segments by one, unless one of them is damaged or gone. Raises `StoreError`."""
    with _open_for_writing(folder.logs) as engine:
        if not set(run) <= set(current_segments(folder.segments())) or not all(map(folder.verify, run)):
            return
        lists = [folder.words(segment) for segment in run]
        words = (
            None
            if None in lists
            else {word for word_list in lists if word_list for word in word_list.split()}
        )
        draft = run[0]._replace(
            end=run[-1].end, damaged=sum(segment.records + segment.damaged for segment in run)
        )
        _write_segment(
            engine,
            folder,
            draft,
            words,
            f"FROM {PARQUET}",
            escape_glob_paths(folder.path / segment.path for segment in run),
        )
        with locked(folder.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
            for segment in run if has_no_reader else ():
                folder.remove(segment)


def _write_segment(
    engine: HistoryDatabase,
    folder: SegmentFolder,
    draft: Segment,
    words: set[bytes] | None,
    select: str,
    *values: Any,
) -> Segment:
    """Publish the rows of `select`. `draft` counts all lines as damaged, and its times serve a segment without rows."""
    path, (order, page_bytes) = make_root(folder.logs).resolve() / WRITING, _LAYOUT[folder.kind]
    target = str(path).replace("'", "''")
    engine.duck.execute(
        f"COPY ({select} {order}) TO '{target}' ({_FORMAT}, DATA_PAGE_SIZE_LIMIT {page_bytes})", values
    )
    [(records, first_ms, last_ms)] = engine.duck.execute(
        f'SELECT count(*), epoch_ms(min("@timestamp")), epoch_ms(max("@timestamp")) FROM {PARQUET}',
        [escape_glob_paths([path])],
    ).fetchall()
    segment = draft._replace(
        records=records, damaged=max(0, draft.damaged - records), checksum=checksum_of(path)
    )
    if records:
        segment = segment._replace(first_ms=first_ms, last_ms=last_ms)
    folder.publish(path, segment)
    if words is not None and len(words) <= MAX_WORDS:
        folder.write_words(segment, words)
    return segment
