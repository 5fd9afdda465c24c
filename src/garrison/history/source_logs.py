"""Finds the log files of alerts and events, and reads byte ranges of them as blocks of complete lines. Blocking.

The last line of a plain file can be incomplete while it is written; readers then ignore it.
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

from garrison.alerts.closing_store import list_file_names_by_month
from garrison.alerts.rotation import (
    ALERTS_JSON,
    EVENT_SPOOL,
    GZIP_SUFFIX,
    DayFile,
    OutputStream,
    parse_file_name,
)
from garrison.core.errors import StoreError
from garrison.history.segments import MAX_MS, NO_END, Kind, Segment, find_uncovered_byte_ranges

STREAMS = {"alerts": ALERTS_JSON, "events": EVENT_SPOOL}
BLOCK_BYTES = 4 << 20
"""Number of bytes of an unsealed log file that one SQL statement reads."""
MAX_LINE_BYTES = 4 << 20
"""Maximum length of a log line. A longer line may count as damaged."""
HEAD_BYTES = 4096
"""Maximum number of bytes of a log file's first line that are hashed to form the file's id.

Changing this value changes the ids, so the files would be converted to Parquet a second time.
"""

_LOOK_BACK = b',"look_back":{"value":'
_EMPTY = hashlib.sha256().hexdigest()[:16]
_TIME = re.compile(rb'(?:#2 |\{"t":)(\d{1,13})[ ,]|\{"timestamp":"([0-9T:.+\-]{23,32})"')


def parse_line_time_ms(line: bytes) -> int | None:
    """Return the time at the start of an alert or a spool record in Unix milliseconds, or None if it has none."""
    match = _TIME.match(line)
    if match is None:
        return None
    try:
        return int(match[1] or round(datetime.fromisoformat(match[2].decode()).timestamp() * 1000))
    except (ValueError, OverflowError):
        return None


@dataclass(frozen=True, slots=True)
class SourceLogFile:
    """An alert or event log file that feeds the history.

    `size_bytes` covers complete lines only; for a gzip file it is the size hint from the trailer.
    """

    path: Path
    source: str
    size_bytes: int
    changed_ms: int

    @property
    def is_compressed(self) -> bool:
        """True for a gzip file."""
        return self.path.suffix == GZIP_SUFFIX

    def unsealed_ranges(self, segments: Sequence[Segment]) -> list[tuple[int, int]]:
        """Return the byte ranges of this log file that none of the Parquet `segments` covers."""
        if not self.is_compressed or self.source == _EMPTY:
            return find_uncovered_byte_ranges(segments, 0, self.size_bytes)
        ranges = find_uncovered_byte_ranges(segments, 0, NO_END)
        return [(begin, end) for begin, end in ranges if not begin or begin % 2**32 != self.size_bytes]

    def read_blocks(self, begin: int, end: int, block_bytes: int = BLOCK_BYTES) -> Iterator[bytes]:
        """Yield the byte range in blocks of complete lines.

        For a truncated gzip file, yield the complete lines first and then raise `StoreError`.
        """
        with _open_log_file(self.path) as file:
            file.seek(begin)
            while begin < end:
                chunks, stop = [], min(begin + block_bytes, end)
                try:
                    while begin < stop and (chunk := file.read1(stop - begin)):
                        chunks.append(chunk)
                        begin += len(chunk)
                    if chunks and not chunks[-1].endswith(b"\n"):
                        chunks.append(file.readline(min(MAX_LINE_BYTES, end - begin)))
                        begin += len(chunks[-1])
                except EOFError:
                    if lines := b"".join(chunks).rpartition(b"\n")[0]:
                        yield lines + b"\n"
                    raise
                if not chunks:
                    return
                yield b"".join(chunks)

    def read_line_time_ms(self, position: int) -> int | None:
        """Return the timestamp in milliseconds of the line at byte `position`, or None if the line has none."""
        with _open_log_file(self.path) as file:
            file.seek(position)
            return parse_line_time_ms(file.readline(HEAD_BYTES))

    def sample_line_times(self, begin: int, end: int) -> list[tuple[int, int | None]]:
        """Return (byte offset, timestamp) pairs that sample a byte range of an uncompressed log file.

        There is one pair for the first line of each block. The final pair holds `end` and the timestamp of the last
        line.
        """
        time_marks = []
        with _open_log_file(self.path) as file:
            while begin < end:
                file.seek(begin)
                time_marks.append((begin, _read_time_of_writing(file)))
                begin = file.seek(begin + BLOCK_BYTES) + len(file.readline(MAX_LINE_BYTES))
            file.seek(_find_last_line_end(file, end - 1))
            return [*time_marks, (end, _read_time_of_writing(file))]

    def list_look_back_times(self, begin: int, end: int) -> list[int]:
        """Return the times of the look backs' alerts in a byte range. They may lie long before their writing."""
        blocks = (block for block in self.read_blocks(begin, end) if _LOOK_BACK in block)
        lines = (line for block in blocks for line in block.split(b"\n") if _LOOK_BACK in line)
        return list(filter(None, map(parse_line_time_ms, lines)))

    def fsync(self) -> None:
        """Flush the log file to disk.

        Otherwise a power failure could lose log data that a Parquet segment already covers.
        """
        with _open_log_file(self.path) as file, suppress(OSError):  # read-only media cannot be synced
            os.fdatasync(file.fileno())


