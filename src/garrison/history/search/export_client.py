"""Streams the search matches of all nodes into one export file, node by node, without holding the file in memory.

    each node ──chunks of JSON lines──▶ blocks ──▶ `export_process`, for CSV and Parquet ──▶ the caller

Each step waits for the next one, so a slow caller slows the search down.
"""

from __future__ import annotations

import tempfile
from collections.abc import AsyncGenerator, AsyncIterator

import orjson
from msgspec.structs import replace

from garrison.core.errors import CoordinationError, Refused, StoreError
from garrison.core.process import BACKGROUND_NICENESS, spawn
from garrison.history.folder_store import EXPORT_PREFIX, ensure_history_root
from garrison.history.search.cluster_client import ClusterSearch
from garrison.history.search.coverage import JUST_STARTED
from garrison.history.search.messages import (
    AlertFilter,
    ExportChunk,
    ExportRecords,
    FindAlerts,
    FoundAlerts,
)
from garrison.history.source_logs import BLOCK_BYTES, MAX_LINE_BYTES
from garrison.web.answers.alerts import (
    NodeOutcome,
)

FORMATS = {
    "csv": "text/csv; charset=utf-8",
    "jsonl": "application/x-ndjson",
    "parquet": "application/vnd.apache.parquet",
}
INCOMPLETE_EXPORT_CODE = 1307

Blocks = AsyncIterator[tuple[str, bytes]]
"""A stream of blocks of complete JSON lines, each with the name of its node."""


async def export_matches(
    search: ClusterSearch, alert_filter: AlertFilter, file_format: str, *, allow_partial: bool
) -> AsyncGenerator[bytes, None]:
    """Yield the matching records of all nodes as chunks of a CSV, JSON lines or Parquet file.

    The first chunk is yielded after the first block of records has been read, and may be empty.

    Raises `Refused` if a node is unreachable or a history file is unreadable, unless `allow_partial` is True. The
    export formats have no way to mark a result as incomplete.
    """
    probe = FindAlerts(filter=replace(alert_filter, since=0.0, until=0.0), want=1)
    nodes = list(await search.search_all_nodes(probe, FoundAlerts, alert_filter))
    blocks = _fetch_json_line_blocks(search, nodes, alert_filter, allow_partial)
    if file_format == "jsonl":
        async for node, lines in blocks:
            yield lines.replace(b"}\n", b',"node":%b}\n' % orjson.dumps(node))
        return
    try:
        with tempfile.TemporaryDirectory(
            prefix=EXPORT_PREFIX, dir=ensure_history_root(search.port.logs)
        ) as folder:
            child = await spawn(
                "garrison.history.search.export_process",
                file_format,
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
                await child.shut_down()
    except ChildProcessError as error:
        raise CoordinationError(f"the process of the export failed: {error}") from error
    except OSError as error:
        raise StoreError("the export", error.strerror or str(error)) from error


async def _fetch_json_line_blocks(
    search: ClusterSearch, nodes: list[str], alert_filter: AlertFilter, allow_partial: bool
) -> Blocks:
    def raise_if_incomplete() -> None:
        if search.list_errors() and not allow_partial:
            raise Refused(
                f"the export would lack records; 'partial' allows that: {search.list_errors()[0]}",
                INCOMPLETE_EXPORT_CODE,
                is_temporary=any(outcome.is_temporary for outcome in search.outcomes.values()),
            )

    raise_if_incomplete()
    for node in nodes:
        chunk, buffered = ExportChunk(), b""
        while not chunk.is_last:
            # Later requests only name the export, so they need no long list of agents.
            request_filter = replace(alert_filter, readable=(), periods=()) if chunk.token else alert_filter
            chunk = await search.search_node(
                node, ExportRecords(filter=request_filter, token=chunk.token), ExportChunk
            )
            buffered += chunk.data
            if search.is_from_unknown_run(node, chunk) and not search.outcomes[node].fault:
                search.outcomes[node] = NodeOutcome(fault=JUST_STARTED, is_temporary=True)
                raise_if_incomplete()
            if chunk.faults:
                search.outcomes[node] = NodeOutcome(fault=f"a file cannot be read: {chunk.faults[0]}")
                raise_if_incomplete()
            if len(buffered) >= BLOCK_BYTES or chunk.is_last or not chunk.data:
                lines, end, buffered = buffered.rpartition(b"\n")
                if len(buffered) > 2 * MAX_LINE_BYTES:
                    raise CoordinationError("a node sent a line without an end")
                yield node, lines + end
