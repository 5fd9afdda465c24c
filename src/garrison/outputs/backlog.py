"""The alerts that an output has read and not yet delivered, and the cursor before the first of them. Pure."""

from __future__ import annotations

import zlib
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import chain, islice

from msgspec.structs import replace

from garrison.outputs.alert import AlertTest, OutgoingAlert, decode_alert
from garrison.outputs.cursor import FileMark, OutputCursor

MAX_BATCH_BYTES = 2 << 20
"""Reading pauses at this size."""


@dataclass(slots=True)
class AlertChunk:
    """The wanted alerts of one file up to `end`. `damaged` has id and text of the lines that are no alerts."""

    end: FileMark
    alerts: list[OutgoingAlert] = field(default_factory=list)
    damaged: list[tuple[str, bytes]] = field(default_factory=list)


def decode_chunk(end: FileMark, lines: bytes, node_name: str, tests: Sequence[AlertTest]) -> AlertChunk:
    """Return the alerts that pass all `tests`, from the `lines` before `end`."""
    chunk, offset, file = AlertChunk(end), end.offset - len(lines), f"{node_name}-{end.day:%Y%m%d}-{end.part}"
    for line in lines.split(b"\n"):
        if line:
            # The checksum keeps ids unique when a file is replaced, or loses its end in a power failure.
            identity = f"{file}-{offset}-{zlib.crc32(line):x}"
            if (alert := decode_alert(line, identity, offset)) is None:
                chunk.damaged.append((identity, line))
            elif not tests or all(test(alert) for test in tests):
                alert.decoded = None  # a batch of decoded alerts does not fit into the processor's cache
                chunk.alerts.append(alert)
        offset += len(line) + 1
    return chunk


class OutputBacklog:
    """A queue of about one batch. All later alerts wait in the files."""

    def __init__(self, cursor: OutputCursor) -> None:
        self.cursor = cursor
        self._chunks: deque[AlertChunk] = deque()
        self._count = 0
        self._bytes = 0

    def has_room(self, max_batch: int) -> bool:
        """Return True while the alerts fill no batch."""
        return self._count < max_batch and self._bytes < MAX_BATCH_BYTES

    def add(self, chunk: AlertChunk) -> None:
        """Append the next chunk of the files."""
        last, end = self._chunks[-1] if self._chunks else None, chunk.end
        if last is not None and replace(last.end, offset=end.offset) == end:
            last.end = end
            last.alerts += chunk.alerts
        else:
            self._chunks.append(chunk)
        self._count += len(chunk.alerts)
        self._bytes += sum([len(alert.line) for alert in chunk.alerts])
        self.remove(0)

    def first(self, count: int) -> list[OutgoingAlert]:
        """Return up to `count` of the oldest alerts."""
        return list(islice(chain.from_iterable(chunk.alerts for chunk in self._chunks), count))

    def remove(self, count: int) -> None:
        """Remove the `count` oldest alerts, and move the cursor to the next one."""
        self._count -= count
        self._bytes -= sum([len(alert.line) for alert in self.first(count)])
        while self._chunks and count >= len(self._chunks[0].alerts):
            chunk = self._chunks.popleft()
            count -= len(chunk.alerts)
            self.cursor = self.cursor.moved_to(chunk.end)
        if self._chunks:
            chunk = self._chunks[0]
            del chunk.alerts[:count]
            self.cursor = self.cursor.moved_to(replace(chunk.end, offset=chunk.alerts[0].offset))
