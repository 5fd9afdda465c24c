"""Adds foreign files to the history: alerts of any 4.x manager, and segments of a copy. Blocking.

A log file is known by its first line. So a second import, or that of its compressed or grown form, adds only new lines.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.history.folder_store import SegmentFolder
from garrison.history.seal_store import seal_log_file
from garrison.history.segments import KINDS, Segment, decode_segment
from garrison.history.source_logs import BLOCK_BYTES, read_log_info

_ALERT_FILES = ("*alerts*.json", "*alerts*.json.gz")


def find_importable_files(path: Path) -> list[Path]:
    """Return the file `path`, or the files of alerts and the segments in that folder. Raises `StoreError` for none."""
    if path.is_file():
        return [path]
    segments = [
        file
        for file in path.rglob("*.parquet")
        if decode_segment(file.name) and "copies" not in file.relative_to(path).parts
    ]
    files = sorted(segments) + sorted(
        file for pattern in _ALERT_FILES for file in path.rglob(pattern) if file.is_file()
    )
    if not files:
        reason = (
            "the folder has no alerts*.json files and no segments"
            if path.is_dir()
            else "no such file or folder"
        )
        raise StoreError(str(path), reason)
    return files


def import_file(logs: Path, path: Path) -> Iterator[Segment]:
    """Yield the new segments of one file, which stays unchanged. Raises `StoreError` or `OSError`."""
    if (segment := decode_segment(path.name)) is not None:
        kind = next(
            (known_kind for known_kind in KINDS if known_kind == path.resolve().parent.parent.name), None
        )
        if kind is None:
            raise StoreError(str(path), "a segment must be in its folder alerts/DAY or events/DAY")
        folder = SegmentFolder(logs, kind)
        if folder.missing([segment]):
            folder.receive(segment, path.read_bytes())
            yield segment
        return
    log = read_log_info(path)
    head = next(log.blocks(0, BLOCK_BYTES), b"")
    if head and not any(line.startswith(b"{") and b'"timestamp"' in line for line in head.splitlines()):
        raise StoreError(str(path), "the file has no alerts as JSON lines; alerts.log cannot be imported")
    size = log.path.stat().st_size
    yield from seal_log_file(SegmentFolder(logs, "alerts"), log)
    if not log.is_compressed and size > log.size_bytes:
        raise StoreError(
            str(path), "the last line has no end and was left out: import the file again when it is whole"
        )
