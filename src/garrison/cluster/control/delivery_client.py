"""Delivers control messages to agents on any node of the cluster.

One call to a node names up to MAX_IN_A_CALL agents, because a node refuses more than a few dozen calls at a time.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable, Sequence

from garrison.cluster.control.connected_agents import ConnectedAgents
from garrison.cluster.rpc.agents import MAX_IN_A_CALL, SendToOwnAgents, SentToAgents, normalize_agent_id
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import call_node
from garrison.core.batches import batched
from garrison.core.errors import CoordinationError, Refused
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire import control

log = logging.getLogger(__name__)


MAX_AT_ONCE = 200
"""Orders that an acceptor process gets before it answers the first one."""


class Delivery:
    """Sends to the agents of this node directly, and to other agents through their nodes."""

    def __init__(
        self, link: EngineLink, status_table: AgentStatusTable, agents: ConnectedAgents | None
    ) -> None:
        self._link = link
        self._status_table = status_table
        self._agents = agents

    async def send(self, identities: Iterable[str], message: bytes) -> set[str]:
        """Send the message; return the agents that it was sent to."""
        by_node: dict[str, list[str]] = {}
        for identity in identities:
            status = self._status_table.get(identity)
            if status is not None and status.is_live and status.node:
                by_node.setdefault(status.node, []).append(identity)
        sent = await asyncio.gather(
            *(self._send_through_node(node, ids, message) for node, ids in by_node.items())
        )
        return set().union(*sent)

    async def _send_through_node(self, node: str, identities: Sequence[str], message: bytes) -> set[str]:
        if node == self._link.node_name:
            return await self._send_locally(identities, message)
        reached: set[str] = set()
        for some in batched(identities, MAX_IN_A_CALL):
            try:
                answer = await call_node(self._link, node, SendToOwnAgents(some, message.decode("latin-1")))
                reached |= set(answer.sent).intersection(some)
            except (CoordinationError, Refused) as error:
                log.debug("node %s did not pass a message on: %s", node, error)
                return reached
        return reached

    async def _send_locally(self, identities: Iterable[str], message: bytes) -> set[str]:
        if self._agents is None:
            return set()
        agents, sent = self._agents, set[str]()
        for some in batched(identities, MAX_AT_ONCE):
            answers = await asyncio.gather(*(agents.order(identity, message) for identity in some))
            sent.update(identity for identity, is_sent in zip(some, answers, strict=True) if is_sent)
        return sent

    async def send_controls(self, request: SendToOwnAgents) -> SentToAgents:
        """Send another node's control message to agents that are connected here."""
        message = request.message.encode("latin-1", "replace")
        if not control.is_control(message):
            raise Refused("not a control message", 1000)
        return SentToAgents(
            sorted(
                await self._send_locally([normalize_agent_id(identity) for identity in request.ids], message)
            )
        )
