"""The file in which a node passes on the events of a rehearsal that need the memory of detection. Blocking.

    0        4
    | length | zlib(MessagePack list of events) | length | ...

`length` (u32, big-endian) counts the compressed bytes of one block. The events are in the order of their receipt.
The reader trusts nothing, because the file may come from a restricted node.
"""

from __future__ import annotations

import hashlib
import shutil
import zlib
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from pathlib import Path
from typing import Annotated

import msgspec
from msgspec import Meta

from garrison.analysis.event import Arrival
from garrison.core.decoding import guard_depth
from garrison.core.errors import PeerError
from garrison.history.rehearsal.period import Moment
from garrison.wire.receipts import MAX_AGE_S

MAX_SPOOL_BYTES, MAX_SPOOL_EVENTS = 4 << 30, 50_000_000
"""The spools of one rehearsal together. Each node has an equal share, and counts further events alone."""
FREE_DISK_FRACTION = 4
"""A spool takes at most one part in this many of the free disk, which the node needs for its alerts."""
BLOCK_BYTES = 1 << 20
"""Usual size of a block before compression. As much again waits for earlier events that the history has later."""
MAX_BLOCK_BYTES = 16 << 20
"""A larger block counts as damaged."""
ROW_BYTES = 64
"""Bytes that each event counts in addition to its texts."""

_LENGTH_BYTES = 4
_Row = tuple[
    Annotated[str, Meta(max_length=1)], bytes, bytes, Moment, Annotated[float, Meta(ge=0, le=MAX_AGE_S)]
]
"""The queue, location, message, time of receipt and age of an event."""
_decode_rows: Callable[[bytes], list[_Row]] = guard_depth(
    msgspec.msgpack.Decoder(Annotated[list[_Row], Meta(max_length=BLOCK_BYTES // ROW_BYTES)]).decode
)


def find_spool_room(folder: Path, node_count: int) -> int:
    """Return the bytes that one node's spool may take in `folder`. Creates the folder, and raises `OSError`."""
    folder.mkdir(mode=0o750, parents=True, exist_ok=True)
    return min(MAX_SPOOL_BYTES // node_count, shutil.disk_usage(folder).free // FREE_DISK_FRACTION)


class SpoolWriter:
    """Writes one node's spool. All methods may raise `OSError`."""

    def __init__(self, path: Path, node_count: int) -> None:
        self._path = path
        self._max_bytes = find_spool_room(path.parent, node_count)
        self._free_events = MAX_SPOOL_EVENTS // node_count
        self._waiting: list[Arrival] = []
        self._waiting_bytes = 0
        self._hasher = hashlib.sha256()
        self.size_bytes = 0

    def try_add(self, arrivals: Sequence[Arrival]) -> bool:
        """Add all events and return True. If they might not fit, add none and return False."""
        waiting_bytes = self._waiting_bytes + sum(map(_measure_event, arrivals))
        if len(arrivals) > self._free_events or self.size_bytes + waiting_bytes > self._max_bytes:
            return False
        self._free_events -= len(arrivals)
        self._waiting += arrivals
        self._waiting_bytes = waiting_bytes
        while self._waiting_bytes >= 2 * BLOCK_BYTES:
            self._write_oldest_events()
        return True

    def finish(self) -> str:
        """Write the waiting events, and return the file's SHA-256 in hex. Without events, there is no file."""
        while self._waiting:
            self._write_oldest_events()
        return self._hasher.hexdigest()

    def _write_oldest_events(self) -> None:
        self._waiting.sort(key=attrgetter("at"))
        rows: list[_Row] = []
        size_bytes = 0
        for arrival in self._waiting:
            rows.append((arrival.queue, arrival.location, arrival.message, arrival.at, arrival.age_s))
            size_bytes += _measure_event(arrival)
            if size_bytes >= BLOCK_BYTES:
                break
        del self._waiting[: len(rows)]
        self._waiting_bytes -= size_bytes
        block = zlib.compress(msgspec.msgpack.encode(rows), 3)
        block = len(block).to_bytes(_LENGTH_BYTES) + block
        with self._path.open("ab") as file:
            file.write(block)
        self._hasher.update(block)
        self.size_bytes += len(block)


def _measure_event(arrival: Arrival) -> int:
    return ROW_BYTES + len(arrival.location) + len(arrival.message)


def read_spool(path: Path, node_count: int) -> Iterator[Arrival]:
    """Yield the events of a spool. Raises `PeerError` at a damaged block or beyond the node's share, and `OSError`."""
    free_events = MAX_SPOOL_EVENTS // node_count
    with path.open("rb") as file:
        while header := file.read(_LENGTH_BYTES):
            rows = _decode_block(file.read(min(int.from_bytes(header), MAX_BLOCK_BYTES)))
            free_events -= len(rows)
            if free_events < 0 or not rows:
                raise PeerError("it has too many events, or an empty block")
            for queue, location, message, at, age_s in rows:
                yield Arrival(queue, location, message, at, age_s=age_s)


def _decode_block(block: bytes) -> list[_Row]:
    decompressor = zlib.decompressobj()
    try:
        data = decompressor.decompress(block, MAX_BLOCK_BYTES)
        if decompressor.eof:
            return _decode_rows(data)
    except (zlib.error, ValueError) as error:
        raise PeerError("a block is damaged") from error
    raise PeerError("a block is cut off or too large")
