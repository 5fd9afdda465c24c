"""Manages the folders that hold the Parquet history. Blocking.

    logs/history/alerts/DAY/, events/DAY/      this node's segments
    logs/history/alerts-notes/DAY/ ...         sidecar files: indexes, sums, and markers of damaged and deleted segments
    logs/history/copies/KEY/alerts/DAY/ ...    copies of another node's segments
    logs/history/spool/                        events that are not sealed yet

The folders of segments hold only Parquet files, because other readers fail on anything else. On a full disk a marker
stays there, and counts, until `move_sidecar_files`. Files with other names are neither read nor deleted.
"""

from __future__ import annotations

import errno
import fcntl
import os
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote

from garrison.core.errors import StoreError
from garrison.core.files import sync_folder, write_atomic
from garrison.history.segments import (
    DAMAGED,
    GONE,
    ID_INDEX_SUFFIX,
    KINDS,
    MAX_MS,
    SEALED,
    SUMS_SUFFIX,
    WORD_INDEX_SUFFIX,
    Kind,
    Segment,
    find_replaced_segments,
    format_utc_date,
    parse_segment_name,
    select_active_segments,
)

ROOT = "history"
EXPORT_PREFIX = ".export-"
"""Name prefix of temporary export folders."""
TEMPORARY_FILE_NAME = ".writing"
"""The file that the holder of the write lock fills. It has one name, so that kills leave at most one such file."""
_DELETED_UNTIL = "deleted-until"
FILE_MODE, FOLDER_MODE = 0o640, 0o750


