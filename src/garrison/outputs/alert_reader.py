"""Reads the alert files in order, across rotation, compression and restarts. Blocking; runs in a thread."""

from __future__ import annotations

import gzip
import io
import logging
import os
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date
from pathlib import Path

from msgspec.structs import replace

from garrison.alerts.closing_store import names_by_month
from garrison.alerts.rotation import ALERTS_JSON, COMPRESSED, DayFile
from garrison.core.errors import StoreError
from garrison.history.search.days import find_day_files
from garrison.outputs.cursor import FileMark, OutputCursor

log = logging.getLogger(__name__)

MAX_LINE_BYTES = 16 << 20
"""Longer lines come in pieces."""

HEAD_BYTES = 64
"""Bytes of the first line that identify a file."""

_GZIP_SIZES = 1 << 32  # a gzip file states its plain size modulo this number


class FollowedFiles:
    """The JSON alert files below `logs`. All methods raise `StoreError`."""

    def __init__(self, logs: Path) -> None:
        self._logs = logs

    def path_of(self, mark: FileMark) -> Path:
        """Return the path of the plain file."""
        return self._logs / DayFile(stream=ALERTS_JSON, day=mark.day, part=mark.part).path

    def current(self) -> int:
        """Return the inode of the file that the node writes to; 0 if there is none."""
        return _read_inode(self._logs / ALERTS_JSON.link_path)

    def marks(self, cursor: OutputCursor) -> list[FileMark]:
        """Return the cursor's place in each file that may have unread lines, oldest first.

        The current file is always among them, even if the node's clock went back before the cursor's first day.
        """
        known, current = (
            {(file_mark.day, file_mark.part): file_mark for file_mark in cursor.marks},
            self.current(),
        )
        with _handle_read_errors(folder := self._logs / ALERTS_JSON.folder):
            first = min([cursor.since, *(file_mark.day for file_mark in cursor.marks)])
            files = self._files_since(folder, first)
            marks = [
                known.get(file) or FileMark(*file)
                for file in files
                if file in known or file[0] >= cursor.since
            ]
            if current and not any(
                _read_inode(self.path_of(file_mark)) == current for file_mark in reversed(marks)
            ):
                earlier = (FileMark(*file) for file in self._files_since(folder, date.min))
                marks += [
                    file_mark for file_mark in earlier if _read_inode(self.path_of(file_mark)) == current
                ]
            return marks
        return []

    def _files_since(self, folder: Path, day: date) -> list[tuple[date, int]]:
        months = names_by_month(folder, lambda month: month >= (day.year, day.month))
        return [(log_file.day, log_file.part) for log_file in reversed(find_day_files(months, day, date.max))]

    def bytes_after(self, mark: FileMark) -> int:
        """Return the plain bytes behind `mark`: negative if the file is shorter, modulo 4 GiB if it is compressed."""
        with _handle_read_errors(path := self.path_of(mark)):
            return path.stat().st_size - mark.offset
        with _handle_read_errors(packed := _compressed_path(path)), packed.open("rb") as file:
            file.seek(-4, os.SEEK_END)
            return (int.from_bytes(file.read(4), "little") - mark.offset) % _GZIP_SIZES
        return 0

    def unread_bytes(self, cursor: OutputCursor) -> int:
        """Return the plain bytes behind `cursor` in all files."""
        return sum(max(0, self.bytes_after(mark)) for mark in self.marks(cursor))

    def end(self, today: date) -> OutputCursor:
        """Return a cursor behind all records that are written now."""
        marks = []
        for mark in self.marks(OutputCursor(today)):
            size = self.bytes_after(mark)
            with _handle_read_errors(path := self.path_of(mark)), _open_plain_or_gzip(path) as file:
                marks.append(replace(mark, offset=size, head=_first_line_checksum(file)))
        return OutputCursor(today, tuple(marks))


