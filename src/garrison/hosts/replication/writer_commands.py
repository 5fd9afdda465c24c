"""The messages between a node and its writer process, sent as msgpack. Pure."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

from garrison.hosts.store.batch import BatchOutcome, LogPosition


class ApplyEntries(Struct, tag=True):
    """Apply entries of the log `log` in one transaction. The last one has the sequence `last`."""

    log: str
    last: int
    entries: list[tuple[datetime, bytes]]


class OpenStore(Struct, tag=True):
    """Open the store. The file `replacement`, if given, first replaces its contents and is then deleted."""

    replacement: str = ""


class CheckStore(Struct, tag=True):
    """Read the whole store, because a reader met damage. A damaged file is moved aside, which is a fault."""


class WriterReply(Struct):
    """The result of an order. The node ends the process after a `fault`. `warnings` are for the node's log."""

    position: LogPosition = LogPosition()
    outcomes: list[BatchOutcome] = []
    warnings: list[str] = []
    fault: str = ""


WriterCommand = ApplyEntries | OpenStore | CheckStore
