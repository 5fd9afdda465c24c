"""The messages between a node and its writer process, sent as msgpack. Pure."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

from garrison.hosts.store.batch import BatchOutcome, LogPosition


class ApplyEntries(Struct, tag=True):
    """Command to apply entries of the log with the id `log` in one transaction.

    `last` is the sequence number of the last entry.
    """

    log: str
    last: int
    entries: list[tuple[datetime, bytes]]


class OpenStore(Struct, tag=True):
    """Command to open the host state store.

    If `replacement` names a file, the store's contents are replaced with that file, and the file is deleted.
    """

    replacement: str = ""


class CheckStore(Struct, tag=True):
    """Command to check the whole store after a reader found corruption.

    A corrupt file is moved aside, and the reply reports an error.
    """


class WriterReply(Struct):
    """The result of a writer command.

    The node stops the writer process if `fault` holds an error. `warnings` are for the node's log.
    """

    position: LogPosition = LogPosition()
    outcomes: list[BatchOutcome] = []
    warnings: list[str] = []
    fault: str = ""


WriterCommand = ApplyEntries | OpenStore | CheckStore
