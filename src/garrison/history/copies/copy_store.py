"""The folder of one copy on its holder. Blocking; the methods raise `OSError` or `StoreError`.

logs/history/copies/KEY/copy.json          the state of the copy
logs/history/copies/KEY/alerts, events     segments
logs/history/copies/KEY/mirror/alerts/     the open alert files, byte for byte, in the layout of logs/alerts
logs/history/copies/KEY/mirror/positions   the cursors of the node's outputs
logs/history/copies/KEY/mirror/outputs/    the cursors with which the holder delivers for the node
logs/history/copies/KEY/diverged/          files and segments with alerts that the node has lost, until it has them back
"""

from __future__ import annotations

import fcntl
import gzip
import logging
import os
import shutil
import zlib
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from garrison.alerts.rotation import GZIP_SUFFIX
from garrison.coordination.identity.history_info import FOREVER, CopyInfo
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import make_folder, sync_folder, write_atomic
from garrison.core.rpc import decode, encode
from garrison.history.copies.rpc import OVERLAP_BYTES, OpenFile, OutputPosition
from garrison.history.folder_store import (
    FILE_MODE,
    FOLDER_MODE,
    SegmentFolder,
    compute_file_crc32,
    ensure_history_root,
    file_lock,
    list_segment_folders,
)
from garrison.history.segments import (
    MAX_MS,
    SEALED,
    Segment,
    find_replaced_segments,
    group_by_source_log_file,
    parse_segment_name,
)
from garrison.history.source_logs import SourceLogFile, list_log_paths, read_log_file_metadata

log = logging.getLogger(__name__)

MIN_FREE_BYTES = 2 << 30
"""A holder copies nothing that would leave less room than this, or than a tenth of a small disk."""
UNREADABLE = "unreadable "
"""The comparer puts this before the path of a mirrored file that is damaged."""
GZIP_TRAILER_BYTES = 8
"""The end of a gzip file: the CRC-32 of its content, and its size (RFC 1952)."""
_PARTIAL_SUFFIX = ".gz-part"


