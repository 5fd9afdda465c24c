"""Writes Parquet segments: seals (converts) ranges of log files.

Blocking; never runs in a node's main process.

    sync the log file ──▶ write .writing ──▶ sync ──▶ rename to the segment's name

The rename is the only step that readers see. A kill or a full disk before it leaves the range unsealed for the next
attempt.
"""

from __future__ import annotations

import fcntl
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from garrison.core.errors import StoreError
from garrison.core.windows_values import append_resolved_text
from garrison.history.alert_rows import ALERT_COLUMNS, parse_alerts, sort_lines_by_rule
from garrison.history.event_rows import EVENT_COLUMNS, join_messages, join_searched_values, parse_events
from garrison.history.folder_store import (
    TEMPORARY_FILE_NAME,
    SegmentFolder,
    compute_file_crc32,
    ensure_history_root,
    file_lock,
)
from garrison.history.parquet import ParquetWriter
from garrison.history.segments import (
    GONE,
    ID_INDEX_SUFFIX,
    MAX_SEGMENT_BYTES,
    NO_END,
    SUMS_SUFFIX,
    Segment,
    group_by_source_log_file,
)
from garrison.history.source_logs import BLOCK_BYTES, SourceLogFile
from garrison.history.sums import SumCollector
from garrison.history.text import HAS_ADDRESSES, MAX_WORDS, WordCollector, extract_uuid_keys

BATCH_BYTES = 256 << 10
"""The bytes that pass through all steps together, so that they stay in the CPU's cache."""
ALERT_PAGE_BYTES, EVENT_PAGE_BYTES = 500_000, 4_000_000
"""The size of a Parquet page of long texts.

Alerts of one rule are alike, so small pages compress well and one alert is cheap to fetch. Events keep their order for
rehearsals (rule backtests).
"""


class WrittenFile(NamedTuple):
    """The facts about a new Parquet file.

    `times_ms` includes the first and the last time. `sidecar` is the sums of alerts, or the index of the events' UUIDs.
    """

    records: int
    damaged: int
    times_ms: list[int]
    words: set[bytes] | None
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
def lock_for_writing(logs: Path) -> Iterator[Path]:
    """Take the history's write lock, and yield the path for a new file. File errors are raised as `StoreError`."""
    try:
        root = ensure_history_root(logs)
        with file_lock(root, fcntl.LOCK_EX):
            try:
                yield root / TEMPORARY_FILE_NAME
            finally:
                (root / TEMPORARY_FILE_NAME).unlink(missing_ok=True)
    except OSError as error:
        raise StoreError("logs/history", str(error)) from error


def seal_log_file(folder: SegmentFolder, log: SourceLogFile) -> Iterator[Segment]:
    """Convert all unsealed ranges of a log file into Parquet segments, and yield the new segments.

    Raises `StoreError` on failure. If the log file is damaged, its readable beginning is converted first.
    """
    log.fsync()
    write = write_alerts if folder.kind == "alerts" else _write_events
    with lock_for_writing(folder.logs) as path:
        for begin, end in log.unsealed_ranges(
            group_by_source_log_file(folder.list_segments()).get(log.source, [])
        ):
            blocks = log.read_blocks(begin, end, BATCH_BYTES)
            while True:
                taken = _SegmentBlocks(blocks)
                written = write(path, taken)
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


def _find_time_bounds_ms(times_us: Sequence[int]) -> list[int]:
    return [min(times_us) // 1000, max(times_us) // 1000] if times_us else []


def write_alerts(path: Path, blocks: Iterable[bytes]) -> WrittenFile:
    """Write blocks of JSON lines to a Parquet file, sorted by rule."""
    damaged, times_ms, words, sums = 0, list[int](), WordCollector(), SumCollector()
    with path.open("wb") as file:
        writer = ParquetWriter(file.write, ALERT_COLUMNS, ALERT_PAGE_BYTES)
        for lines in sort_lines_by_rule(blocks, BATCH_BYTES):
            alerts = parse_alerts(lines)
            new_keys = writer.append(alerts.batch)
            sums.add(alerts.batch)
            damaged += alerts.damaged
            times_ms += _find_time_bounds_ms(alerts.batch["@timestamp"])
            words.add_text(append_resolved_text(alerts.batch["record"][0].data))
            addresses = filter(None, (*new_keys["source.ip"], *new_keys["destination.ip"]))
            words.add_addresses(" ".join(addresses).encode())
        writer.finish()
    encoded_sums = sums.encode(min(times_ms), max(times_ms)) if times_ms else None
    return WrittenFile(writer.rows, damaged, times_ms, words.collect_words() | {HAS_ADDRESSES}, encoded_sums)


def _write_events(path: Path, blocks: Iterable[bytes]) -> WrittenFile:
    """Write blocks of spool records to a Parquet file, in their order."""
    damaged, times_ms, words, uuid_keys = 0, list[int](), WordCollector(), bytearray()
    with path.open("wb") as file:
        writer = ParquetWriter(file.write, EVENT_COLUMNS, EVENT_PAGE_BYTES)
        for events in map(parse_events, blocks):
            new_keys = writer.append(events.batch)
            damaged += events.damaged
            times_ms += _find_time_bounds_ms(events.batch["@timestamp"])
            messages = append_resolved_text(join_messages(events))
            uuid_keys += b"".join(sorted(extract_uuid_keys(messages)))
            for text in (messages, join_searched_values(new_keys)):
                words.add_text(text)
                words.add_addresses(text)
        writer.finish()
    return WrittenFile(writer.rows, damaged, times_ms, words.collect_words(), bytes(uuid_keys))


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
    if written.words is not None and len(written.words) <= MAX_WORDS:
        folder.write_word_index(segment, written.words)
    if written.sidecar is not None:
        folder.write_sidecar_file(
            segment, SUMS_SUFFIX if folder.kind == "alerts" else ID_INDEX_SUFFIX, written.sidecar
        )
    return segment
