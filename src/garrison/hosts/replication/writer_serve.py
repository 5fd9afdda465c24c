"""The process that writes a node's host states: `python -m garrison.hosts.replication.writer_serve FILE`.

It reads orders from its standard input until that ends. A thread would not do: `sqlite3` gives up the interpreter's
lock for each statement, and a busy node returns it only after 5 ms.
"""

from __future__ import annotations

import signal
import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import msgspec

from garrison.ground.errors import PeerError, StoreError
from garrison.hosts.replication.writer_orders import (
    LENGTH_BYTES,
    ApplyEntries,
    WriterOrder,
    WriterReply,
    frame_of,
)
from garrison.hosts.schema import moment_of
from garrison.hosts.writing.batch import BATCH_FORMAT, decode_host_batch
from garrison.hosts.writing.store import HostWriter
from garrison.hosts.writing.upkeep_store import open_store, replace_store


def _apply(writer: HostWriter, order: ApplyEntries) -> WriterReply:
    reply = WriterReply()
    for taken_at, entry in order.entries:
        try:
            reply.outcomes.append(writer.apply(decode_host_batch(entry), moment_of(taken_at)))
        except PeerError as error:
            if entry[:1] > bytes([BATCH_FORMAT]):
                raise
            reply.warnings.append(f"an entry of the log is skipped: {error.reason}")
    writer.commit(order.log, order.last, len(order.entries))
    reply.position = writer.position
    return reply


def _send(reply: WriterReply) -> None:
    sys.stdout.buffer.write(frame_of(reply))
    sys.stdout.buffer.flush()


def _serve(db: sqlite3.Connection) -> None:
    writer, decode = HostWriter(db), msgspec.msgpack.Decoder(WriterOrder).decode
    while length := sys.stdin.buffer.read(LENGTH_BYTES):
        order = decode(sys.stdin.buffer.read(int.from_bytes(length)))
        if isinstance(order, ApplyEntries):
            _send(_apply(writer, order))
            continue
        if order.replacement:
            replace_store(db, Path(order.replacement))
            writer = HostWriter(db)
        _send(WriterReply(writer.position))


def main() -> None:
    """Serve the node. A damaged file is moved aside, so that the next process starts anew."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)  # the node ends this process
    path = Path(sys.argv[1])
    try:
        with closing(open_store(path)) as db:
            _serve(db)
    except (sqlite3.Error, StoreError, PeerError, OSError) as error:
        fault = str(error)
        if getattr(error, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
            fault += f"; it was moved to {path.replace(path.with_suffix('.damaged')).name}"
        _send(WriterReply(fault=fault))


if __name__ == "__main__":
    main()
