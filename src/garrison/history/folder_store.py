"""The folders of the history. Blocking.

    logs/history/alerts/DAY/, events/DAY/      this node's segments
    logs/history/alerts-notes/DAY/ ...         their lists of words, and the marks of damaged and deleted ones
    logs/history/copies/NODE/alerts/DAY/ ...   copies of another node's segments
    logs/history/spool/                        events that are not sealed yet

The folders of segments hold only Parquet files, because other readers fail on anything else. Version 0.3.0 kept the
notes there too; they count in both places until `move_notes`. Files with other names are neither read nor deleted.
"""

from __future__ import annotations

import errno
import fcntl
import os
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote

from garrison.core.errors import StoreError
from garrison.core.files import sync_folder, write_atomic
from garrison.history.segments import (
    DAMAGED,
    GONE,
    KINDS,
    MAX_MS,
    SEALED,
    WORDS,
    Kind,
    Segment,
    current_segments,
    decode_segment,
    find_replaced_segments,
    format_day,
)

ROOT = "history"
EXPORT_PREFIX = ".export-"
"""The beginning of the names of temporary folders."""
_DELETED_UNTIL = "deleted-until"
FILE_MODE, FOLDER_MODE = 0o640, 0o750


@dataclass(frozen=True, slots=True)
class SegmentFolder:
    """The segments of one kind. `owner` names the node of copies, and is empty for this node's own."""

    logs: Path
    kind: Kind
    owner: str = ""

    @property
    def path(self) -> Path:
        """The folder with the days."""
        copies = f"copies/{quote(self.owner, safe='').replace('.', '%2E')}" if self.owner else ""
        return self.logs / ROOT / copies / self.kind

    @property
    def notes(self) -> Path:
        """The folder with the days of all files that are not Parquet."""
        return self.path.with_name(f"{self.kind}-notes")

    def segments(self, since_ms: int = 0) -> list[Segment]:
        """Return the segments in any state, from the day of `since_ms` on."""
        first, decoded_segments = format_day(since_ms), []
        for top in (self.path, self.notes):
            for day in _list_names(top):
                for name in _list_names(top / day, files=True) if day >= first and day[:4].isdigit() else ():
                    segment = decode_segment(name)
                    if (
                        segment
                        and segment.path == f"{day}/{name}"
                        and (top == self.path or segment.state != SEALED)
                    ):
                        decoded_segments.append(segment)
        return list(dict.fromkeys(decoded_segments))

    def deleted_until_ms(self) -> int:
        """Return the time of the newest record that the retention has deleted; 0 when none is known."""
        try:
            return min(int((self.notes / _DELETED_UNTIL).read_bytes()), MAX_MS)
        except (FileNotFoundError, ValueError):
            return 0

    def record_deletion(self, last_ms: int) -> None:
        """Record that the retention has deleted records until `last_ms`. Raises `OSError` or `StoreError`."""
        if last_ms > self.deleted_until_ms():
            self.notes.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
            write_atomic(self.notes / _DELETED_UNTIL, b"%d\n" % last_ms, FILE_MODE)

    def file_of(self, segment: Segment) -> Path:
        """Return the file of a segment in any state."""
        beside = self.path / segment.path
        return beside if segment.state == SEALED or beside.exists() else self.notes / segment.path

    def _words_files(self, segment: Segment) -> list[Path]:
        return [(top / segment.path).with_suffix(WORDS) for top in (self.notes, self.path)]

    def move_notes(self) -> None:
        """Move all notes that lie among the segments to their own folder. Raises `OSError`."""
        for day in _list_names(self.path):
            for name in _list_names(self.path / day, files=True):
                path = self.path / day / name
                is_note = path.suffix in (WORDS, f".{DAMAGED}", f".{GONE}")
                if is_note and decode_segment(f"{path.stem}.{SEALED}"):
                    (self.notes / day).mkdir(FOLDER_MODE, parents=True, exist_ok=True)
                    with suppress(FileNotFoundError):
                        path.replace(self.notes / day / name)

    def mark(self, segment: Segment, state: str) -> None:
        """Turn a segment into a damaged one, or into the empty mark of a deleted one. It works on a full disk too."""
        marked = segment._replace(state=state)
        for path in self._words_files(segment):
            path.unlink(missing_ok=True)
        with suppress(FileNotFoundError):
            path = self.file_of(segment)
            mark = path.replace(path.with_name(marked.name))
            if state == GONE:
                mark.unlink()  # an empty new file, because a backup may hold a hard link to the old one
                mark.touch()
            try:
                mark.replace(self.prepare_segment_path(marked))
            except OSError as error:  # without room for the folder, `move_notes` tries again
                if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                    raise

    def write_words(self, segment: Segment, words: Iterable[bytes]) -> None:
        """Store the words of a segment."""
        path = self._words_files(segment)[0]
        path.parent.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
        write_atomic(path, zlib.compress(b" ".join(sorted(words))), FILE_MODE)

    def prepare_segment_path(self, segment: Segment) -> Path:
        """Return the path of a new segment, and create its folder."""
        path = (self.path if segment.state == SEALED else self.notes) / segment.path
        make_root(self.logs)
        path.parent.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
        return path

    def publish(self, written: Path, segment: Segment) -> None:
        """Give a complete file the name of its segment, durably."""
        path = self.prepare_segment_path(segment)
        with written.open("rb") as file:
            os.fchmod(file.fileno(), FILE_MODE)
            os.fsync(file.fileno())
        written.replace(path)
        for folder in (path.parent, self.path):
            sync_folder(folder)

    def missing(self, offered: list[Segment]) -> list[Segment]:
        """Return the offered segments with records that this folder lacks."""
        held = set(current_segments(self.segments()))
        return sorted(set(offered) - held - set(find_replaced_segments(set(offered), held)))

    def receive(self, segment: Segment, content: bytes) -> None:
        """Store the copy of a segment. Raises `StoreError`, also for a wrong checksum."""
        if f"{zlib.crc32(content):08x}" != segment.checksum:
            raise StoreError(segment.name, "the copy has a wrong checksum")
        write_atomic(self.prepare_segment_path(segment), content, FILE_MODE)

    def remove(self, segment: Segment) -> None:
        """Delete a segment's files."""
        for path in self._words_files(segment) if segment.state == SEALED else ():
            path.unlink(missing_ok=True)
        self.file_of(segment).unlink(missing_ok=True)

    def size_of(self, segment: Segment) -> int:
        """Return the bytes of a segment's files."""
        size = 0
        for path in (self.file_of(segment), *self._words_files(segment)):
            with suppress(FileNotFoundError):
                size += path.stat().st_size
        return size

    def verify(self, segment: Segment) -> bool:
        """Return True when the file has its checksum; else mark it as damaged, so that it is made again."""
        path = self.path / segment.path
        if path.is_file() and checksum_of(path) == segment.checksum:
            return True
        self.mark(segment, DAMAGED)
        return False

    def words(self, segment: Segment) -> bytes | None:
        """Return the words of a segment with blanks between them; None when they are unknown."""
        for path in self._words_files(segment):
            with suppress(OSError, zlib.error):
                return zlib.decompress(path.read_bytes())
        return None


