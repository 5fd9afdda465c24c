"""Carries search requests between tools and nodes.

The questions hold the encoded messages of `messages`, because those are compressed and refuse unknown members.

A chunk of an export that exceeds the link's window stays on its node, and the asking node reads it as a transfer. So an
export does not delay leases and calls on a slow link.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Annotated

from msgspec import Struct

from garrison.coordination.dispatcher import call_node, handler
from garrison.coordination.link import ClusterLink
from garrison.coordination.transfer import Chunk, Transfer, TransferStore
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.rpc import ChunkRequest, Count, Request, Sha256, Via, rpc, text_limit
from garrison.core.tasks import Stop, run_all
from garrison.history.search.cluster_client import Deletion
from garrison.history.search.messages import (
    SEARCH_S,
    ExportRecords,
    SearchRequest,
    SearchResult,
    decode_reply,
    encode_request,
)
from garrison.history.search.service import (
    EXPORT_IDLE_S,
    MAX_EXPORTS,
    MAX_REPLY_BYTES,
    QUEUE_TIMEOUT_S,
    START_TIMEOUT_S,
    SearchService,
)

REPLY_WITHIN_S = SEARCH_S + QUEUE_TIMEOUT_S + START_TIMEOUT_S


class EncodedReply(Struct, frozen=True):
    """The bytes of a `SearchReply`; or the name and size of a reply that waits for `ReadSearchReply`."""

    reply: bytes
    sha256: Sha256 = ""
    size_bytes: Count = 0


class SearchedNodes(Struct, frozen=True):
    """The nodes that run, and a sentence about each node that is down."""

    live: list[str]
    missing: Mapping[str, str]
    deletions: Sequence[Deletion] = ()


@rpc("search", Via.CALL, REPLY_WITHIN_S)
class SearchHistory(Request[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on the asked node, which keeps a reply above `inline_bytes` for a transfer.

    A node of 0.3.0 sends no such limit and ignores one.
    """

    request: bytes
    inline_bytes: Count = MAX_REPLY_BYTES


@rpc("search_reply", Via.CALL)
class ReadSearchReply(ChunkRequest[bytes], frozen=True):
    """Reads a chunk of a reply that the asked node has kept."""

    sha256: Sha256
    offset: Count


@rpc("search_node", Via.SOCKET)
class SearchNode(Request[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on `node`."""

    node: Annotated[str, text_limit(128)]
    request: bytes
    is_export: bool = False


@rpc("searched_nodes", Via.SOCKET)
class ListSearchedNodes(Request[SearchedNodes], frozen=True):
    """Lists the nodes of a search."""


def search_on(node: str, request: SearchRequest) -> SearchNode:
    """Return the question that carries a request to a node."""
    return SearchNode(node, encode_request(request), isinstance(request, ExportRecords))


def decode_search_result(answer: EncodedReply) -> SearchResult:
    """Return the decoded reply; `Refused` has the reason of a search that failed."""
    try:
        return decode_reply(answer.reply, SearchResult)
    except PeerError as error:
        raise Refused(error.reason) from error


class AlertSearch:
    """See `cluster_client.SearchPort`. Every node replies, also one without an API."""

    def __init__(
        self, link: ClusterLink, logs: Path, clock: Clock, nodes: Callable[[], SearchedNodes]
    ) -> None:
        self.logs = logs
        self._link = link
        self._nodes = nodes
        self._searches = SearchService(logs)
        self._replies = TransferStore(
            "The export", clock, max_items=2 * MAX_EXPORTS, max_bytes=MAX_REPLY_BYTES, idle_s=EXPORT_IDLE_S
        )

    async def run(self, stop: Stop) -> None:
        """Serve searches until `stop`."""
        await run_all(self._searches.run(stop), self._replies.run(stop), name="search")

    async def ask(self, node: str, request: SearchRequest) -> SearchResult:
        """Return the reply of a node."""
        return decode_search_result(
            await self._forward_search(await asyncio.to_thread(search_on, node, request))
        )

    @handler
    async def _handle_search(self, request: SearchHistory) -> EncodedReply:
        reply = await self._searches.answer(request.request)
        if len(reply) <= request.inline_bytes:
            return EncodedReply(reply)
        return EncodedReply(b"", self._replies.offer(reply), len(reply))

    @handler
    async def _read_reply(self, request: ReadSearchReply) -> bytes:
        return self._replies.read(request.sha256, request.offset, request.length)

    @handler
    async def _forward_search(self, request: SearchNode) -> EncodedReply:
        link, node = self._link, request.node
        if node == link.node_name:
            return await self._handle_search(SearchHistory(request.request))
        inline_bytes = link.transfers.window_bytes(node) if request.is_export else MAX_REPLY_BYTES
        answer = await call_node(link, node, SearchHistory(request.request, inline_bytes))
        return EncodedReply(await self._fetch(node, answer)) if answer.sha256 else answer

    async def _fetch(self, node: str, kept: EncodedReply) -> bytes:
        """Return a reply that `node` has kept. A slower transfer is useless, because the export ends meanwhile."""

        async def move(offset: int, length: int, timeout_s: float) -> Chunk:
            request = ReadSearchReply(kept.sha256, offset, length=length)
            return Chunk(await call_node(self._link, node, request, timeout_s), kept.size_bytes)

        transfer = Transfer(
            name=f"an export of {node}", peer=node, move=move, max_bytes=MAX_REPLY_BYTES, sha256=kept.sha256
        )
        try:
            async with asyncio.timeout(EXPORT_IDLE_S):
                return await self._link.transfers.read(transfer)
        except TimeoutError as error:
            raise CoordinationError(f"the link to {node} is too slow for an export") from error

    @handler
    async def _list_nodes(self, request: ListSearchedNodes) -> SearchedNodes:
        return self._nodes()
