"""Carries search requests between tools and nodes.

The questions hold the encoded messages of `messages`, because those are compressed and refuse unknown members.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Annotated

from msgspec import Struct

from garrison.coordination.dispatcher import ask_over, handler
from garrison.coordination.link import ClusterLink
from garrison.core.errors import PeerError, Refused
from garrison.core.rpc import Question, Via, row, text_limit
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


@row("search", Via.CALL, REPLY_WITHIN_S)
class SearchHistory(Question[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on the asked node."""

    request: bytes


@row("search_node", Via.SOCKET)
class SearchNode(Question[EncodedReply], frozen=True):
    """Runs an encoded `SearchRequest` on `node`."""

    node: Annotated[str, text_limit(128)]
    request: bytes


@row("searched_nodes", Via.SOCKET)
class ListSearchedNodes(Question[SearchedNodes], frozen=True):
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
    async def _search(self, asked: SearchHistory) -> EncodedReply:
        return EncodedReply(await self._searches.answer(asked.request))

    @handler
    async def _forward(self, asked: SearchNode) -> EncodedReply:
        question = SearchHistory(asked.request)
        if asked.node == self._link.node_name:
            return await self._search(question)
        return await ask_over(self._link, asked.node, question)

    @handler
    async def _list(self, asked: ListSearchedNodes) -> SearchedNodes:
        return self._nodes()