def _list_names(folder: Path, *, files: bool = False) -> list[str]:
    try:
        with os.scandir(folder) as entries:
            return [entry.name for entry in entries if (entry.is_file() if files else entry.is_dir())]
    except (FileNotFoundError, NotADirectoryError):
        return []


def all_folders(logs: Path) -> list[SegmentFolder]:
    """Return the folders of this node's segments, then those of copies."""
    owners = ["", *sorted(map(unquote, _list_names(logs / ROOT / "copies")))]
    return [SegmentFolder(logs, kind, owner) for owner in owners for kind in KINDS]


def make_root(logs: Path) -> Path:
    """Return the folder of the history, and create it."""
    (logs / ROOT).mkdir(FOLDER_MODE, exist_ok=True)
    return logs / ROOT


def checksum_of(path: Path) -> str:
    """Return the CRC-32 of a file as eight hexadecimal digits."""
    value = 0
    with path.open("rb") as file:
        while block := file.read(1 << 20):
            value = zlib.crc32(block, value)
    return f"{value:08x}"


@contextmanager
def locked(path: Path, mode: int) -> Iterator[bool]:
    """Hold a `flock` on a file or folder; the value is False when `LOCK_NB` did not get it.

    A writer locks `logs/history`. Readers share a lock on `logs`, so that no replaced segment is removed under them.
    They lock the spool file by file, because it would fill the disk during a long rehearsal.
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
