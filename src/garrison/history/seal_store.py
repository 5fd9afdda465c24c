"""Writes Parquet segments: seals (converts) ranges of log files.

Blocking. The core does the work for each record, without the GIL.

    sync the log file ──▶ write .writing ──▶ sync ──▶ rename to the segment's name

The rename is the only step that readers see. A kill or a full disk before it leaves the range unsealed for the next
attempt.
"""

from __future__ import annotations

import fcntl
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from garrison.analysis.native import CoreFault, HistoryWriter
from garrison.core.errors import StoreError
from garrison.history.columns import STORED_COLUMNS
from garrison.history.folder_store import (
    TEMPORARY_FILE_NAME,
    SegmentFolder,
    compute_file_crc32,
    ensure_history_root,
    file_lock,
)
from garrison.history.segments import (
    GONE,
    ID_INDEX_SUFFIX,
    MAX_SEGMENT_BYTES,
    NO_END,
    SUMS_SUFFIX,
    Kind,
    Segment,
    group_by_source_log_file,
)
from garrison.history.source_logs import BLOCK_BYTES, SourceLogFile

BATCH_BYTES = 1 << 20
"""The bytes that the core gets at once. A node's thread needs the GIL for each batch, and can stop after each."""
LOCK_RETRY_S = 0.2
"""Interval in which a node's thread tries to get the write lock, while another process has it."""


class WrittenFile(NamedTuple):
    """The facts about a new Parquet file.

    `times_ms` includes the first and the last time. `words` has spaces between them. `sidecar` is the sums of alerts,
    or the index of the events' UUIDs.
    """

    records: int
    damaged: int
    times_ms: list[int]
    words: bytes | None
    sidecar: bytes | None


class _SegmentBlocks:
    """Takes the blocks of one segment from `blocks`. A read error ends the segment, and is kept in `failure`."""

    def __init__(self, blocks: Iterator[bytes]) -> None:
        self._blocks = blocks
        self.size_bytes = 0
        self.failure: StoreError | None = None

    def __iter__(self) -> Iterator[bytes]:
        try:
            for block in self._blocks:
                self.size_bytes += len(block)
                yield block
                if self.size_bytes + BLOCK_BYTES > MAX_SEGMENT_BYTES:
                    return
        except StoreError as error:
            self.failure = error


@contextmanager
def lock_for_writing(logs: Path, stop: threading.Event | None = None) -> Iterator[Path]:
    """Take the history's write lock, and yield the path for a new file.

    File errors are raised as `StoreError`, and so is a `stop` during the wait for the lock.
    """
    try:
        root = ensure_history_root(logs)
        with _hold_write_lock(root, stop):
            try:
                yield root / TEMPORARY_FILE_NAME
            finally:
                (root / TEMPORARY_FILE_NAME).unlink(missing_ok=True)
    except OSError as error:
        raise StoreError("logs/history", str(error)) from error


@contextmanager
def _hold_write_lock(root: Path, stop: threading.Event | None) -> Iterator[None]:
    while True:
        with file_lock(root, fcntl.LOCK_EX | (0 if stop is None else fcntl.LOCK_NB)) as is_held:
            if is_held:
                yield
                return
        _raise_if_stopped(stop, LOCK_RETRY_S)


def _raise_if_stopped(stop: threading.Event | None, wait_s: float = 0.0) -> None:
    if stop is not None and stop.wait(wait_s):
        raise StoreError("logs/history", "the sealing was stopped")


def seal_log_file(
    folder: SegmentFolder, log: SourceLogFile, stop: threading.Event | None = None
) -> Iterator[Segment]:
    """Convert all unsealed ranges of a log file into Parquet segments, and yield the new segments.

    Raises `StoreError` on failure. If the log file is damaged, its readable beginning is converted first.

    A node passes `stop`. The work then has a low priority, and `stop` ends it with an error.
    """
    log.fsync()
    with lock_for_writing(folder.logs, stop) as path:
        for begin, end in log.unsealed_ranges(
            group_by_source_log_file(folder.list_segments()).get(log.source, [])
        ):
            blocks = log.read_blocks(begin, end, BATCH_BYTES)
            while True:
                taken = _SegmentBlocks(blocks)
                written = write_records(path, folder.kind, taken, stop)
                if size := taken.size_bytes:
                    draft = Segment(log.changed_ms, log.changed_ms, 0, 0, log.source, begin, begin + size)
                    yield commit_segment(folder, path, draft, written)
                    begin += size
                if taken.failure is not None:
                    raise taken.failure
                if not size or begin >= end:
                    break
            # concatenated gzip files do not record their length
            if end == NO_END and begin % 2**32 != log.size_bytes:
                folder.prepare_segment_path(
                    Segment(log.changed_ms, log.changed_ms, 0, 0, log.source, begin, end, state=GONE)
                ).touch()


def write_records(
    path: Path, kind: Kind, blocks: Iterable[bytes], stop: threading.Event | None = None
) -> WrittenFile:
    """Write blocks of lines to a Parquet file: alerts sorted by rule, and events in their order."""
    try:
        writer = HistoryWriter(path, kind, STORED_COLUMNS[kind], in_background=stop is not None)
        for block in blocks:
            _raise_if_stopped(stop)
            writer.add(block)
        return WrittenFile(*writer.finish())
    except CoreFault as error:
        raise StoreError("logs/history", f"a fault of the core: {error}") from error


def commit_segment(folder: SegmentFolder, path: Path, draft: Segment, written: WrittenFile) -> Segment:
    """Give a written file its name and its sidecar files, and return the finished segment.

    A segment without rows keeps the first and last time of `draft`.
    """
    segment = draft._replace(
        first_ms=min(written.times_ms, default=draft.first_ms),
        last_ms=max(written.times_ms, default=draft.last_ms),
        records=written.records,
        damaged=written.damaged,
        checksum=compute_file_crc32(path),
    )
    folder.commit_segment_file(path, segment)
    if written.words is not None:
        folder.write_word_index(segment, written.words)
    if written.sidecar is not None:
        folder.write_sidecar_file(
            segment, SUMS_SUFFIX if folder.kind == "alerts" else ID_INDEX_SUFFIX, written.sidecar
        )
    return segment
