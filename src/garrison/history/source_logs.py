"""Finds the log files of alerts and events, and reads byte ranges of them as blocks of complete lines. Blocking.

The last line of a plain file can be incomplete while it is written; it is then not there yet.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import os
import re
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import date, datetime
from pathlib import Path

from garrison.alerts.closing_store import names_by_month
from garrison.alerts.rotation import ALERTS_JSON, COMPRESSED, EVENT_SPOOL, DayFile, decode_name
from garrison.core.errors import StoreError
from garrison.history.segments import MAX_MS, NO_END, Kind, Segment, find_gaps

STREAMS = {"alerts": ALERTS_JSON, "events": EVENT_SPOOL}
BLOCK_BYTES = 4 << 20
"""Bytes of an open log file that one statement reads."""
MAX_LINE_BYTES = 4 << 20
"""Longer lines may count as damaged."""
HEAD_BYTES = 4096
"""The part of the first line that names a file. A change gives files new names, so that they are sealed twice."""

_EMPTY = hashlib.sha256().hexdigest()[:16]
_TIME = re.compile(rb'\{"t":(\d{1,13}),|\{"timestamp":"([0-9T:.+\-]{23,32})"')


def parse_line_time_ms(line: bytes) -> int | None:
    """Return the time at the beginning of a line; None if there is none."""
    match = _TIME.match(line)
    if match is None:
        return None
    try:
        return int(match[1] or round(datetime.fromisoformat(match[2].decode()).timestamp() * 1000))
    except (ValueError, OverflowError):
        return None


@dataclass(frozen=True, slots=True)
class SourceLogFile:
    """One log file. `size_bytes` counts complete lines; for a compressed file it is only the hint of its last bytes."""

    path: Path
    source: str
    size_bytes: int
    changed_ms: int

    @property
    def is_compressed(self) -> bool:
        """True for a gzip file."""
        return self.path.suffix == COMPRESSED

    def unsealed_ranges(self, segments: Sequence[Segment]) -> list[tuple[int, int]]:
        """Return the byte ranges that `segments` of this file do not cover."""
        if not self.is_compressed or self.source == _EMPTY:
            return find_gaps(segments, 0, self.size_bytes)
        ranges = find_gaps(segments, 0, NO_END)
        return [(begin, end) for begin, end in ranges if not begin or begin % 2**32 != self.size_bytes]

    def blocks(self, begin: int, end: int) -> Iterator[bytes]:
        """Yield the bytes of the range. Raises `StoreError`, after the complete lines of a truncated gzip file."""
        with _open_log_file(self.path) as file:
            file.seek(begin)
            while begin < end:
                pieces, stop = [], min(begin + BLOCK_BYTES, end)
                try:
                    while begin < stop and (piece := file.read1(stop - begin)):
                        pieces.append(piece)
                        begin += len(piece)
                    if pieces and not pieces[-1].endswith(b"\n"):
                        pieces.append(file.readline(min(MAX_LINE_BYTES, end - begin)))
                        begin += len(pieces[-1])
                except EOFError:
                    if lines := b"".join(pieces).rpartition(b"\n")[0]:
                        yield lines + b"\n"
                    raise
                if not pieces:
                    return
                yield b"".join(pieces)

    def time_at(self, position: int) -> int | None:
        """Return the time in ms of the line at `position`; None if it has none."""
        with _open_log_file(self.path) as file:
            file.seek(position)
            return parse_line_time_ms(file.readline(HEAD_BYTES))

    def marks(self, begin: int, end: int) -> list[tuple[int, int | None]]:
        """Return position and time of a line in each block of a plain file, then `end` with the time of the last line."""
        time_marks = []
        with _open_log_file(self.path) as file:
            while begin < end:
                file.seek(begin)
                time_marks.append((begin, parse_line_time_ms(file.read(HEAD_BYTES))))
                begin = file.seek(begin + BLOCK_BYTES) + len(file.readline(MAX_LINE_BYTES))
            file.seek(_find_last_line_end(file, end - 1))
            return [*time_marks, (end, parse_line_time_ms(file.read(HEAD_BYTES)))]

    def sync(self) -> None:
        """Sync the file, so that no power failure makes it shorter than its segments say."""
        with _open_log_file(self.path) as file, suppress(OSError):  # read-only media cannot be synced
            os.fdatasync(file.fileno())


@contextmanager
def _open_log_file(path: Path) -> Iterator[io.BufferedIOBase]:
    """Open the file, or its compressed form if the day was closed meanwhile."""
    try:
        if not path.exists() and (packed := path.with_name(path.name + COMPRESSED)).exists():
            path = packed
        with gzip.open(path) if path.suffix == COMPRESSED else path.open("rb") as file:
            yield file
    except (OSError, EOFError, zlib.error) as error:
        reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
        raise StoreError(path.name, reason) from error


def _find_last_line_end(file: io.BufferedIOBase, size: int) -> int:
    """Return the end of the last complete line in the first `size` bytes."""
    while size > 0:
        begin = file.seek(max(0, size - HEAD_BYTES))
        if (newline_index := file.read(size - begin).rfind(b"\n")) >= 0:
            return begin + newline_index + 1
        size = begin
    return 0


def read_log_info(path: Path) -> SourceLogFile:
    """Return name and size of a log file. Raises `StoreError`."""
    with _open_log_file(path) as file:
        stat = os.fstat(file.fileno())
        size = stat.st_size
        if isinstance(file, gzip.GzipFile):
            path, size = (
                Path(file.name),
                int.from_bytes(os.pread(file.fileno(), 4, max(0, size - 4)), "little"),
            )
        else:
            size = _find_last_line_end(file, size)
            file.seek(0)
        head = file.readline(HEAD_BYTES)
        if not head.strip():  # many files can begin with an empty line
            head += file.readline(HEAD_BYTES)
        size = size if head else 0
        return SourceLogFile(
            path, hashlib.sha256(head).hexdigest()[:16], size, min(max(0, int(stat.st_mtime * 1000)), MAX_MS)
        )


def list_log_paths(logs: Path, kind: Kind) -> list[tuple[int, Path]]:
    """Return the log files, the oldest first, each after the local beginning of its day in ms."""
    stream, dated_paths = STREAMS[kind], set()
    for (year, month), names in names_by_month(logs / stream.folder).items():
        for name in names:
            if (named := decode_name(stream, name)) is not None and not named.is_sum:
                with suppress(ValueError, OverflowError):  # a foreign file with an impossible day
                    file = DayFile(stream=stream, day=date(year, month, named.day), part=named.part)
                    dated_paths.add(
                        (int(datetime(year, month, named.day).timestamp()) * 1000, named.part, file.path)
                    )
    return [(day_ms, logs / path) for day_ms, _, path in sorted(dated_paths)]
