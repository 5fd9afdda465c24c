"""The folders of the history. Blocking.

    logs/history/alerts/DAY/, events/DAY/      this node's segments
    logs/history/copies/NODE/alerts/DAY/ ...   copies of another node's segments
    logs/history/spool/                        events that are not sealed yet

Files with other names are neither read nor deleted.
"""

from __future__ import annotations

import fcntl
import os
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote

from garrison.ground.errors import StoreError
from garrison.ground.files import sync_folder, write_atomic
from garrison.history.segments import (
    DAMAGED,
    KINDS,
    SEALED,
    WORDS,
    Kind,
    Segment,
    current,
    day_name,
    decode_segment,
    replaced,
)

ROOT = "history"
EXPORT_PREFIX = ".export-"
"""The beginning of the names of temporary folders."""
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

    def segments(self, since_ms: int = 0) -> list[Segment]:
        """Return the segments in any state, from the day of `since_ms` on."""
        first, found = day_name(since_ms), []
        for day in _names(self.path):
            for name in _names(self.path / day, files=True) if day >= first and day[:4].isdigit() else ():
                if (segment := decode_segment(name)) is not None and segment.path == f"{day}/{name}":
                    found.append(segment)
        return found

    def make_place(self, segment: Segment) -> Path:
        """Return the path of a new segment, and create its folder."""
        path = self.path / segment.path
        make_root(self.logs)
        path.parent.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
        return path

    def publish(self, written: Path, segment: Segment) -> None:
        """Give a complete file the name of its segment, durably."""
        path = self.make_place(segment)
        with written.open("rb") as file:
            os.fchmod(file.fileno(), FILE_MODE)
            os.fsync(file.fileno())
        written.replace(path)
        for folder in (path.parent, self.path):
            sync_folder(folder)

    def missing(self, offered: list[Segment]) -> list[Segment]:
        """Return the offered segments with records that this folder lacks."""
        held = set(current(self.segments()))
        return sorted(set(offered) - held - set(replaced(set(offered), held)))

    def receive(self, segment: Segment, content: bytes) -> None:
        """Store the copy of a segment. Raises `StoreError`, also for a wrong checksum."""
        if f"{zlib.crc32(content):08x}" != segment.checksum:
            raise StoreError(segment.name, "the copy has a wrong checksum")
        write_atomic(self.make_place(segment), content, FILE_MODE)

    def remove(self, segment: Segment) -> None:
        """Delete a segment's files."""
        path = self.path / segment.path
        if segment.state == SEALED:
            path.with_suffix(WORDS).unlink(missing_ok=True)
        path.unlink(missing_ok=True)

    def size_of(self, segment: Segment) -> int:
        """Return the bytes of a segment's files."""
        path, size = self.path / segment.path, 0
        with suppress(FileNotFoundError):
            size += path.stat().st_size
            size += path.with_suffix(WORDS).stat().st_size
        return size

    def verify(self, segment: Segment) -> bool:
        """Return True when the file has its checksum; else mark it as damaged, so that it is made again."""
        path = self.path / segment.path
        if path.is_file() and checksum_of(path) == segment.checksum:
            return True
        with suppress(FileNotFoundError):
            path.replace(path.with_suffix(f".{DAMAGED}"))
        path.with_suffix(WORDS).unlink(missing_ok=True)
        return False

    def words(self, segment: Segment) -> bytes | None:
        """Return the words of a segment with blanks between them; None when they are unknown."""
        try:
            return zlib.decompress((self.path / segment.path).with_suffix(WORDS).read_bytes())
        except (OSError, zlib.error):
            return None


def _names(folder: Path, *, files: bool = False) -> list[str]:
    try:
        with os.scandir(folder) as entries:
            return [each.name for each in entries if (each.is_file() if files else each.is_dir())]
    except (FileNotFoundError, NotADirectoryError):
        return []


def all_folders(logs: Path) -> list[SegmentFolder]:
    """Return the folders of this node's segments, then those of copies."""
    owners = ["", *sorted(map(unquote, _names(logs / ROOT / "copies")))]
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
