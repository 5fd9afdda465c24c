"""Appends complete records to the files of one output, in order, without loss or duplicates.

Two sides share a `OutputStreamWriter`. The *accepting* side (the event loop) chooses the file of each record and counts
its offset; it never waits for the disk. The *flushing* side (a thread, one flush at a time) opens the files and writes.
Unwritten records stay in memory and come first at the next flush.

    accept ──▶ waiting ──stage_for_flush──▶ writing ──flush──▶ day file ◀── hard link alerts.json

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
MAX_WRITE_BYTES = 1 << 20


class Disk(Protocol):
    """The system calls that can fail on a full disk. Tests replace them."""

    def open(self, path: Path) -> int: ...
    def write(self, descriptor: int, data: memoryview) -> int: ...
    def sync(self, descriptor: int) -> None: ...


class SystemDisk:
    """The real implementation of `Disk`, which calls the operating system."""

    def open(self, path: Path) -> int:
        """Open or create a file for appending and reading, without following symbolic links, and return its
        descriptor.
        """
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


class OutputStreamWriter:
    """Buffers records and appends them to the rotating files of one output. Each record ends with `record_end`."""

    def __init__(
        self,
        logs_folder: Path,
        stream: OutputStream,
        rotation: Rotation,
        disk: Disk,
        *,
        record_end: bytes = b"\n",
    ) -> None:
        self.stream = stream
        self._logs = logs_folder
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
        self._batch_lock = threading.Lock()
        """Held while a batch's `offset` and `records` change, so that `list_unwritten_records` works even during a hung
        write.
        """

    @property
    def pending_bytes(self) -> int:
        """The number of buffered bytes that have not been written to a file yet."""
        return self._accepted_bytes - self._flushed_bytes

    @property
    def is_idle(self) -> bool:
        """True if all buffered records are written and no file rotation is pending."""
        return not self._waiting and not self._writing

    def requeue_records_from_previous_run(self, records: Iterable[UnwrittenBytes]) -> None:
        """Queue the records that the previous run could not write, so that they are written first.

        Call this before the first `rotate_if_due`.
        """
        for record in records:
            missing = record.part_not_yet_in_file(_file_size(self._logs / record.file.path))
            if missing.data:
                self._waiting.append(_Batch(missing.file, missing.offset, [missing.data]))
                self._accepted_bytes += len(missing.data)

    def list_unwritten_records(self) -> list[UnwrittenBytes]:
        """Return the buffered records that are not in a file yet, in order.

        This is safe to call while a flush is blocked on the disk.
        """
        with self._batch_lock:
            batches = [
                (batch.file, batch.offset, list(batch.records)) for batch in (*self._writing, *self._waiting)
            ]
        return [
            UnwrittenBytes(file, offset, b"".join(records)) for file, offset, records in batches if records
        ]

    def count_pending_records(self) -> int:
        """Return the number of records that are not completely written."""
        return sum(chunk.data.count(self._record_end) for chunk in self.list_unwritten_records())

    def rotate_if_due(self, today: date, now_s: float) -> None:
        """Direct further records to a new file if the day changed, or the current file is too old or too large.

        `now_s` is monotonic.
        """
        if self._file is None:
            self._select_output_file_for_day(today, now_s)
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
                self._select_output_file_for_day(following.day, now_s)
            else:
                self._set_current_file(following, 0, now_s)

    def _select_output_file_for_day(self, today: date, now_s: float) -> None:
        """Start the day's first output file, or continue the day's last file after a restart."""
        folder = self._logs / DayFile(stream=self.stream, day=today).folder
        file = choose_resume_file(self.stream, today, _file_sizes_in_folder(folder), self._rotation)
        offset = _file_size_after_terminating_last_record(self._logs / file.path, self._record_end)
        # Records of the last run may belong to this file, or to a later one of the day.
        for batch in self._waiting:
            if batch.file.day == today and batch.file.part >= file.part:
                file, offset = batch.file, batch.offset + sum(map(len, batch.records))
        self._set_current_file(file, offset, now_s)

    def _set_current_file(self, file: DayFile, offset: int, now_s: float) -> None:
        self._file, self.offset, self._since_s = file, offset, now_s
        self._waiting.append(_Batch(file, offset))

    def buffer_records(self, *records: bytes) -> None:
        """Buffer complete records, including their terminators, for the current file.

        `rotate_if_due` must have been called before.
        """
        assert self._file is not None
        if not self._waiting:
            self._waiting.append(_Batch(self._file, self.offset))
        self._waiting[-1].records.extend(records)
        size = sum(map(len, records))
        self._accepted_bytes += size
        self.offset += size

    def stage_for_flush(self) -> None:
        """Move the buffered records to the queue that the flush thread writes. Never call this during a flush."""
        self._writing.extend(self._waiting)
        self._waiting = []

    def flush(self, *, fsync: bool = False) -> None:
        """Write all staged records to their files.

        On an error, raise `StoreError` and retain the unwritten records for the next flush.
        """
        try:
            while self._writing:
                batch = self._writing[0]
                self._switch_file(batch.file, batch.offset)
                while batch.records:
                    self._write_next_chunk(batch)
                self._writing.popleft()
            if fsync:
                self.sync()
        except OSError as error:
            self._discard_descriptor()
            path = self._logs / (self._writing[0].file.path if self._writing else self.stream.link_path)
            raise StoreError(str(path), error.strerror or str(error)) from error

    def _switch_file(self, file: DayFile, offset: int) -> None:
        """Open `file` for appending, and point the output's hard link (such as `alerts.json`) at that file.

        If the file ends with an incomplete record that this writer is not about to finish, a record terminator is
        appended.
        """
        if self._descriptor >= 0:
            if file == self._open_file and os.fstat(self._descriptor).st_nlink:
                return
            self._close_current_file()
        path = self._logs / file.path
        _make_folders(self._logs, path.parent)
        descriptor = self._disk.open(path)
        try:
            size = os.fstat(descriptor).st_size
            if size == 0:
                os.fchmod(descriptor, FILE_MODE)  # independent of the umask
            is_continuation = size == offset + self._partial_bytes
            missing = memoryview(
                b"" if is_continuation else _missing_terminator(descriptor, size, self._record_end)
            )
            while missing:
                missing = missing[self._disk.write(descriptor, missing) :]
            _replace_hard_link(path, self._logs / self.stream.link_path)
        except OSError:
            os.close(descriptor)
            raise
        self._descriptor, self._open_file = descriptor, file
        if not is_continuation:  # a partly written record is written completely to a new file
            self._flushed_bytes -= self._partial_bytes
            self._partial_bytes = 0

    def _write_next_chunk(self, batch: _Batch) -> None:
        """Write about MAX_WRITE_BYTES of the batch's records to the open file.

        Completely written records are removed from the batch, even if the write then fails.
        """
        records = batch.records
        count = _count_records_for_write(records)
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
            with self._batch_lock:
                batch.offset += whole_bytes
                del records[:count]
                if self._partial_bytes:
                    self._remove_written_start(batch)

    def _remove_written_start(self, batch: _Batch) -> None:
        """Remove the written records from the batch's first text, which may hold many. A new file would repeat them."""
        text = batch.records[0]
        if (position := text.rfind(self._record_end, 0, self._partial_bytes)) >= 0:
            size = position + len(self._record_end)
            batch.records[0] = text[size:]
            batch.offset += size
            self._partial_bytes -= size

    def _discard_descriptor(self) -> None:
        """Close the file after a failure, so that it is opened anew.

        The old descriptor would not work on a remounted disk.
        """
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def _close_current_file(self) -> None:
        """Close the open file, and delete it if it is empty."""
        descriptor, file = self._descriptor, self._open_file
        self.sync()
        self._descriptor, self._open_file = -1, None
        is_empty = os.fstat(descriptor).st_size == 0
        os.close(descriptor)
        if is_empty and file is not None:
            (self._logs / file.path).unlink(missing_ok=True)

    def sync(self) -> None:
        """Fsync the data written to the current file. Raises `OSError`. Never call this during a flush."""
        if self._is_dirty and self._descriptor >= 0:
            self._disk.sync(self._descriptor)
            self._is_dirty = False

    def dup_descriptor_for_sync(self) -> int | None:
        """Return a duplicate of the output file's descriptor if the file has unsynced data, and None otherwise.

        The caller must fsync and close the duplicate.

        Call this between flushes. The fsync can then run in parallel with the next flush.
        """
        if not self._is_dirty or self._descriptor < 0:
            return None
        self._is_dirty = False
        return os.dup(self._descriptor)

    def close(self) -> None:
        """Fsync and close the current file.

        Call `list_unwritten_records` first to save pending records. Raises `OSError` if the fsync fails.
        """
        if self._descriptor >= 0:
            descriptor = self._descriptor
            try:
                self.sync()
            finally:
                os.close(descriptor)
                self._descriptor, self._open_file = -1, None