@contextmanager
def _open_log_file(path: Path) -> Iterator[io.BufferedIOBase]:
    """Open the log file, or its gzip version if it was compressed in the meantime."""
    try:
        if not path.exists() and (packed := path.with_name(path.name + GZIP_SUFFIX)).exists():
            path = packed
        with gzip.open(path) if path.suffix == GZIP_SUFFIX else path.open("rb") as file:
            yield file
    except (OSError, EOFError, zlib.error) as error:
        reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
        raise StoreError(path.name, reason) from error


def _read_time_of_writing(file: io.BufferedIOBase) -> int | None:
    """Return the time of the next line; None for the alert of a look back, which may bear an earlier one."""
    line = file.readline(MAX_LINE_BYTES)
    return None if _LOOK_BACK in line else parse_line_time_ms(line[:HEAD_BYTES])


def _find_last_line_end(file: io.BufferedIOBase, size: int) -> int:
    """Return the offset just after the last newline in the first `size` bytes of the file, or 0 if there is none."""
    while size > 0:
        begin = file.seek(max(0, size - 16 * HEAD_BYTES))
        if (newline_index := file.read(size - begin).rfind(b"\n")) >= 0:
            return begin + newline_index + 1
        size = begin
    return 0


def read_log_file_metadata(path: Path) -> SourceLogFile:
    """Return a log file's id (the digest of its first line), size and modification time.

    Raises `StoreError` if it cannot be read.
    """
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


def list_log_paths(logs_folder: Path, record_kind: Kind) -> list[tuple[int, Path]]:
    """Return the alert or event log files as (day, path) pairs, oldest first."""
    return list_stream_paths(logs_folder, STREAMS[record_kind])


def list_stream_paths(logs_folder: Path, stream: OutputStream) -> list[tuple[int, Path]]:
    """Return the day files of one output as (day, path) pairs, oldest first.

    The day is given as its local midnight in Unix milliseconds.
    """
    dated_paths = set()
    for (year, month), names in list_file_names_by_month(logs_folder / stream.folder).items():
        for name in names:
            if (named := parse_file_name(stream, name)) is not None and not named.is_sum:
                with suppress(ValueError, OverflowError):  # a foreign file with an impossible day
                    file = DayFile(stream=stream, day=date(year, month, named.day), part=named.part)
                    dated_paths.add(
                        (int(datetime(year, month, named.day).timestamp()) * 1000, named.part, file.path)
                    )
    return [(day_ms, logs_folder / path) for day_ms, _, path in sorted(dated_paths)]
