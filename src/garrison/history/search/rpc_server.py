"""Carries search requests between tools and nodes.

The questions hold the encoded messages of `messages`, because those are compressed and refuse unknown members.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Annotated

from msgspec import Struct

from garrison.coordination.dispatcher import call_node, handler
from garrison.coordination.link import ClusterLink
from garrison.core.errors import PeerError, Refused
from garrison.core.rpc import Request, Via, rpc, text_limit
from garrison.history.search.cluster_client import Deletion
from garrison.history.search.messages import (
    SEARCH_S,
    SearchRequest,
    SearchResult,
    decode_reply,
    encode_request,
)
from garrison.history.search.service import QUEUE_TIMEOUT_S, START_TIMEOUT_S, SearchService

REPLY_WITHIN_S = SEARCH_S + QUEUE_TIMEOUT_S + START_TIMEOUT_S


class EncodedReply(Struct, frozen=True):
    """The bytes of a `SearchReply`."""

    reply: bytes


class SearchedNodes(Struct, frozen=True):
    """The nodes that run, and a sentence about each node that is down."""

    live: list[str]
    missing: Mapping[str, str]
    deletions: Sequence[Deletion] = ()


@rpc("search", Via.CALL, REPLY_WITHIN_S)
class SearchHistory(Request[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on the asked node."""

    request: bytes


@rpc("search_node", Via.SOCKET)
class SearchNode(Request[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on `node`."""

    node: Annotated[str, text_limit(128)]
    request: bytes


@rpc("searched_nodes", Via.SOCKET)
class ListSearchedNodes(Request[SearchedNodes], frozen=True):
    """Lists the nodes of a search."""


def result_of(answer: EncodedReply) -> SearchResult:
    """Return the decoded reply; `Refused` has the reason of a search that failed."""
    try:
        return decode_reply(answer.reply, SearchResult)
    except PeerError as error:
        raise Refused(error.reason) from error


class AlertSearch:
    """See `cluster_client.SearchPort`. Every node replies, also one without an API."""

    def __init__(self, link: ClusterLink, logs: Path, nodes: Callable[[], SearchedNodes]) -> None:
        self.logs = logs
        self._link = link
        self._nodes = nodes
        self._searches = SearchService(logs)
        self.run = self._searches.run

    async def ask(self, node: str, request: SearchRequest) -> SearchResult:
        """Return the reply of a node."""
        return result_of(
            await self._forward(SearchNode(node, await asyncio.to_thread(encode_request, request)))
        )

    @handler
    async def _search(self, request: SearchHistory) -> EncodedReply:
        return EncodedReply(await self._searches.answer(request.request))

    @handler
    async def _forward(self, request: SearchNode) -> EncodedReply:
        question = SearchHistory(request.request)
        if request.node == self._link.node_name:
            return await self._search(question)
        return await call_node(self._link, request.node, question)

    @handler
    async def _list(self, request: ListSearchedNodes) -> SearchedNodes:
        return self._nodes()
