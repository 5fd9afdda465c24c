"""Saves accepted records that a node could not write before its end, in `queue/` for its next start.

    {"output":"alerts/alerts.json","day":"2026-11-25","part":0,"offset":1200,"bytes":5000}
    5000 bytes of records, then the next such line

`offset` is the position of the first byte in the output's file. Some bytes may have reached that file after all, for
example by a write that hung. The next start skips them, so no record is duplicated, even if that start is killed.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date
from pathlib import Path

from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    EVENT_SPOOL,
    FIREWALL_TEXT,
    DayFile,
)
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

FILE_MODE = 0o640
STREAMS = {
    stream.link_path: stream
    for stream in (ALERTS_JSON, ALERTS_TEXT, ARCHIVES_JSON, ARCHIVES_TEXT, FIREWALL_TEXT, EVENT_SPOOL)
}


@dataclass(frozen=True, slots=True)
class UnwrittenBytes:
    """Bytes that belong in `file` from `offset` on."""

    file: DayFile
    offset: int
    data: bytes

    def left(self, size_bytes: int) -> UnwrittenBytes:
        """Return the part that is missing in a file of this size."""
        done = min(max(0, size_bytes - self.offset), len(self.data))
        return UnwrittenBytes(self.file, self.offset + done, self.data[done:])


class UnwrittenStore:
    """The file with unwritten records."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def load(self) -> list[UnwrittenBytes]:
        """Return the records of the last run in order; raises `StoreError`."""
        try:
            content = self._path.read_bytes()
        except FileNotFoundError:
            return []
        except OSError as error:
            raise StoreError(str(self._path), error.strerror or str(error)) from error
        try:
            return _decode(content)
        except (ValueError, KeyError, TypeError) as error:
            raise StoreError(str(self._path), f"the file is damaged ({error})") from error

    def save(self, records: Iterable[UnwrittenBytes]) -> None:
        """Replace the file's content with `records`; raises `StoreError`."""
        write_atomic(self._path, _encode(records), FILE_MODE)

    def clear(self) -> None:
        """Delete the file after all records are written. Raises `OSError`."""
        self._path.unlink(missing_ok=True)


def _encode(records: Iterable[UnwrittenBytes]) -> bytes:
    parts = []
    for record in records:
        head = {
            "output": record.file.stream.link_path,
            "day": record.file.day.isoformat(),
            "part": record.file.part,
            "offset": record.offset,
            "bytes": len(record.data),
        }
        parts += [json.dumps(head, separators=(",", ":")).encode(), b"\n", record.data]
    return b"".join(parts)


def _decode(content: bytes) -> list[UnwrittenBytes]:
    records, place = [], 0
    while place < len(content):
        end = content.index(b"\n", place)
        head = json.loads(content[place:end])
        place = end + 1 + int(head["bytes"])
        if place > len(content):
            raise ValueError("the end is missing")
        file = DayFile(
            stream=STREAMS[head["output"]], day=date.fromisoformat(head["day"]), part=int(head["part"])
        )
        records.append(UnwrittenBytes(file, int(head["offset"]), content[end + 1 : place]))
    return records
