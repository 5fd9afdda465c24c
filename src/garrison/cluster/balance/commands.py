"""Commands that balance agents between nodes. The master plans, and each node moves its own agents."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from garrison.cluster.balance.serve import Balancer
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.control.agents_serve import ConnectedAgents
from garrison.cluster.questions.agents import agent_id
from garrison.cluster.questions.failover import (
    MovedAgents,
    MoveOwnAgents,
    Rebalance,
    RebalancePreview,
    RebalanceProgress,
    ShowRebalance,
)
from garrison.fabric.dispatcher import ask_over, handler
from garrison.fabric.link import ClusterLink
from garrison.ground.errors import Refused


class BalanceCommands:
    """Starts balancing for tools, and moves agents for the master."""

    def __init__(self, deps: CommandDependencies, balancer: Balancer) -> None:
        self._deps = deps
        self._balancer = balancer

    @handler
    async def _rebalance(self, asked: Rebalance) -> RebalancePreview:
        self._deps.dispatcher.require_master()
        settings = self._balancer.configured(asked.tolerance)
        found = self._balancer.preview(settings)
        if asked.dry_run or found.balanced:
            return found
        if found.why_not is not None:
            raise Refused(f"No agent is moved: {found.why_not}", 1000)
        self._balancer.start(settings)
        return replace(found, running=True)

    @handler
    async def _progress(self, asked: ShowRebalance) -> RebalanceProgress:
        self._deps.dispatcher.require_master()
        return replace(self._balancer.progress(), master=self._deps.link.node_name)

    @handler
    async def _move(self, asked: MoveOwnAgents) -> MovedAgents:
        ids = [agent_id(each) for each in asked.ids]
        return MovedAgents(move(self._deps.agents, ids, asked.refused_for_s))


def move(agents: ConnectedAgents | None, ids: Sequence[str], refused_for_s: float) -> list[str]:
    """Ask the connected ones of these agents to leave; return their ids."""
    return [each for each in ids if agents is not None and agents.move(each, refused_for_s)]


async def order_move(
    link: ClusterLink, agents: ConnectedAgents | None, node: str, ids: Sequence[str], refused_for_s: float
) -> Collection[str]:
    """Ask agents of any node to leave; return those that were connected. `agents` is this node's own server."""
    if node == link.node_name:
        return move(agents, ids, refused_for_s)
    answer = await ask_over(link, node, MoveOwnAgents(ids, round(refused_for_s)))
    return [each for each in answer.moved if each in ids]