@dataclass(frozen=True, slots=True)
class SegmentFolder:
    """The folder of Parquet segments of one kind (alerts or events).

    `owner` is the key of a copy, and is empty for this node's segments.
    """

    logs: Path
    kind: Kind
    owner: str = ""

    @property
    def path(self) -> Path:
        """The folder that holds the Parquet segments, in one subfolder per day."""
        copies = f"copies/{quote(self.owner, safe='').replace('.', '%2E')}" if self.owner else ""
        return self.logs / ROOT / copies / self.kind

    @property
    def source_root(self) -> Path:
        """The folder below which the log files of these segments are: `logs`, or the mirror of a copy."""
        return self.path.with_name("mirror") if self.owner else self.logs

    @property
    def sidecar_path(self) -> Path:
        """The folder that holds the word indexes and the markers of damaged or deleted segments, in one subfolder per
        day.
        """
        return self.path.with_name(f"{self.kind}-notes")

    def list_segments(self, since_ms: int = 0) -> list[Segment]:
        """Return the segments from the day of `since_ms` on, including damaged and deleted segments."""
        first, decoded_segments = format_utc_date(since_ms), []
        for top in (self.path, self.sidecar_path):
            for day in _list_subfolder_or_file_names(top):
                for name in (
                    _list_subfolder_or_file_names(top / day, files=True)
                    if day >= first and day[:4].isdigit()
                    else ()
                ):
                    segment = parse_segment_name(name)
                    if (
                        segment
                        and segment.path == f"{day}/{name}"
                        and (top == self.path or segment.state != SEALED)
                    ):
                        decoded_segments.append(segment)
        return list(dict.fromkeys(decoded_segments))

    def deleted_until_ms(self) -> int:
        """Return the timestamp of the newest record that was deleted by a retention limit, or 0 if no such deletion is
        known.
        """
        try:
            return min(int((self.sidecar_path / _DELETED_UNTIL).read_bytes()), MAX_MS)
        except (FileNotFoundError, ValueError):
            return 0

    def record_retention_deletion_time(self, last_ms: int) -> None:
        """Store `last_ms` as the time of the newest record that retention has deleted, unless a later time is stored.

        Raises `OSError` or `StoreError`.
        """
        if last_ms > self.deleted_until_ms():
            self.sidecar_path.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
            write_atomic(self.sidecar_path / _DELETED_UNTIL, b"%d\n" % last_ms, FILE_MODE)

    def get_segment_path(self, segment: Segment) -> Path:
        """Return the path of a segment's Parquet file, or of its marker file if the segment is damaged or deleted."""
        beside = self.path / segment.path
        return beside if segment.state == SEALED or beside.exists() else self.sidecar_path / segment.path

    def _word_index_paths(self, segment: Segment) -> list[Path]:
        return [(top / segment.path).with_suffix(WORD_INDEX_SUFFIX) for top in (self.sidecar_path, self.path)]

    def _sidecar_file_path(self, segment: Segment, suffix: str) -> Path:
        return (self.sidecar_path / segment.path).with_suffix(suffix)

    def _list_derived_paths(self, segment: Segment) -> list[Path]:
        suffix = SUMS_SUFFIX if self.kind == "alerts" else ID_INDEX_SUFFIX
        return [*self._word_index_paths(segment), self._sidecar_file_path(segment, suffix)]

    def move_sidecar_files(self) -> None:
        """Move word indexes and marker files out of the Parquet folders into the sidecar folder.

        Raises `OSError` on failure.
        """
        for day in _list_subfolder_or_file_names(self.path):
            for name in _list_subfolder_or_file_names(self.path / day, files=True):
                path = self.path / day / name
                is_sidecar = path.suffix in (WORD_INDEX_SUFFIX, f".{DAMAGED}", f".{GONE}")
                if is_sidecar and parse_segment_name(f"{path.stem}.{SEALED}"):
                    (self.sidecar_path / day).mkdir(FOLDER_MODE, parents=True, exist_ok=True)
                    with suppress(FileNotFoundError):
                        path.replace(self.sidecar_path / day / name)

    def set_segment_state(self, segment: Segment, state: str) -> None:
        """Mark a Parquet segment as damaged (DAMAGED) or deleted (GONE) by renaming its file.

        A deleted segment leaves an empty tombstone file. This also works on a full disk.
        """
        marked = segment._replace(state=state)
        for path in self._list_derived_paths(segment):
            path.unlink(missing_ok=True)
        with suppress(FileNotFoundError):
            path = self.get_segment_path(segment)
            mark = path.replace(path.with_name(marked.name))
            if state == GONE:
                mark.unlink()  # an empty new file, because a backup may hold a hard link to the old one
                mark.touch()
            try:
                mark.replace(self.prepare_segment_path(marked))
            except OSError as error:  # without room for the folder, `move_sidecar_files` tries again
                if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                    raise

    def write_word_index(self, segment: Segment, words: bytes) -> None:
        """Write the segment's word index: its words with spaces between them, compressed."""
        self._write_derived_file(self._word_index_paths(segment)[0], zlib.compress(words, 1))

    def write_sidecar_file(self, segment: Segment, suffix: str, content: bytes) -> None:
        """Write the segment's index of ids or its sums, followed by their CRC-32."""
        path = self._sidecar_file_path(segment, suffix)
        self._write_derived_file(path, content + zlib.crc32(content, 1).to_bytes(4))

    def _write_derived_file(self, path: Path, content: bytes) -> None:
        """Write an index or sums. The caller holds the write lock. Raises `OSError`."""
        temporary_path = self.logs / ROOT / TEMPORARY_FILE_NAME
        path.parent.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
        temporary_path.write_bytes(content)
        _sync_and_rename(temporary_path, path)

    def has_sidecar_file(self, segment: Segment, suffix: str) -> bool:
        """Return True if the segment has an index of ids or sums. Copies have none."""
        return self._sidecar_file_path(segment, suffix).exists()

    def read_sidecar_file(self, segment: Segment, suffix: str) -> bytes | None:
        """Return the segment's index of ids or its sums, or None if that file is missing or damaged."""
        try:
            stored = self._sidecar_file_path(segment, suffix).read_bytes()
        except OSError:
            return None
        content = stored[:-4]
        return content if stored[-4:] == zlib.crc32(content, 1).to_bytes(4) else None

    def prepare_segment_path(self, segment: Segment) -> Path:
        """Return the path of a new segment, and create its folder."""
        path = (self.path if segment.state == SEALED else self.sidecar_path) / segment.path
        ensure_history_root(self.logs)
        path.parent.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
        return path

    def commit_segment_file(self, temporary_path: Path, segment: Segment) -> None:
        """Fsync a completely written file, and durably rename it to the segment's path."""
        path = self.prepare_segment_path(segment)
        _sync_and_rename(temporary_path, path)
        for folder in (path.parent, self.path):
            sync_folder(folder)

    def find_missing_segments(self, candidates: list[Segment]) -> list[Segment]:
        """Return the candidate segments that hold records which this folder lacks."""
        local_segments = set(select_active_segments(self.list_segments()))
        return sorted(
            set(candidates) - local_segments - set(find_replaced_segments(set(candidates), local_segments))
        )

    def store_segment_copy(self, segment: Segment, content: bytes) -> None:
        """Verify and store a copied segment's content. Raises `StoreError` for a wrong checksum or a failed write."""
        if f"{zlib.crc32(content):08x}" != segment.checksum:
            raise StoreError(segment.name, "the copy has a wrong checksum")
        write_atomic(self.prepare_segment_path(segment), content, FILE_MODE)

    def remove(self, segment: Segment) -> None:
        """Delete a segment's files."""
        for path in self._list_derived_paths(segment) if segment.state == SEALED else ():
            path.unlink(missing_ok=True)
        self.get_segment_path(segment).unlink(missing_ok=True)

    def get_size_bytes(self, segment: Segment) -> int:
        """Return the total size in bytes of a segment's file, its indexes and its sums."""
        size = 0
        for path in (self.get_segment_path(segment), *self._list_derived_paths(segment)):
            with suppress(FileNotFoundError):
                size += path.stat().st_size
        return size

    def verify_checksum(self, segment: Segment) -> bool:
        """Return True if the segment file matches its checksum.

        Otherwise mark the segment as damaged, so that it is rebuilt.
        """
        path = self.path / segment.path
        if path.is_file() and compute_file_crc32(path) == segment.checksum:
            return True
        self.set_segment_state(segment, DAMAGED)
        return False

    def read_word_index(self, segment: Segment) -> bytes | None:
        """Return the segment's indexed words, separated by spaces, or None if it has no readable word index."""
        for path in self._word_index_paths(segment):
            with suppress(OSError, zlib.error):
                return zlib.decompress(path.read_bytes())
        return None


