"""Delivers control messages to agents on any node of the cluster.

One call to a node names up to MAX_AGENTS_PER_CALL agents, because a node refuses more than a few dozen calls at a time.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence

from garrison.cluster.answers import MANAGER_ID
from garrison.cluster.control.connected_agents import ConnectedAgents
from garrison.cluster.rpc.agents import MAX_AGENTS_PER_CALL, SendToOwnAgents, SentToAgents, normalize_agent_id
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import call_node
from garrison.core.batches import batched
from garrison.core.errors import CoordinationError, Refused
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire import control

log = logging.getLogger(__name__)


MAX_CONCURRENT_SENDS = 200
"""Maximum number of messages that are passed to the agent server at once."""


class AgentMessageSender:
    """Sends control messages to agents: directly if they are connected to this node, otherwise through their node.

    `order_own_host` passes a message to the scan modules of this node, which is agent 000.
    """

    def __init__(
        self,
        link: EngineLink,
        status_table: AgentStatusTable,
        agents: ConnectedAgents | None,
        order_own_host: Callable[[bytes], bool] = lambda message: False,
    ) -> None:
        self._order_own_host = order_own_host
        self._link = link
        self._status_table = status_table
        self._agents = agents

    async def send(self, agent_ids: Iterable[str], message: bytes) -> set[str]:
        """Send a control message to the given agents on any node, and return the ids of those that it was sent to."""
        by_node: dict[str, list[str]] = {}
        for agent_id in agent_ids:
            status = self._status_table.get(agent_id)
            if agent_id == MANAGER_ID:
                by_node.setdefault(self._link.node_name, []).append(agent_id)
            elif status is not None and status.is_live and status.node:
                by_node.setdefault(status.node, []).append(agent_id)
        sent = await asyncio.gather(
            *(self._send_through_node(node, ids, message) for node, ids in by_node.items())
        )
        return set().union(*sent)

    async def send_to_node_host(self, node: str, message: bytes) -> None:
        """Send a control message to the scan modules of a node's own host."""
        await self._send_through_node(node, [MANAGER_ID], message)

    async def _send_through_node(self, node: str, agent_ids: Sequence[str], message: bytes) -> set[str]:
        if node == self._link.node_name:
            return await self._send_locally(agent_ids, message)
        reached: set[str] = set()
        for batch in batched(agent_ids, MAX_AGENTS_PER_CALL):
            try:
                response = await call_node(
                    self._link, node, SendToOwnAgents(batch, message.decode("latin-1"))
                )
                reached |= set(response.sent).intersection(batch)
            except (CoordinationError, Refused) as error:
                log.debug("node %s did not pass a message on: %s", node, error)
                return reached
        return reached

    async def _send_locally(self, agent_ids: Sequence[str], message: bytes) -> set[str]:
        sent = {MANAGER_ID} if MANAGER_ID in agent_ids and self._order_own_host(message) else set[str]()
        if (agents := self._agents) is None:
            return sent
        for batch in batched(agent_ids, MAX_CONCURRENT_SENDS):
            results = await asyncio.gather(*(agents.send_to_agent(agent_id, message) for agent_id in batch))
            sent.update(agent_id for agent_id, is_sent in zip(batch, results, strict=True) if is_sent)
        return sent

    async def relay_to_local_agents(self, request: SendToOwnAgents) -> SentToAgents:
        """Deliver a control message that another node forwarded to agents connected to this node.

        Return the ids of the agents that it was sent to.
        """
        message = request.message.encode("latin-1", "replace")
        if not control.is_control_message(message):
            raise Refused("not a control message", 1000)
        return SentToAgents(
            sorted(
                await self._send_locally([normalize_agent_id(agent_id) for agent_id in request.ids], message)
            )
        )
