"""Segments: their names, the parts of a log file that they leave open, and which of them to merge. Pure.

    2026-11-25/1795608000123-1795611599870-41200-0-9f3c1a2b4d5e6f70-0-33554102-5d41402a.parquet
    day (UTC)  first ms      last ms       records, damaged lines, log file, begin, end, CRC-32 of the file

The log file is named by the digest of its first line, so that it stays the same when it is compressed, moved or imported.
The suffix is the state: `parquet`, `damaged`, or `gone` for an empty mark that keeps the bytes from being sealed again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, timedelta
from typing import Literal, NamedTuple

Kind = Literal["alerts", "events"]
KINDS: tuple[Kind, ...] = ("alerts", "events")
SEALED, DAMAGED, GONE = "parquet", "damaged", "gone"
WORDS = ".words"
"""The suffix of the file with a segment's words (`text.extract_words`), compressed with zlib. A segment works without
it."""

DAY_MS = 86_400_000
MAX_MS = 9_999_999_999_999
"""The last time that a name can hold, in the year 2286."""
NO_END = 1 << 59
"""The end of a compressed file, whose length is unknown until it is read."""
SEAL_BYTES = 32 << 20
"""Open bytes of a log file that are sealed without waiting."""
MAX_SEGMENT_BYTES = 112 << 20
"""Bytes of a log file in one segment."""
MAX_SMALL = 12
"""Small segments in a row that are merged without waiting."""

_NAME = re.compile(
    r"(\d{13})-(\d{13})-(\d{1,12})-(\d{1,12})-([0-9a-f]{16})-(\d{1,18})-(\d{1,18})-([0-9a-f]{8})\.(parquet|damaged|gone)",
    re.ASCII,
)


class Segment(NamedTuple):
    """The records of the bytes from `begin` to `end` of the log file `source`."""

    first_ms: int
    last_ms: int
    records: int
    damaged: int
    source: str
    begin: int
    end: int
    checksum: str = "00000000"
    state: str = SEALED

    @property
    def name(self) -> str:
        """The name of the file."""
        return "{:013d}-{:013d}-{}-{}-{}-{}-{}-{}.{}".format(*self)

    @property
    def sealed(self) -> Segment:
        """The same segment as it was sealed."""
        return self._replace(state=SEALED)

    @property
    def path(self) -> str:
        """The path below the folder of its kind."""
        return f"{format_day(self.last_ms)}/{self.name}"


def format_day(at_ms: int) -> str:
    """Return the day in UTC: `2026-11-25`."""
    return (date(1970, 1, 1) + timedelta(min(max(at_ms, 0), MAX_MS) // DAY_MS)).isoformat()


def decode_segment(name: str) -> Segment | None:
    """Return the segment of a file name; None for any other name."""
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    first, last, records, damaged, source, begin, end, checksum, state = match.groups()
    return Segment(
        int(first), int(last), int(records), int(damaged), source, int(begin), int(end), checksum, state
    )


def current_segments(segments: Iterable[Segment]) -> list[Segment]:
    """Return the sealed segments that count, by log file and position. They never overlap.

    A merged segment replaces its parts from the moment at which it has its name.
    """
    selected: list[Segment] = []
    sealed = (segment for segment in segments if segment.state == SEALED)
    for segment in sorted(
        sealed, key=lambda segment: (segment.source, segment.begin, -segment.end, segment.checksum)
    ):
        if not selected or selected[-1].source != segment.source or selected[-1].end <= segment.begin:
            selected.append(segment)
    return selected


def group_by_source(segments: Iterable[Segment]) -> dict[str, list[Segment]]:
    """Return the segments of each log file."""
    groups: dict[str, list[Segment]] = {}
    for segment in segments:
        groups.setdefault(segment.source, []).append(segment)
    return groups


def find_gaps(segments: Sequence[Segment], begin: int, end: int) -> list[tuple[int, int]]:
    """Return the byte ranges from `begin` to `end` that are neither sealed nor deleted. `segments` have one log file."""
    ranges = []
    covering = current_segments(segments) + [segment for segment in segments if segment.state == GONE]
    for left, right in [*sorted((segment.begin, segment.end) for segment in covering), (end, end)]:
        if begin < min(left, end):
            ranges.append((begin, min(left, end)))
        begin = max(begin, right)
    return ranges


def find_replaced_segments(held: set[Segment], others: set[Segment]) -> list[Segment]:
    """Return the segments of `held` that are not among `others`, although those have all their records."""
    of_source = group_by_source(others)
    return [
        segment
        for segment in held - others
        if not find_gaps(of_source.get(segment.source, []), segment.begin, segment.end)
    ]


def find_lost_segments(segments: Sequence[Segment]) -> list[Segment]:
    """Return the damaged segments that were not made again."""
    return [
        segment
        for segment in segments
        if segment.state == DAMAGED
        and find_gaps(
            [other for other in segments if other.source == segment.source], segment.begin, segment.end
        )
    ]


def plan_merges(segments: Iterable[Segment], now_ms: int, max_bytes: int) -> Iterator[list[Segment]]:
    """Yield the runs of neighbors that should become one segment: full runs, long runs, and those of past days."""
    for neighbors in group_by_source(current_segments(segments)).values():
        runs: list[list[Segment]] = []
        for segment in neighbors:
            if runs and runs[-1][-1].end == segment.begin and segment.end - runs[-1][0].begin <= max_bytes:
                runs[-1].append(segment)
            else:
                runs.append([segment])
        for run in runs:
            is_over = run is not runs[-1] or run[-1].last_ms // DAY_MS != now_ms // DAY_MS
            if len(run) >= (2 if is_over else MAX_SMALL):
                yield run
