"""Appends complete records to the files of one output, in order, without loss or duplicates.

Two sides share a `StreamStore`. The *accepting* side (the event loop) chooses the file of each record and counts its
offset; it never waits for the disk. The *flushing* side (a thread, one flush at a time) opens the files and writes.
Unwritten records stay in memory and come first at the next flush.

    accept ──▶ waiting ──take──▶ writing ──flush──▶ day file ◀── hard link alerts.json

A partly written record is continued at the same byte. Files are never truncated, because programs that follow a file
would take it for a new one and read it again. If a kill left a partial record, it is ended when the file is opened again.
"""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from typing import Protocol

from garrison.alerts.rotation import DayFile, OutputStream, Rotation, choose_next_file, choose_resume_file
from garrison.alerts.unwritten_store import UnwrittenBytes
from garrison.core.errors import StoreError

FILE_MODE = 0o640
FOLDER_MODE = 0o750
WRITE_BYTES = 1 << 20


class Disk(Protocol):
    """The system calls that can fail on a full disk. Tests replace them."""

    def open(self, path: Path) -> int: ...
    def write(self, descriptor: int, data: memoryview) -> int: ...
    def sync(self, descriptor: int) -> None: ...


class SystemDisk:
    """The system's disk."""

    def open(self, path: Path) -> int:
        """Return a descriptor for reading anywhere and appending."""
        flags = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
        return os.open(path, flags, FILE_MODE)

    def write(self, descriptor: int, data: memoryview) -> int:
        return os.write(descriptor, data)

    def sync(self, descriptor: int) -> None:
        os.fdatasync(descriptor)


@dataclass(slots=True)
class _Batch:
    """Records for one file; the first of them starts there at `offset`."""

    file: DayFile
    offset: int
    records: list[bytes] = field(default_factory=list)


