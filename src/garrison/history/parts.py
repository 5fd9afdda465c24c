"""Finds the parts that hold the records of a period: segments, and ranges of log files that are not sealed. Blocking."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby, pairwise
from typing import NamedTuple

from garrison.core.errors import StoreError
from garrison.history.folder_store import SegmentFolder
from garrison.history.segments import DAY_MS, Segment, current_segments, find_lost_segments, group_by_source
from garrison.history.source_logs import SourceLogFile, list_log_paths, read_log_info

SLACK_MS = 300_000
"""The delay between an event and its line in a log file."""
LONGEST_DAY_MS = 25 * 3_600_000
MAX_BATCH = 16
"""Segments in one statement."""


class HistoryPart(NamedTuple):
    """Some segments, or the bytes from `begin` to `end` of `log`. The times of a log's part are estimates."""

    first_ms: int
    last_ms: int
    segments: tuple[Segment, ...] = ()
    log: SourceLogFile | None = None
    begin: int = 0
    end: int = 0


def sealed_part(segments: Iterable[Segment]) -> HistoryPart:
    """Return one part for one or more segments."""
    part_segments = tuple(segments)
    first_ms, last_ms = (
        min(segment.first_ms for segment in part_segments),
        max(segment.last_ms for segment in part_segments),
    )
    return HistoryPart(first_ms, last_ms, part_segments, begin=part_segments[0].begin)


def join_adjacent_parts(parts: Iterable[HistoryPart]) -> Iterator[HistoryPart]:
    """Yield the parts in their order, with neighboring segments joined."""
    for is_sealed, run in groupby(parts, lambda part: part.log is None):
        if is_sealed:
            segments = [segment for part in run for segment in part.segments]
            yield from (
                sealed_part(segments[at : at + MAX_BATCH]) for at in range(0, len(segments), MAX_BATCH)
            )
        else:
            yield from run


def find_parts(folder: SegmentFolder, since_ms: int, until_ms: int) -> tuple[list[HistoryPart], list[str]]:
    """Return the parts of a period, the oldest first, and the files of that period that cannot be read."""
    segments = folder.segments(since_ms - 2 * DAY_MS)
    of_source, faults, readable = group_by_source(segments), [], set()

    def touches(first_ms: int, last_ms: int, slack_ms: int = 0) -> bool:
        return first_ms - slack_ms < until_ms and last_ms + slack_ms >= since_ms

    parts = [
        sealed_part([segment])
        for segment in current_segments(segments)
        if touches(segment.first_ms, segment.last_ms)
    ]
    for day_ms, path in () if folder.owner else list_log_paths(folder.logs, folder.kind):
        if touches(day_ms, day_ms + LONGEST_DAY_MS, SLACK_MS):
            try:
                log = read_log_info(path)
                blocks = _find_unsealed_parts(log, of_source.get(log.source, []), day_ms)
                parts += [block for block in blocks if touches(block.first_ms, block.last_ms, SLACK_MS)]
                readable.add(log.source)
            except StoreError as error:
                faults.append(str(error))
    faults += [
        f"{lost_segment.path}: the file is damaged, and its {lost_segment.records} records are missing"
        for lost_segment in find_lost_segments(segments)
        if lost_segment.source not in readable and touches(lost_segment.first_ms, lost_segment.last_ms)
    ]
    return sorted(parts, key=lambda part: (part.first_ms, part.begin)), faults


def _find_unsealed_parts(log: SourceLogFile, segments: list[Segment], day_ms: int) -> Iterator[HistoryPart]:
    for begin, end in log.unsealed_ranges(segments):
        marks = [(begin, None), (end, None)] if log.is_compressed else log.marks(begin, end)
        for (left, first), (right, last) in pairwise(marks):
            before = max((segment.last_ms for segment in segments if segment.end == left), default=day_ms)
            times = first or before, last or day_ms + LONGEST_DAY_MS
            yield HistoryPart(min(times), max(times), (), log, left, right)