def require_free_space(logs: Path, size_bytes: int) -> None:
    """Raise `StoreError` if a copy of this size would take the room that the holder's own alerts need."""
    disk = shutil.disk_usage(logs)
    if disk.free - size_bytes < min(MIN_FREE_BYTES, disk.total // 10):
        raise StoreError("logs/history/copies", "the disk is nearly full")


def load_copies(logs: Path) -> list[CopyInfo]:
    """Return the states of all copies below `logs`. A folder without a readable state is left out."""
    copies = []
    for key in sorted({folder.owner for folder in list_segment_folders(logs)} - {""}):
        with suppress(OSError, PeerError):
            copy = decode((CopyStore(logs, key).path / "copy.json").read_bytes(), CopyInfo)
            copies += [copy] if copy.key == key else []
    return copies


class CopyStore:
    """The files of the copy `key`."""

    def __init__(self, logs: Path, key: str) -> None:
        self.logs = logs
        self.key = key
        self._segments = SegmentFolder(logs, "alerts", key)
        self.path = self._segments.path.parent
        self.mirror = self._segments.source_root
        self.takeover = self.mirror / "outputs"
        self.diverged = self.path / "diverged"

    def create(self, copy: CopyInfo) -> None:
        """Create the folder. It takes over the segments that `<copy_from>` fetched under the node's name."""
        make_folder(ensure_history_root(self.logs) / "copies", FOLDER_MODE)
        by_name = CopyStore(self.logs, copy.node).path
        if by_name.is_dir() and not (by_name / "copy.json").exists() and not self.path.exists():
            by_name.rename(self.path)
        make_folder(self.path, FOLDER_MODE)
        self.save_state(copy)

    def save_state(self, copy: CopyInfo) -> None:
        """Store the state of the copy durably."""
        write_atomic(self.path / "copy.json", encode(copy))

    def delete(self) -> bool:
        """Delete the copy and return True, or return False while a search runs."""
        return self._delete_folder(self.path)

    def delete_mirrored_files(self) -> bool:
        """Delete the mirrored alert files and return True, or return False while a search runs."""
        return self._delete_folder(self.mirror / "alerts")

    def _delete_folder(self, folder: Path) -> bool:
        with file_lock(self.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
            if has_no_reader and folder.exists():
                shutil.rmtree(folder)
            return has_no_reader

    # -- outputs

    def save_positions(self, positions: tuple[OutputPosition, ...]) -> None:
        """Store the cursors of the node's outputs."""
        make_folder(self.mirror, FOLDER_MODE)
        write_atomic(self.mirror / "positions", encode(positions), durable=False)

    def load_positions(self) -> tuple[OutputPosition, ...]:
        """Return the cursors of the node's outputs."""
        try:
            return decode((self.mirror / "positions").read_bytes(), tuple[OutputPosition, ...])
        except FileNotFoundError:
            return ()
        except PeerError as error:
            raise StoreError(str(self.mirror / "positions"), "the file is damaged") from error

    def end_takeover(self) -> None:
        """Delete the cursors with which this node has delivered."""
        with suppress(FileNotFoundError):
            shutil.rmtree(self.takeover)

    # -- alert files

    def find_resume_offset(self, file: OpenFile) -> int | None:
        """Return the number of bytes of `file` that the mirror has, or None if it has the size of a compressed `file`.

        A mirrored file that is longer than `file`, or is another file, is set aside. An equal size proves nothing,
        because a node that went back may have written as much again. So the caller compares the last bytes, or
        after None the checksum.
        """
        path = self.mirror / file.path
        packed = path.with_name(path.name + GZIP_SUFFIX)
        if not ((size_bytes := _read_size(path)) or _read_size(packed)):
            return _read_size(path.with_suffix(_PARTIAL_SUFFIX)) if file.packed_bytes else 0
        mirrored = read_log_file_metadata(path if size_bytes else packed)
        # gzip stores a size modulo 4 GiB, so only `write_chunk` can tell if a newly compressed file is shorter.
        if file.packed_bytes:
            has_diverged = mirrored.is_compressed and mirrored.size_bytes != file.size_bytes
        else:  # a file that is plain again may come from a snapshot; a needless return does no harm
            has_diverged = packed.exists() or size_bytes > file.size_bytes
        if has_diverged or (mirrored.size_bytes and mirrored.source != file.source):
            self.set_aside(file)
            return 0
        if file.packed_bytes:
            is_whole = mirrored.size_bytes % 2**32 == file.size_bytes and mirrored.source == file.source
            return None if is_whole else _read_size(path.with_suffix(_PARTIAL_SUFFIX))
        return size_bytes

    def compare_checksum(self, file: OpenFile, trailer: bytes) -> bool:
        """Return True if the mirrored file has the CRC-32 of the node's gzip `trailer`. Else set it aside."""
        mirrored = read_log_file_metadata(self.mirror / file.path)
        if mirrored.is_compressed:
            with mirrored.path.open("rb") as packed:
                packed.seek(-GZIP_TRAILER_BYTES, os.SEEK_END)
                crc = int.from_bytes(packed.read(4), "little")
        else:
            crc = int(compute_file_crc32(mirrored.path), 16)
        if not (is_equal := crc == int.from_bytes(trailer[:4], "little")):
            self.set_aside(file)
        return is_equal

    def has_exactly(self, file: OpenFile) -> bool:
        """Return True if the uncompressed mirrored file has the size of `file`."""
        return _read_size(self.mirror / file.path) == file.size_bytes

    def write_chunk(self, file: OpenFile, offset: int, data: bytes, overlap_bytes: int) -> bool:
        """Write `data` durably at `offset`, and return True.

        The mirror must already have its first `overlap_bytes`. If they differ, set the file aside and return False.
        The same happens if a whole compressed file lacks the last bytes of the uncompressed one that it would replace.
        """
        plain = self.mirror / file.path
        path = plain.with_suffix(_PARTIAL_SUFFIX) if file.packed_bytes else plain
        if not offset:
            make_folder(path.parent, FOLDER_MODE)
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, FILE_MODE)
        with os.fdopen(descriptor, "r+b") as mirrored:
            mirrored.seek(offset)
            is_continuation = mirrored.read(overlap_bytes) == data[:overlap_bytes]
            if is_continuation:
                mirrored.write(memoryview(data)[overlap_bytes:])
                mirrored.flush()
                os.fdatasync(descriptor)
        if is_packed := is_continuation and offset + len(data) == file.packed_bytes:
            is_continuation = _continues(path, plain)
        if not is_continuation:
            self.set_aside(file)
        elif is_packed:
            path.replace(plain.with_name(plain.name + GZIP_SUFFIX))
            plain.unlink(missing_ok=True)
        elif not offset:
            sync_folder(path.parent)
        return is_continuation

    def set_aside(self, file: OpenFile) -> None:
        """Move a mirrored file to `diverged/`, because it has alerts that the node's file has no more.

        The holder's own cursors count the bytes of that file, so they are deleted.
        """
        plain = self.mirror / file.path
        plain.with_suffix(_PARTIAL_SUFFIX).unlink(missing_ok=True)
        for path in filter(Path.exists, (plain, plain.with_name(plain.name + GZIP_SUFFIX))):
            source = read_log_file_metadata(path).source
            for segment in self._list_sealed_segments():
                if segment.source == source:  # else it would hide the new alerts at the same offsets
                    self._set_segment_aside(segment)
            self._move_to_diverged(path)
            self.end_takeover()

    def list_replaced_files(self, remote: set[Segment], open_files: Collection[OpenFile]) -> list[str]:
        """Return the segments and closed files whose bytes newer segments cover, as paths below the copy's folder.

        `remote` are the node's segments. Only `comparer` can tell if they have the same alerts.
        """
        local = self._list_sealed_segments()
        paths = list(map(self._segments.get_segment_path, find_replaced_segments(local, remote & local)))
        # An older segment can hide the node's, so those are also tried alone.
        coverings = list(map(group_by_source_log_file, (self._segments.list_segments(), remote & local)))
        paths += [
            file.path
            for _, file in self._list_closed_files(open_files)
            if not all(file.unsealed_ranges(segments.get(file.source, [])) for segments in coverings)
        ]
        return [str(path.relative_to(self.path)) for path in paths]

    def set_aside_by_name(self, names: Collection[str]) -> None:
        """Move files of `list_replaced_files` to `diverged/`, unless they are gone."""
        for path in filter(Path.exists, map(self.path.joinpath, names)):
            if segment := parse_segment_name(path.name):
                self._set_segment_aside(segment)
            else:
                self._move_to_diverged(path)

    def _list_sealed_segments(self) -> set[Segment]:
        """Return also the segments that others overlap, because they may be from before the node went back."""
        return {segment for segment in self._segments.list_segments() if segment.state == SEALED}

    def _move_to_diverged(self, path: Path) -> None:
        make_folder(self.diverged, FOLDER_MODE)
        name = path.name if path.suffix == ".parquet" else f"{path.stat().st_mtime_ns}-{path.name}"
        path.replace(self.diverged / name)
        log.warning(
            "The history %s has lost alerts. They go back to it from %s.", self.key, self.diverged / name
        )

    def _set_segment_aside(self, segment: Segment) -> None:
        if self._segments.verify_checksum(segment):
            self._move_to_diverged(self._segments.get_segment_path(segment))

    def set_aside_lost_files(
        self, remote: set[Segment], open_files: Collection[OpenFile], deleted_until_ms: int
    ) -> None:
        """Move the segments and mirrored files to `diverged/` that the node has in no form, and has not deleted itself.

        `remote` are the node's segments, listed after it has named `open_files`.
        """
        local = self._list_sealed_segments()
        by_source, open_sources = group_by_source_log_file(remote), {file.source: file for file in open_files}
        for segment in local - remote - set(find_replaced_segments(local, remote)):
            is_in_file = segment.source in open_sources and self._has_lines_of(
                segment, open_sources[segment.source]
            )
            if segment.last_ms > deleted_until_ms and not is_in_file:
                self._set_segment_aside(segment)
        for _, file in self._list_closed_files(open_files):
            if (
                file.unsealed_ranges(by_source.get(file.source, []))
                and (file.read_line_time_ms(0) or MAX_MS) > deleted_until_ms
            ):
                self._move_to_diverged(file.path)

    def _has_lines_of(self, segment: Segment, file: OpenFile) -> bool:
        """Return True if `file` reaches the end of `segment`, unless its plain mirror has another alert there.

        A node that went back may have written other alerts at the same offsets. If the mirror cannot tell, the segment
        stays, and `comparer` reads it when the node has sealed those bytes.
        """
        if _read_size(path := self.mirror / file.path) < segment.end:
            return segment.end <= file.size_bytes
        _, last_ms = read_log_file_metadata(path).sample_line_times(segment.end - 1, segment.end)[-1]
        return last_ms == segment.last_ms

    def list_diverged_files(self) -> list[Path]:
        """Return the files that wait for their return to the node."""
        return sorted(
            path for path in self.diverged.glob("*") if path.suffix in (".json", GZIP_SUFFIX, ".parquet")
        )

    def find_lost_period(self) -> tuple[int, int]:
        """Return the period of the alerts in `diverged/` in seconds since 1970, or two zeros without any."""
        times_ms: list[int] = []
        for path in self.list_diverged_files():
            if segment := parse_segment_name(path.name):
                times_ms += segment.first_ms, segment.last_ms
                continue
            try:
                file = read_log_file_metadata(path)
                last_ms = None if file.is_compressed else file.sample_line_times(0, file.size_bytes)[-1][1]
                times_ms += file.read_line_time_ms(0) or 0, last_ms or file.changed_ms
            except StoreError:
                times_ms += 0, MAX_MS
        return (min(times_ms) // 1000, min(max(times_ms) // 1000 + 1, FOREVER)) if times_ms else (0, 0)

    def has_shrunk(self, files: Collection[OpenFile]) -> bool:
        """Return True if one of these files, which the mirror had whole, is now shorter or gone."""
        return any(
            _read_size(self.mirror / file.path) < file.size_bytes for file in files if not file.packed_bytes
        )

    def cut_partial_lines(self) -> None:
        """Cut an incomplete last line off each mirrored file, so that no output takes it for a damaged alert."""
        for _, path in list_log_paths(self.mirror, "alerts"):
            if path.exists() and (size_bytes := read_log_file_metadata(path).size_bytes) < _read_size(path):
                os.truncate(path, size_bytes)

    def delete_closed_files(
        self, open_files: tuple[OpenFile, ...], compared: Collection[str], expired_ms: int
    ) -> None:
        """Delete the mirrored files that the node no longer names, if segments have their alerts or they have expired.

        `compared` are the paths of `list_replaced_files` that `comparer` has passed.
        """
        wanted = {self.mirror / file.path for file in open_files}
        closed = [
            path
            for path in self.mirror.glob(f"alerts/*/*/*{_PARTIAL_SUFFIX}")
            if path.with_suffix(".json") not in wanted
        ]
        closed += [
            file.path
            for day_ms, file in self._list_closed_files(open_files)
            if day_ms < expired_ms or str(file.path.relative_to(self.path)) in compared
        ]
        with file_lock(self.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
            for path in closed if has_no_reader else ():
                path.unlink()

    def _list_closed_files(self, open_files: Collection[OpenFile]) -> list[tuple[int, SourceLogFile]]:
        """Return the day and the state of each mirrored file that is not among `open_files`."""
        wanted, closed = {self.mirror / file.path for file in open_files}, []
        for day_ms, path in list_log_paths(self.mirror, "alerts"):
            if path not in wanted:
                with suppress(StoreError):  # a search names it, and it must not stop the work on the others
                    closed.append((day_ms, read_log_file_metadata(path)))
        return closed

    def count_unsealed_bytes(self) -> int:
        """Return the room that the mirrored and the diverged files take. Each counts as at least one block."""
        paths = (*self.mirror.glob("alerts/*/*/*"), *self.diverged.glob("*"))
        return sum(max(_read_size(path), 4096) for path in paths)


def _continues(packed: Path, plain: Path) -> bool:
    """Return True if `packed` has the last bytes of `plain` at the same offset, or if `plain` has none."""
    if not (size_bytes := _read_size(plain)):
        return True
    begin = max(0, size_bytes - OVERLAP_BYTES)
    with gzip.open(packed) as later, plain.open("rb") as earlier:
        earlier.seek(begin)
        try:
            later.seek(begin)
            return later.read(size_bytes - begin) == earlier.read()
        except (EOFError, zlib.error, gzip.BadGzipFile):
            return False


def _read_size(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0
