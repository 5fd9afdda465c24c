"""The node's side of the findings process, and the node's copy of the present feed."""

from __future__ import annotations

import asyncio

import msgspec

from garrison.core.errors import CoordinationError, Refused
from garrison.core.request_process import RequestProcess
from garrison.core.rpc import T, encode
from garrison.hosts.schema import agent_number
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.findings.messages import FindingContext, FindingReply, FindingRequest
from garrison.vulnerabilities.rpc import PublishedFeed

MAX_REQUEST_S = 600.0
"""Time for one answer of the findings process, which is replaced afterwards."""


class FindingClient:
    """Asks the findings process. `feed` is the feed of which this node has a whole copy."""

    def __init__(self, deps: VulnerabilityDependencies) -> None:
        self._deps = deps
        self._assembling = asyncio.Lock()
        self.process = RequestProcess("garrison.vulnerabilities.findings.process", str(deps.folder.root))
        self.feed: PublishedFeed | None = None

    async def refresh(self) -> PublishedFeed | None:
        """Return the published feed after making its copy. The former feed serves while parts are still in transit."""
        async with self._assembling:
            folder = self._deps.folder
            feed = folder.published()
            try:
                if feed and not self._deps.is_restricted and not folder.copy_of(feed).exists():
                    await asyncio.to_thread(folder.assemble, feed)
            except OSError as error:
                if self.feed is None or not isinstance(error, FileNotFoundError):
                    raise FeedError(f"This node has no whole copy of the feed: {error}") from error
            else:
                self.feed = feed
            return self.feed

    def context(self, feed: PublishedFeed) -> FindingContext:
        """Return the facts that the process cannot read from files."""
        deps = self._deps
        groups: dict[str, set[int]] = {
            decision.group: set() for decision in deps.folder.decisions() if decision.group
        }
        for agent in deps.registry.agents() if groups else ():
            for name in groups.keys() & agent.groups:
                groups[name].add(agent_number(agent.id))
        members = {name: frozenset(agents) for name, agents in groups.items()}
        return FindingContext(deps.clock.now(), deps.folder.copy_of(feed).name, members)

    async def ask(self, request: FindingRequest, kind: type[T]) -> T:
        """Return the answer. Raises `Refused` with the process's reason, and `CoordinationError` if it failed."""
        try:
            data = await self.process.exchange(encode(request), MAX_REQUEST_S)
        except ChildProcessError as error:
            raise CoordinationError(
                f"the findings process {error}; the next request starts a new one"
            ) from error
        reply = msgspec.json.decode(data, type=FindingReply)
        if reply.error:
            raise Refused(reply.error, 1307)
        return msgspec.json.decode(reply.answer, type=kind)