def _sync_and_rename(temporary_path: Path, path: Path) -> None:
    with temporary_path.open("rb") as file:
        os.fchmod(file.fileno(), FILE_MODE)
        os.fsync(file.fileno())
    temporary_path.replace(path)


def _list_subfolder_or_file_names(folder: Path, *, files: bool = False) -> list[str]:
    try:
        with os.scandir(folder) as entries:
            return [entry.name for entry in entries if (entry.is_file() if files else entry.is_dir())]
    except (FileNotFoundError, NotADirectoryError):
        return []


def list_segment_folders(logs: Path) -> list[SegmentFolder]:
    """Return the folders of this node's segments, followed by the folders of copies from other nodes."""
    owners = ["", *sorted(map(unquote, _list_subfolder_or_file_names(logs / ROOT / "copies")))]
    return [SegmentFolder(logs, kind, owner) for owner in owners for kind in KINDS]


def ensure_history_root(logs: Path) -> Path:
    """Create the history's root folder if it is missing, and return its path."""
    (logs / ROOT).mkdir(FOLDER_MODE, exist_ok=True)
    return logs / ROOT


def compute_file_crc32(path: Path) -> str:
    """Return the CRC-32 of a file as eight hexadecimal digits."""
    value = 0
    with path.open("rb") as file:
        while block := file.read(1 << 20):
            value = zlib.crc32(block, value)
    return f"{value:08x}"


@contextmanager
def file_lock(path: Path, mode: int) -> Iterator[bool]:
    """Hold a `flock` on a file or folder during the block. Yield False if a `LOCK_NB` attempt did not get the lock.

    History writers lock `logs/history`. Readers hold a shared lock on `logs`, so that no segment is deleted while they
    read. Readers lock event spool files individually, because a lock on the whole spool could fill the disk during a
    long rule backtest.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        is_held = False
        with suppress(BlockingIOError):
            fcntl.flock(descriptor, mode)
            is_held = True
        yield is_held
    finally:
        os.close(descriptor)
