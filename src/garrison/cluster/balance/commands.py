"""Commands that balance agents between nodes. The master plans, and each node moves its own agents."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from typing import Annotated

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from garrison.cluster.balance.service import Balancer
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.control.connected_agents import ConnectedAgents
from garrison.cluster.rpc.agents import normalize_agent_id
from garrison.cluster.rpc.failover import (
    MovedAgents,
    MoveOwnAgents,
    Rebalance,
    RebalancePreview,
    RebalanceProgress,
    ShowRebalance,
)
from garrison.coordination.dispatcher import call_node, handler
from garrison.coordination.link import ClusterLink
from garrison.core.errors import Refused

SERVERS_WITHIN_S = 1.5
"""Time for an agent to tell its servers before a move. Without an answer, it counts as an agent with several."""


class _AgentServer(Struct, frozen=True):
    retry_interval: Annotated[int, Meta(ge=1, le=1 << 31)] = 10


class _AgentClient(Struct, frozen=True):
    server: tuple[_AgentServer, ...]


class _AgentConfig(Struct, frozen=True):
    """The part of an agent's answer to `getconfig client` that a move needs.

    Source: docs/protocol/agent-channel.md 7.1.
    """

    client: _AgentClient


class BalanceCommands:
    """Starts balancing for tools, and moves agents for the master."""

    def __init__(self, deps: CommandDependencies, balancer: Balancer) -> None:
        self._deps = deps
        self._balancer = balancer

    @handler
    async def _rebalance(self, request: Rebalance) -> RebalancePreview:
        self._deps.dispatcher.require_master()
        settings = self._balancer.configured(request.tolerance)
        preview = self._balancer.preview(settings)
        if request.dry_run or preview.balanced:
            return preview
        if preview.why_not is not None:
            raise Refused(f"No agent is moved: {preview.why_not}", 1000)
        self._balancer.start(settings)
        return replace(preview, running=True)

    @handler
    async def _show_progress(self, request: ShowRebalance) -> RebalanceProgress:
        self._deps.dispatcher.require_master()
        return replace(self._balancer.progress(), master=self._deps.link.node_name)

    @handler
    async def _move_agents(self, request: MoveOwnAgents) -> MovedAgents:
        ids = [normalize_agent_id(identity) for identity in request.ids]
        return MovedAgents(await move_local_agents(self._deps.agents, ids, request.refused_for_s))


async def move_local_agents(
    agents: ConnectedAgents | None, ids: Sequence[str], refused_for_s: float
) -> list[str]:
    """Ask the connected ones of these agents to leave, and refuse all of them for a while; return the ids of those."""
    if agents is None:
        return []
    times = await asyncio.gather(
        *(_choose_refusal_duration_s(agents, identity, refused_for_s) for identity in ids)
    )
    return [identity for identity, time_s in zip(ids, times, strict=True) if agents.move(identity, time_s)]


async def _choose_refusal_duration_s(agents: ConnectedAgents, identity: str, max_s: float) -> float:
    """Return how long to refuse the agent: `max_s`, unless it tells that it has one server.

    That server is a balancer or this node. An agent that came back twice will keep coming back, so it is let in at its
    third attempt.
    """
    if not max_s:
        return 0.0
    try:
        async with asyncio.timeout(SERVERS_WITHIN_S):
            answer = await agents.send_request(identity, "agent", b"getconfig client")
        servers = msgspec.json.decode(answer.removeprefix(b"ok "), type=_AgentConfig).client.server
    except (TimeoutError, msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        return max_s
    return min(max_s, 1.5 * servers[0].retry_interval) if len(servers) == 1 else max_s


async def move_agents_off_node(
    link: ClusterLink, agents: ConnectedAgents | None, node: str, ids: Sequence[str], refused_for_s: float
) -> Collection[str]:
    """Ask agents of any node to leave; return those that were connected. `agents` is this node's own server."""
    if node == link.node_name:
        return await move_local_agents(agents, ids, refused_for_s)
    answer = await call_node(link, node, MoveOwnAgents(ids, round(refused_for_s)))
    return [identity for identity in answer.moved if identity in ids]
