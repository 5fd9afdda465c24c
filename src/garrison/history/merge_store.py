"""Merges small Parquet segments into one. Blocking; never runs in a node's main process.

The merged file replaces the small ones by its rename, as `seal_store` describes.
"""

from __future__ import annotations

import fcntl
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import duckdb

from garrison.analysis.native import MAX_WORDS
from garrison.core.errors import StoreError
from garrison.history.audit_text import HAS_DECODED_TEXTS, lacks_decoded_words
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder, file_lock
from garrison.history.seal_store import WrittenFile, commit_segment, lock_for_writing, write_records
from garrison.history.segments import ID_INDEX_SUFFIX, Segment, select_active_segments
from garrison.history.text import from_duckdb_text

MAX_MEMORY = "512MB"
"""DuckDB's memory limit for a merge."""
_FORMAT = (
    "FORMAT parquet, PARQUET_VERSION v2, COMPRESSION zstd, COMPRESSION_LEVEL 3, ROW_GROUP_SIZE 131072, "
    "STRING_DICTIONARY_PAGE_SIZE_LIMIT 4000000, DATA_PAGE_SIZE_LIMIT 4000000, USE_TMP_FILE false"
)


def merge_segments(folder: SegmentFolder, segments: Sequence[Segment]) -> None:
    """Merge adjacent Parquet segments into one, unless any of them is damaged or deleted.

    Raises `StoreError` on failure.
    """
    with lock_for_writing(folder.logs) as path:
        if not set(segments) <= set(select_active_segments(folder.list_segments())) or not all(
            map(folder.verify_checksum, segments)
        ):
            return
        try:
            with closing(HistoryDatabase(folder.logs, MAX_MEMORY)) as database:
                if folder.kind == "alerts":
                    written = write_records(path, "alerts", _read_alerts(database, folder, segments))
                else:
                    written = _copy_events(database, folder, segments, path)
        except duckdb.Error as error:
            raise StoreError("logs/history", str(error).partition("\n")[0]) from error
        lines = sum(segment.records + segment.damaged for segment in segments)
        draft = segments[0]._replace(end=segments[-1].end)
        commit_segment(folder, path, draft, written._replace(damaged=lines - written.records))
        with file_lock(folder.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
            for segment in segments if has_no_reader else ():
                folder.remove(segment)


def _read_alerts(
    database: HistoryDatabase, folder: SegmentFolder, segments: Sequence[Segment]
) -> Iterator[bytes]:
    for segment in segments:
        paths = escape_glob_paths([folder.path / segment.path])
        result = database.duck.execute(f"SELECT record FROM {PARQUET}", [paths])
        while rows := result.fetchmany(200):
            yield b"\n".join([from_duckdb_text(record) for (record,) in rows])


def _copy_events(
    database: HistoryDatabase, folder: SegmentFolder, segments: Sequence[Segment], path: Path
) -> WrittenFile:
    """Write the segments' events to `path`. The file gets an index only if each segment has one."""
    target = str(path.resolve()).replace("'", "''")
    paths = escape_glob_paths(folder.path / segment.path for segment in segments)
    database.duck.execute(f"COPY (FROM {PARQUET}) TO '{target}' ({_FORMAT})", [paths])
    indexes = [folder.read_word_index(segment) for segment in segments]
    words = set(b" ".join(filter(None, indexes)).split())
    # Without this, a newer segment would vouch for an older one.
    if any(map(lacks_decoded_words, filter(None, indexes))):
        words.discard(HAS_DECODED_TEXTS)
    keys = [folder.read_sidecar_file(segment, ID_INDEX_SUFFIX) for segment in segments]
    return WrittenFile(
        records=sum(segment.records for segment in segments),
        damaged=0,
        times_ms=[
            ms for segment in segments if segment.records for ms in (segment.first_ms, segment.last_ms)
        ],
        words=None if None in indexes or len(words) > MAX_WORDS else b" ".join(words),
        sidecar=None if None in keys else b"".join(filter(None, keys)),
    )
