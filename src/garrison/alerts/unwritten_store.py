"""Saves the output records that a node could not write before shutdown in `queue/`, so that its next start writes them.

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
    """Output records that still have to be written to `file`, starting at byte `offset`."""

    file: DayFile
    offset: int
    data: bytes

    def part_not_yet_in_file(self, file_size_bytes: int) -> UnwrittenBytes:
        """Return the part of these bytes that is not yet in the target file, given that file's current size."""
        done = min(max(0, file_size_bytes - self.offset), len(self.data))
        return UnwrittenBytes(self.file, self.offset + done, self.data[done:])


class UnwrittenStore:
    """Saves and loads the output records that could not be written before shutdown."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def load(self) -> list[UnwrittenBytes]:
        """Return, in order, the records that the previous run could not write. Raises `StoreError`."""
        try:
            content = self._path.read_bytes()
        except FileNotFoundError:
            return []
        except OSError as error:
            raise StoreError(str(self._path), error.strerror or str(error)) from error
        try:
            return _decode_records(content)
        except (ValueError, KeyError, TypeError) as error:
            raise StoreError(str(self._path), f"the file is damaged ({error})") from error

    def save(self, records: Iterable[UnwrittenBytes]) -> None:
        """Replace the file's content with `records`; raises `StoreError`."""
        write_atomic(self._path, _encode_records(records), FILE_MODE)

    def clear(self) -> None:
        """Delete the file after all records are written. Raises `OSError`."""
        self._path.unlink(missing_ok=True)


def _encode_records(records: Iterable[UnwrittenBytes]) -> bytes:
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


def _decode_records(content: bytes) -> list[UnwrittenBytes]:
    records, position = [], 0
    while position < len(content):
        end = content.index(b"\n", position)
        head = json.loads(content[position:end])
        position = end + 1 + int(head["bytes"])
        if position > len(content):
            raise ValueError("the end is missing")
        file = DayFile(
            stream=STREAMS[head["output"]], day=date.fromisoformat(head["day"]), part=int(head["part"])
        )
        records.append(UnwrittenBytes(file, int(head["offset"]), content[end + 1 : position]))
    return records
