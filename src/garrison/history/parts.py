"""Finds the Parquet segments and the unsealed ranges of log files that hold the records of a time period. Blocking."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import groupby, pairwise
from typing import NamedTuple

from garrison.core.errors import StoreError
from garrison.history.folder_store import SegmentFolder
from garrison.history.segments import (
    DAY_MS,
    Segment,
    find_segments_needing_rebuild,
    group_by_source_log_file,
    select_active_segments,
)
from garrison.history.source_logs import SourceLogFile, list_log_paths, read_log_file_metadata

SLACK_MS = 300_000
"""Allowance for the delay between an event and its line in a log file."""
LONGEST_DAY_MS = 25 * 3_600_000
LATE_FILES, MAX_LATE_BLOCKS = 2, 64
"""So many of the newest alert files, and of their unsealed blocks, are read for alerts that bear an earlier time."""
MAX_SEGMENTS_PER_PART = 16
"""Maximum number of segments that one SQL statement reads."""


class HistoryPart(NamedTuple):
    """A portion of the history that is read in one go.

    It is either a list of Parquet `segments`, or a byte range of a `log` file that is not yet sealed into Parquet.

    For a log file range, `first_ms` and `last_ms` are estimates.
    """

    first_ms: int
    last_ms: int
    segments: tuple[Segment, ...] = ()
    log: SourceLogFile | None = None
    begin: int = 0
    end: int = 0


def part_from_segments(segments: Iterable[Segment]) -> HistoryPart:
    """Return a `HistoryPart` that covers the given Parquet segments."""
    part_segments = tuple(segments)
    first_ms, last_ms = (
        min(segment.first_ms for segment in part_segments),
        max(segment.last_ms for segment in part_segments),
    )
    return HistoryPart(first_ms, last_ms, part_segments, begin=part_segments[0].begin)


def join_adjacent_parts(parts: Iterable[HistoryPart]) -> Iterator[HistoryPart]:
    """Yield the history parts in order, with consecutive Parquet segments combined into batches."""
    for is_sealed, run in groupby(parts, lambda part: part.log is None):
        if is_sealed:
            segments = [segment for part in run for segment in part.segments]
            yield from (
                part_from_segments(segments[index : index + MAX_SEGMENTS_PER_PART])
                for index in range(0, len(segments), MAX_SEGMENTS_PER_PART)
            )
        else:
            yield from run


def find_history_parts_in_period(
    folder: SegmentFolder, since_ms: int, until_ms: int
) -> tuple[list[HistoryPart], list[str]]:
    """Return the Parquet segments and unsealed log file ranges that overlap the period, oldest first.

    Also return an error message for each unreadable file.
    """
    segments = folder.list_segments(since_ms - 2 * DAY_MS)
    segments_by_source, errors, readable = group_by_source_log_file(segments), [], set()

    def overlaps_period(first_ms: int, last_ms: int, slack_ms: int = 0) -> bool:
        return first_ms - slack_ms < until_ms and last_ms + slack_ms >= since_ms

    parts = [
        part_from_segments([segment])
        for segment in select_active_segments(segments)
        if overlaps_period(segment.first_ms, segment.last_ms)
    ]
    paths = list_log_paths(folder.source_root, folder.kind)
    newest = paths[-LATE_FILES:] if folder.kind == "alerts" else []
    for day_ms, path in paths:
        if (day_ms, path) in newest and day_ms + LONGEST_DAY_MS >= until_ms:
            with suppress(StoreError):  # a search of the file's own day names the fault
                log = read_log_file_metadata(path)
                later = list(_find_unsealed_parts(log, segments_by_source.get(log.source, []), day_ms))
                parts += _select_backdated_parts(log, later[-MAX_LATE_BLOCKS:], since_ms, until_ms, day_ms)
        if overlaps_period(day_ms, day_ms + LONGEST_DAY_MS, SLACK_MS):
            try:
                log = read_log_file_metadata(path)
                blocks = _find_unsealed_parts(log, segments_by_source.get(log.source, []), day_ms)
                parts += [
                    block for block in blocks if overlaps_period(block.first_ms, block.last_ms, SLACK_MS)
                ]
                readable.add(log.source)
            except StoreError as error:
                errors.append(str(error))
    errors += [
        f"{lost_segment.path}: the file is damaged, and its {lost_segment.records} records are missing"
        for lost_segment in find_segments_needing_rebuild(segments)
        if lost_segment.source not in readable
        and overlaps_period(lost_segment.first_ms, lost_segment.last_ms)
    ]
    return sorted(parts, key=lambda part: (part.first_ms, part.begin)), errors


def _select_backdated_parts(
    log: SourceLogFile, blocks: list[HistoryPart], since_ms: int, until_ms: int, day_ms: int
) -> Iterator[HistoryPart]:
    """Yield the blocks that were written after the period, but have the alert of a look back within it."""
    for block in () if log.is_compressed else blocks:
        if max(block.first_ms, day_ms) - SLACK_MS >= until_ms and (
            times := [
                at for at in log.list_look_back_times(block.begin, block.end) if since_ms <= at < until_ms
            ]
        ):
            yield block._replace(first_ms=min(times), last_ms=max(times))


def _find_unsealed_parts(log: SourceLogFile, segments: list[Segment], day_ms: int) -> Iterator[HistoryPart]:
    for begin, end in log.unsealed_ranges(segments):
        marks = [(begin, None), (end, None)] if log.is_compressed else log.sample_line_times(begin, end)
        for (left, first), (right, last) in pairwise(marks):
            before = max((segment.last_ms for segment in segments if segment.end == left), default=day_ms)
            times = first or before, last or day_ms + LONGEST_DAY_MS
            yield HistoryPart(min(times), max(times), (), log, left, right)
