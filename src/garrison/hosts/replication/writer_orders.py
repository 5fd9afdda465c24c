"""The messages between a node and its writer process: a length of four bytes, then msgpack. Pure."""

from __future__ import annotations

from datetime import datetime

import msgspec
from msgspec import Struct

from garrison.hosts.writing.batch import BatchOutcome, LogPosition

LENGTH_BYTES = 4


class ApplyEntries(Struct, tag=True):
    """Apply entries of the log `log` in one transaction. The last one has the sequence `last`."""

    log: str
    last: int
    entries: list[tuple[datetime, bytes]]


class OpenStore(Struct, tag=True):
    """Open the store. The file `replacement`, if given, first replaces its contents and is then deleted."""

    replacement: str = ""


class WriterReply(Struct):
    """The result of an order. The process ends after a `fault`. `warnings` are for the node's log."""

    position: LogPosition = LogPosition()
    outcomes: list[BatchOutcome] = []
    warnings: list[str] = []
    fault: str = ""


WriterOrder = ApplyEntries | OpenStore


def frame_of(message: WriterOrder | WriterReply) -> bytes:
    """Return a message with its length."""
    content = msgspec.msgpack.encode(message)
    return len(content).to_bytes(LENGTH_BYTES) + content
