"""The process that writes a node's host states: `python -m garrison.hosts.replication.writer_process FILE`.

It reads orders from its standard input until that ends. A thread would not do: `sqlite3` gives up the interpreter's
lock for each statement, and a busy node returns it only after 5 ms.
"""

from __future__ import annotations

import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import msgspec

from garrison.core.errors import PeerError, StoreError
from garrison.core.request_process import serve_requests
from garrison.hosts.reader import is_damage
from garrison.hosts.replication.writer_commands import (
    ApplyEntries,
    CheckStore,
    OpenStore,
    WriterCommand,
    WriterReply,
)
from garrison.hosts.schema import to_timestamp_us
from garrison.hosts.store.batch import BATCH_FORMAT, decode_host_batch
from garrison.hosts.store.store import HostWriter
from garrison.hosts.store.upkeep_store import find_damage, move_aside, open_store, replace_store


def _apply_entries(writer: HostWriter, order: ApplyEntries) -> WriterReply:
    reply = WriterReply()
    for taken_at, entry in order.entries:
        try:
            reply.outcomes.append(writer.apply(decode_host_batch(entry), to_timestamp_us(taken_at)))
        except PeerError as error:
            if entry[:1] > bytes([BATCH_FORMAT]):
                raise
            reply.warnings.append(f"an entry of the log is skipped: {error.reason}")
    writer.commit(order.log, order.last, len(order.entries))
    reply.position = writer.position
    return reply


class _WrittenFile:
    """The store at `path`. The first order opens it, so that the node learns the reason of a failure."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._db: sqlite3.Connection | None = None
        self._writer: HostWriter | None = None

    def answer(self, request: bytes) -> bytes:
        """Return the reply to an order. A damaged file is moved aside, so that the next process starts anew."""
        try:
            reply = self._execute_command(msgspec.msgpack.decode(request, type=WriterCommand))
        except (sqlite3.Error, StoreError, PeerError, OSError) as error:
            self.close()
            reply = self._quarantine_store(str(error)) if is_damage(error) else WriterReply(fault=str(error))
        return msgspec.msgpack.encode(reply)

    def _quarantine_store(self, damage: str) -> WriterReply:
        self.close()
        return WriterReply(fault=f"{damage}; it was moved to {move_aside(self._path).name}")

    def _execute_command(self, order: WriterCommand) -> WriterReply:
        if isinstance(order, CheckStore) and (damage := find_damage(self._path)):
            return self._quarantine_store(f"it is damaged: {damage}")
        db = self._db = self._db or open_store(self._path)
        self._writer = self._writer or HostWriter(db)
        if isinstance(order, ApplyEntries):
            return _apply_entries(self._writer, order)
        if isinstance(order, OpenStore) and order.replacement:
            replace_store(db, Path(order.replacement))
            self._writer = HostWriter(db)
        return WriterReply(self._writer.position)

    def close(self) -> None:
        """Close the file, and drop an unfinished transaction."""
        if self._db is not None:
            self._db.close()
        self._db = self._writer = None


def main() -> None:
    """Serve the node."""
    with closing(_WrittenFile(Path(sys.argv[1]))) as file:
        serve_requests(file.answer)


if __name__ == "__main__":
    main()