def _count_records_for_write(records: list[bytes]) -> int:
    """Return how many of the first records fit into MAX_WRITE_BYTES. An oversized first record counts as one."""
    size = 0
    for count, record in enumerate(records):
        size += len(record)
        if size > MAX_WRITE_BYTES:
            return max(1, count)
    return len(records)


def _count_complete_records(records: list[bytes], written_bytes: int) -> tuple[int, int]:
    """Return the total size and the number of the records that fit completely into the first `written_bytes`."""
    size = 0
    for count, record in enumerate(records):
        if size + len(record) > written_bytes:
            return size, count
        size += len(record)
    return size, len(records)


def _file_size(path: Path) -> int:
    try:
        return path.stat().st_size
    except OSError:
        return 0  # missing, or the flush will report the error


def _file_sizes_in_folder(folder: Path) -> dict[str, int]:
    try:
        with os.scandir(folder) as entries:
            return {entry.name: entry.stat(follow_symlinks=False).st_size for entry in entries}
    except OSError:
        return {}  # missing, or the flush will report the error


def _file_size_after_terminating_last_record(path: Path, record_end: bytes) -> int:
    """Return the size that the file will have once a partial last record has been terminated."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except OSError:
        return 0
    try:
        size = os.fstat(descriptor).st_size
        return size + len(_missing_terminator(descriptor, size, record_end))
    finally:
        os.close(descriptor)


def _missing_terminator(descriptor: int, size_bytes: int, record_end: bytes) -> bytes:
    """Return the bytes that must be appended to terminate the file's last record; empty if that record is complete."""
    if size_bytes == 0:
        return b""
    length = min(len(record_end), size_bytes)
    tail = os.pread(descriptor, length, size_bytes - length)
    if tail == record_end:
        return b""
    present = next((n for n in range(length, 0, -1) if tail.endswith(record_end[:n])), 0)
    return record_end[present:]


def _make_folders(logs_folder: Path, folder: Path) -> None:
    """Create `folder` and its missing parents below `logs_folder`, each with FOLDER_MODE regardless of the umask."""
    missing: list[Path] = []
    while folder != logs_folder and not folder.is_dir():
        missing.append(folder)
        folder = folder.parent
    for step in reversed(missing):
        step.mkdir(exist_ok=True, parents=True)
        step.chmod(FOLDER_MODE)


def _replace_hard_link(path: Path, link: Path) -> None:
    """Atomically replace `link` with a hard link to the file at `path`."""
    if link.exists() and not link.is_symlink() and link.samefile(path):
        return
    temporary = link.with_name(f".{link.name}.tmp")
    temporary.unlink(missing_ok=True)
    temporary.hardlink_to(path)
    temporary.replace(link)