class StreamStore:
    """Appends the records of one stream; each record ends with `record_end`."""

    def __init__(
        self, logs: Path, stream: OutputStream, rotation: Rotation, disk: Disk, *, record_end: bytes = b"\n"
    ) -> None:
        self.stream = stream
        self._logs = logs
        self._rotation = rotation
        self._disk = disk
        self._record_end = record_end
        # the accepting side
        self._file: DayFile | None = None
        self._since_s = 0.0
        self.offset = 0
        self._waiting: list[_Batch] = []
        self._accepted_bytes = 0
        # the flushing side
        self._writing: deque[_Batch] = deque()
        self._flushed_bytes = 0
        self._open_file: DayFile | None = None
        self._descriptor = -1
        self._partial_bytes = 0  # part of the first record in `_writing` that is already in the file
        self._is_dirty = False
        self._bookkeeping = threading.Lock()
        """Held while `offset` and `records` of a batch change, so that `unwritten` works during a write that hangs."""

    @property
    def pending_bytes(self) -> int:
        """The bytes that are accepted and not yet in a file."""
        return self._accepted_bytes - self._flushed_bytes

    @property
    def is_idle(self) -> bool:
        """True when every accepted record and every change of file is written."""
        return not self._waiting and not self._writing

    def restore(self, records: Iterable[UnwrittenBytes]) -> None:
        """Add the unwritten records of the last run, before the first `rotate`; they are written first."""
        for record in records:
            left = record.left(_file_size(self._logs / record.file.path))
            if left.data:
                self._waiting.append(_Batch(left.file, left.offset, [left.data]))
                self._accepted_bytes += len(left.data)

    def unwritten(self) -> list[UnwrittenBytes]:
        """Return all unwritten records in order. Works while a flush hangs."""
        with self._bookkeeping:
            batches = [
                (batch.file, batch.offset, list(batch.records)) for batch in (*self._writing, *self._waiting)
            ]
        return [
            UnwrittenBytes(file, offset, b"".join(records)) for file, offset, records in batches if records
        ]

    def pending_records(self) -> int:
        """Return the number of records that are not completely written."""
        return sum(chunk.data.count(self._record_end) for chunk in self.unwritten())

    def rotate(self, today: date, now_s: float) -> None:
        """Choose the right file for the next record. `now_s` is monotonic."""
        if self._file is None:
            self._begin(today, now_s)
            return
        following = choose_next_file(
            self._file,
            today=today,
            open_for_s=now_s - self._since_s,
            size_bytes=self.offset,
            rotation=self._rotation,
        )
        if following is not None:
            if following.day != self._file.day:
                self._begin(following.day, now_s)
            else:
                self._continue_with(following, 0, now_s)

    def _begin(self, today: date, now_s: float) -> None:
        """Start the first file of a day, or continue the last one after a restart."""
        folder = self._logs / DayFile(stream=self.stream, day=today).folder
        file = choose_resume_file(self.stream, today, _file_sizes(folder), self._rotation)
        offset = _size_with_record_end(self._logs / file.path, self._record_end)
        # Records of the last run may belong to this file, or to a later one of the day.
        for batch in self._waiting:
            if batch.file.day == today and batch.file.part >= file.part:
                file, offset = batch.file, batch.offset + sum(map(len, batch.records))
        self._continue_with(file, offset, now_s)

    def _continue_with(self, file: DayFile, offset: int, now_s: float) -> None:
        self._file, self.offset, self._since_s = file, offset, now_s
        self._waiting.append(_Batch(file, offset))

    def accept(self, *records: bytes) -> None:
        """Add complete records with their ends; `rotate` must have been called before."""
        assert self._file is not None
        if not self._waiting:
            self._waiting.append(_Batch(self._file, self.offset))
        self._waiting[-1].records.extend(records)
        size = sum(map(len, records))
        self._accepted_bytes += size
        self.offset += size

    def take(self) -> None:
        """Pass the waiting records to the flushing side; never during a flush."""
        self._writing.extend(self._waiting)
        self._waiting = []

    def flush(self, *, syncs: bool = False) -> None:
        """Write all passed records; on an error raise `StoreError` and keep the rest for the next flush."""
        try:
            while self._writing:
                batch = self._writing[0]
                self._switch_file(batch.file, batch.offset)
                while batch.records:
                    self._write(batch)
                self._writing.popleft()
            if syncs:
                self.sync()
        except OSError as error:
            self._discard_descriptor()
            path = self._logs / (self._writing[0].file.path if self._writing else self.stream.link_path)
            raise StoreError(str(path), error.strerror or str(error)) from error

    def _switch_file(self, file: DayFile, offset: int) -> None:
        """Open `file`, end a partial record unless it is continued here, and update the link."""
        if self._descriptor >= 0:
            if file == self._open_file and os.fstat(self._descriptor).st_nlink:
                return
            self._close()
        path = self._logs / file.path
        _make_folders(self._logs, path.parent)
        descriptor = self._disk.open(path)
        try:
            size = os.fstat(descriptor).st_size
            if size == 0:
                os.fchmod(descriptor, FILE_MODE)  # independent of the umask
            goes_on = size == offset + self._partial_bytes
            missing = memoryview(b"" if goes_on else _missing_end(descriptor, size, self._record_end))
            while missing:
                missing = missing[self._disk.write(descriptor, missing) :]
            _replace_link(path, self._logs / self.stream.link_path)
        except OSError:
            os.close(descriptor)
            raise
        self._descriptor, self._open_file = descriptor, file
        if not goes_on:  # a partly written record is written completely to a new file
            self._flushed_bytes -= self._partial_bytes
            self._partial_bytes = 0

    def _write(self, batch: _Batch) -> None:
        """Write the first records of `batch` and remove the completely written ones, also after an error."""
        records = batch.records
        count = _count_for_write(records)
        data = memoryview(b"".join(records[:count]))
        done = self._partial_bytes
        try:
            while done < len(data):
                done += self._disk.write(self._descriptor, data[done:])
        finally:
            self._is_dirty = True
            self._flushed_bytes += done - self._partial_bytes
            whole_bytes, count = (
                (done, count) if done == len(data) else _count_complete_records(records, done)
            )
            self._partial_bytes = done - whole_bytes
            with self._bookkeeping:
                batch.offset += whole_bytes
                del records[:count]

    def _discard_descriptor(self) -> None:
        """Close the file after a failure, because a disk that is mounted again needs a new descriptor."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def _close(self) -> None:
        """Close the open file, and delete it if it is empty."""
        descriptor, file = self._descriptor, self._open_file
        self.sync()
        self._descriptor, self._open_file = -1, None
        is_empty = os.fstat(descriptor).st_size == 0
        os.close(descriptor)
        if is_empty and file is not None:
            (self._logs / file.path).unlink(missing_ok=True)

    def sync(self) -> None:
        """Sync the written data to disk; raises `OSError`. Not during a flush."""
        if self._is_dirty and self._descriptor >= 0:
            self._disk.sync(self._descriptor)
            self._is_dirty = False

    def descriptor_to_sync(self) -> int | None:
        """Return a copy of the descriptor if data must be synced, else None; the caller syncs and closes it.

        Call this between flushes. The sync then runs beside the next flush and does not delay it.
        """
        if not self._is_dirty or self._descriptor < 0:
            return None
        self._is_dirty = False
        return os.dup(self._descriptor)

    def end(self) -> None:
        """Sync and close the file; call `unwritten` before. Raises `OSError` when the sync fails."""
        if self._descriptor >= 0:
            descriptor = self._descriptor
            try:
                self.sync()
            finally:
                os.close(descriptor)
                self._descriptor, self._open_file = -1, None


def _count_for_write(records: list[bytes]) -> int:
    """Return the number of records for one write of about WRITE_BYTES, at least one."""
    size = 0
    for count, record in enumerate(records):
        size += len(record)
        if size > WRITE_BYTES:
            return max(1, count)
    return len(records)


def _count_complete_records(records: list[bytes], done: int) -> tuple[int, int]:
    """Return size and number of the records that are complete in the first `done` bytes."""
    size = 0
    for count, record in enumerate(records):
        if size + len(record) > done:
            return size, count
        size += len(record)
    return size, len(records)


def _file_size(path: Path) -> int:
    try:
        return path.stat().st_size
    except OSError:
        return 0  # missing, or the flush will report the error


def _file_sizes(folder: Path) -> dict[str, int]:
    try:
        with os.scandir(folder) as entries:
            return {entry.name: entry.stat(follow_symlinks=False).st_size for entry in entries}
    except OSError:
        return {}  # missing, or the flush will report the error


def _size_with_record_end(path: Path, record_end: bytes) -> int:
    """Return the size of the file after a partial record at its end is ended."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except OSError:
        return 0
    try:
        size = os.fstat(descriptor).st_size
        return size + len(_missing_end(descriptor, size, record_end))
    finally:
        os.close(descriptor)


def _missing_end(descriptor: int, size_bytes: int, record_end: bytes) -> bytes:
    """Return the missing end of the last record, if any."""
    if size_bytes == 0:
        return b""
    length = min(len(record_end), size_bytes)
    tail = os.pread(descriptor, length, size_bytes - length)
    if tail == record_end:
        return b""
    present = next((n for n in range(length, 0, -1) if tail.endswith(record_end[:n])), 0)
    return record_end[present:]


def _make_folders(logs: Path, folder: Path) -> None:
    """Create `folder` below `logs`; all new folders get our mode, independent of the umask."""
    missing: list[Path] = []
    while folder != logs and not folder.is_dir():
        missing.append(folder)
        folder = folder.parent
    for step in reversed(missing):
        step.mkdir(exist_ok=True, parents=True)
        step.chmod(FOLDER_MODE)


def _replace_link(path: Path, link: Path) -> None:
    """Replace `link` with a link to the file at `path`, without a moment in which it does not exist."""
    if link.exists() and not link.is_symlink() and link.samefile(path):
        return
    temporary = link.with_name(f".{link.name}.tmp")
    temporary.unlink(missing_ok=True)
    temporary.hardlink_to(path)
    temporary.replace(link)
