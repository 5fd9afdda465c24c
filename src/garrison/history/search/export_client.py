"""Exports the matches of all nodes as one file, node after node, without holding it in memory.

    each node ──pieces of JSON lines──▶ blocks ──▶ `export_process`, for CSV and Parquet ──▶ the caller

Each step waits for the next one, so a slow caller slows the search down.
"""

from __future__ import annotations

import tempfile
from collections.abc import AsyncGenerator, AsyncIterator

import orjson
from msgspec.structs import replace

from garrison.core.errors import CoordinationError, Refused, StoreError
from garrison.core.process import BACKGROUND_NICENESS, spawn
from garrison.history.folder_store import EXPORT_PREFIX, make_root
from garrison.history.search.cluster_client import ClusterSearch, NodeOutcome
from garrison.history.search.messages import (
    AlertFilter,
    ExportChunk,
    ExportRecords,
    FindAlerts,
    FoundAlerts,
)
from garrison.history.source_logs import BLOCK_BYTES, MAX_LINE_BYTES

FORMATS = {
    "csv": "text/csv; charset=utf-8",
    "jsonl": "application/x-ndjson",
    "parquet": "application/vnd.apache.parquet",
}
INCOMPLETE = 1307

Blocks = AsyncIterator[tuple[str, bytes]]
"""Complete lines, with the name of their node."""


async def export_matches(
    search: ClusterSearch, wanted: AlertFilter, form: str, *, is_partial: bool
) -> AsyncGenerator[bytes, None]:
    """Yield the file; the first value comes after the first block was read, and may be empty.

    A file cannot say that it lacks records. So a missing node or file raises `Refused`, unless `is_partial` allows it.
    """
    probe = FindAlerts(filter=replace(wanted, since=0.0, until=0.0), want=1)
    nodes = list(await search.gather(probe, FoundAlerts))
    blocks = _fetch_blocks(search, nodes, wanted, is_partial)
    if form == "jsonl":
        async for node, lines in blocks:
            yield lines.replace(b"}\n", b',"node":%b}\n' % orjson.dumps(node))
        return
    try:
        with tempfile.TemporaryDirectory(prefix=EXPORT_PREFIX, dir=make_root(search.port.logs)) as folder:
            child = await spawn(
                "garrison.history.search.export_process",
                form,
                search.port.logs,
                folder,
                max_reply_bytes=16 * BLOCK_BYTES,
                niceness=BACKGROUND_NICENESS,
            )
            try:
                async for node, lines in blocks:
                    child.channel.send(node.encode())
                    child.channel.send(lines)
                    yield await child.receive()
                child.channel.send(b"")
                while chunk := await child.receive():
                    yield chunk
            finally:
                await child.end()
    except ChildProcessError as error:
        raise CoordinationError(f"the process of the export failed: {error}") from error
    except OSError as error:
        raise StoreError("the export", error.strerror or str(error)) from error


async def _fetch_blocks(
    search: ClusterSearch, nodes: list[str], wanted: AlertFilter, is_partial: bool
) -> Blocks:
    def check() -> None:
        if search.faults() and not is_partial:
            raise Refused(
                f"the export would lack records; 'partial' allows that: {search.faults()[0]}", INCOMPLETE
            )

    check()
    for node in nodes:
        piece, waiting = ExportChunk(), b""
        while not piece.is_last:
            # Later requests only name the export, so they need no long list of agents.
            asked = replace(wanted, readable=()) if piece.token else wanted
            piece = await search.ask(node, ExportRecords(filter=asked, token=piece.token), ExportChunk)
            waiting += piece.data
            if piece.faults:
                search.outcomes[node] = NodeOutcome(fault=f"a file cannot be read: {piece.faults[0]}")
                check()
            if len(waiting) >= BLOCK_BYTES or piece.is_last or not piece.data:
                lines, end, waiting = waiting.rpartition(b"\n")
                if len(waiting) > 2 * MAX_LINE_BYTES:
                    raise CoordinationError("a node sent a line without an end")
                yield node, lines + end