class AlertFileReader:
    """Returns each line behind a cursor once. The caller saves its own cursor after it has processed the lines."""

    def __init__(self, files: FollowedFiles, cursor: OutputCursor) -> None:
        self._files = files
        self._cursor = cursor
        self._queue: list[FileMark] = []
        self._listed_for = 0
        self._unpacking: io.BufferedIOBase | None = None
        """The first file of the queue, if it is compressed. It stays open, because a seek unpacks from the start."""

    def read(self, size_bytes: int) -> tuple[FileMark, bytes] | None:
        """Return about `size_bytes` of whole lines of one file, and their end; None if nothing is new.

        The lines are empty when only the place changed, because the file lost its end. Raises `StoreError`.
        """
        current = self._files.current()
        if not self._queue or current != self._listed_for:
            self.close()
            self._queue, self._listed_for = self._files.marks(self._cursor), current
        while self._queue:
            mark, is_last = self._queue[0], len(self._queue) == 1
            end, lines, is_current = self._read_file(mark, size_bytes, is_last)
            if lines or end.offset != mark.offset:
                self._queue[0], self._cursor = end, self._cursor.moved_to(end)
                return end, lines
            if is_current and is_last:
                break
            self.close()
            del self._queue[0]
        return None

    def _read_file(self, mark: FileMark, size_bytes: int, is_last: bool) -> tuple[FileMark, bytes, bool]:
        """Return the new mark, the lines before it, and whether the node writes to this file."""
        path = self._files.path_of(mark)
        file, self._unpacking = self._unpacking, None
        with _handle_read_errors(path):
            try:
                if file is None:
                    file = _open_plain_or_gzip(path)
                    if isinstance(file, gzip.GzipFile) and mark.offset and not self._files.bytes_after(mark):
                        return mark, b"", False
                    mark = _seek_to_mark(file, mark, path)
                is_current = os.fstat(file.fileno()).st_ino == self._listed_for
                lines = file.read(size_bytes) + file.readline(MAX_LINE_BYTES)
                if isinstance(file, gzip.GzipFile):
                    self._unpacking, is_current = file, False
                elif (is_current or is_last) and len(lines) < MAX_LINE_BYTES:
                    lines = lines[: lines.rfind(b"\n") + 1]  # the node may still write the rest
                if not mark.offset:
                    mark = replace(mark, head=_first_line_checksum(io.BytesIO(lines)))
                return replace(mark, offset=mark.offset + len(lines)), lines, is_current
            finally:
                if file is not None and self._unpacking is None:
                    file.close()
        log.warning("%s was deleted; a reader had come to byte %d", path, mark.offset)
        return mark, b"", False

    def close(self) -> None:
        """Close the open file; `read` opens it again."""
        if self._unpacking is not None:
            self._unpacking.close()
            self._unpacking = None


def _seek_to_mark(file: io.BufferedIOBase, mark: FileMark, path: Path) -> FileMark:
    """Go to `mark` and return the place: the start of a replaced file, or the end of one that a power failure cut."""
    offset = mark.offset if _first_line_checksum(file) == mark.head else 0
    if not isinstance(file, gzip.GzipFile):
        offset = min(offset, os.fstat(file.fileno()).st_size)
    offset = file.seek(offset)
    if offset != mark.offset:
        log.warning("%s was replaced or cut; reading continues at byte %d", path, offset)
    return replace(mark, offset=offset)


def _read_inode(path: Path) -> int:
    with _handle_read_errors(path):
        return path.stat().st_ino
    return 0


def _first_line_checksum(file: io.BufferedIOBase) -> int:
    return zlib.crc32(file.readline(HEAD_BYTES))


def _compressed_path(path: Path) -> Path:
    return path.with_name(path.name + COMPRESSED)


def _open_plain_or_gzip(path: Path) -> io.BufferedIOBase:
    try:
        return path.open("rb")
    except FileNotFoundError:
        return gzip.GzipFile(_compressed_path(path))


@contextmanager
def _handle_read_errors(path: Path) -> Iterator[None]:
    """End the block if a file is missing; raise `StoreError` for all other failures."""
    try:
        yield
    except FileNotFoundError:
        return
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise StoreError(
            str(_compressed_path(path)), "the file is damaged; restore it or move it away"
        ) from error
    except OSError as error:
        raise StoreError(str(path), error.strerror or str(error)) from error
