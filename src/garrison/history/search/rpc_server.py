"""Carries search requests between tools and nodes.

The RPC requests wrap the encoded messages of `messages`, because those are compressed and refuse unknown fields.

An export chunk that is larger than the link's transfer window is stored on the searched node, and the requesting node
downloads it in small parts. So an export does not delay lease renewals and RPC calls on a slow link.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Annotated

from msgspec import Struct
from msgspec.structs import replace

from garrison.coordination.dispatcher import call_node, handler
from garrison.coordination.link import ClusterLink
from garrison.coordination.transfer import Chunk, Transfer, TransferStore
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.rpc import ChunkRequest, Count, Request, Sha256, Via, max_length_constraint, rpc
from garrison.core.tasks import Stop, run_concurrently
from garrison.history.search.cluster_client import Deletion
from garrison.history.search.coverage import NO_COPIES, Coverage
from garrison.history.search.messages import (
    SEARCH_TIMEOUT_S,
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

REPLY_TIMEOUT_S = SEARCH_TIMEOUT_S + QUEUE_TIMEOUT_S + START_TIMEOUT_S


class EncodedReply(Struct, frozen=True):
    """An encoded `SearchReply`, or the SHA-256 and size of a large reply that must be fetched with `ReadSearchReply`."""

    reply: bytes
    sha256: Sha256 = ""
    size_bytes: Count = 0
    instance: Annotated[str, max_length_constraint(128)] = ""
    """The run of the node that has searched; empty from release 0.5.0."""


class SearchedNodes(Struct, frozen=True):
    """The nodes that a search covers: the live nodes, and a message about each node that is down."""

    live: list[str]
    missing: Mapping[str, str]
    deletions: Sequence[Deletion] = ()
    coverage: Coverage = NO_COPIES


@rpc("search", Via.CALL, REPLY_TIMEOUT_S)
class SearchHistory(Request[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on the receiving node.

    A reply larger than `inline_bytes` is stored there for a chunked download.
    """

    request: bytes
    inline_bytes: Count = MAX_REPLY_BYTES


@rpc("search_reply", Via.CALL)
class ReadSearchReply(ChunkRequest[bytes], frozen=True):
    """Reads one chunk of a large search reply that the receiving node has stored."""

    sha256: Sha256
    offset: Count


@rpc("search_node", Via.SOCKET)
class SearchNode(Request[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on `node`."""

    node: Annotated[str, max_length_constraint(128)]
    request: bytes
    is_export: bool = False


@rpc("searched_nodes", Via.SOCKET)
class ListSearchedNodes(Request[SearchedNodes], frozen=True):
    """Lists the live and the missing nodes that a search covers."""


def build_search_node_request(node: str, request: SearchRequest) -> SearchNode:
    """Wrap a search request in the RPC request that runs it on `node`."""
    return SearchNode(node, encode_request(request), isinstance(request, ExportRecords))


def decode_search_result(response: EncodedReply) -> SearchResult:
    """Decode the search result in an RPC response. Raises `Refused` with the reason if the search failed."""
    try:
        return replace(decode_reply(response.reply, SearchResult), instance=response.instance)
    except PeerError as error:
        raise Refused(error.reason) from error


class AlertSearch:
    """Serves searches of this node's history, and sends searches to other nodes.

    Implements `cluster_client.SearchPort`. Runs on every node, even without an API.
    """

    def __init__(
        self,
        link: ClusterLink,
        logs: Path,
        clock: Clock,
        list_nodes: Callable[[], SearchedNodes],
        instance: str,
    ) -> None:
        self.logs = logs
        self._link, self._instance = link, instance
        self._nodes = list_nodes
        self._searches = SearchService(logs)
        self._replies = TransferStore(
            "The export", clock, max_items=2 * MAX_EXPORTS, max_bytes=MAX_REPLY_BYTES, idle_s=EXPORT_IDLE_S
        )

    async def run(self, stop: Stop) -> None:
        """Serve search requests until `stop` is set."""
        await run_concurrently(self._searches.run(stop), self._replies.run(stop), name="search")

    def get_coverage(self) -> Coverage:
        """Return the copies that a search may read, and the records that it cannot find."""
        return self._nodes().coverage

    async def search_node(self, node: str, request: SearchRequest) -> SearchResult:
        """Run the search request on `node` and return its result."""
        return decode_search_result(
            await self._route_search_to_node(
                await asyncio.to_thread(build_search_node_request, node, request)
            )
        )

    @handler
    async def _search_local_history(self, request: SearchHistory) -> EncodedReply:
        reply = await self._searches.run_encoded_request(request.request)
        if len(reply) <= request.inline_bytes:
            return EncodedReply(reply, instance=self._instance)
        return EncodedReply(b"", self._replies.add_download(reply), len(reply), self._instance)

    @handler
    async def _read_reply_chunk(self, request: ReadSearchReply) -> bytes:
        return self._replies.read(request.sha256, request.offset, request.length)

    @handler
    async def _route_search_to_node(self, request: SearchNode) -> EncodedReply:
        link, node = self._link, request.node
        if node == link.node_name:
            return await self._search_local_history(SearchHistory(request.request))
        inline_bytes = link.transfers.window_bytes(node) if request.is_export else MAX_REPLY_BYTES
        response = await call_node(link, node, SearchHistory(request.request, inline_bytes))
        if not response.sha256:
            return response
        return EncodedReply(await self._download_stored_reply(node, response), instance=response.instance)

    async def _download_stored_reply(self, node: str, stored_reply: EncodedReply) -> bytes:
        """Download a large search reply that `node` has stored.

        Fail if this takes longer than the export's idle timeout.
        """

        async def fetch_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            request = ReadSearchReply(stored_reply.sha256, offset, length=length)
            return Chunk(await call_node(self._link, node, request, timeout_s), stored_reply.size_bytes)

        transfer = Transfer(
            name=f"an export of {node}",
            peer=node,
            move=fetch_chunk,
            max_bytes=MAX_REPLY_BYTES,
            sha256=stored_reply.sha256,
        )
        try:
            async with asyncio.timeout(EXPORT_IDLE_S):
                return await self._link.transfers.download(transfer)
        except TimeoutError as error:
            raise CoordinationError(f"the link to {node} is too slow for an export") from error

    @handler
    async def _list_searched_nodes(self, request: ListSearchedNodes) -> SearchedNodes:
        return self._nodes()
