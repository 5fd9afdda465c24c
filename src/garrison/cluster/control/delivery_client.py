"""Delivers control messages to agents on any node of the cluster.

One call to a node names up to MAX_IN_A_CALL agents, because a node refuses more than a few dozen calls at a time.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Iterable, Sequence

import msgspec
from msgspec import Struct

from garrison.cluster.control import arguments
from garrison.cluster.control.agents_serve import ConnectedAgents
from garrison.cluster.control.arguments import Arguments
from garrison.fabric.client import EngineLink
from garrison.ground.batches import batched
from garrison.ground.errors import FabricError, PeerError, Refused
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire import control

log = logging.getLogger(__name__)

MAX_IN_A_CALL = 500
"""Halved, an order to many agents needs more calls; doubled, the answer may come too late."""

MAX_AT_ONCE = 200
"""Orders that an acceptor process gets before it answers the first one. Halved, an order to many agents takes longer;
doubled, more orders wait in memory."""
CALL_WITHIN_S = 5.0
"""Time for a node's answer. Halved, agents of a busy node count as missed; doubled, a node that is down delays the
order for longer."""


class _Sent(Struct):
    """A node's answer: the agents that the message was sent to."""

    sent: list[str]


def _sent(answer: bytes) -> set[str]:
    try:
        return set(msgspec.json.decode(answer, type=_Sent).sent)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise PeerError("its answer has no list of reached agents") from error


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
        sent = await asyncio.gather(*(self._send_at(node, ids, message) for node, ids in by_node.items()))
        return set().union(*sent)

    async def _send_at(self, node: str, identities: Sequence[str], message: bytes) -> set[str]:
        if node == self._link.node_name:
            return await self._send_here(identities, message)
        reached: set[str] = set()
        for at in range(0, len(identities), MAX_IN_A_CALL):
            some = list(identities[at : at + MAX_IN_A_CALL])
            question = json.dumps({"ids": some, "message": message.decode("latin-1")}).encode()
            try:
                answer = await self._link.call(node, "send_controls", question, CALL_WITHIN_S)
                reached |= _sent(answer).intersection(some)
            except (FabricError, Refused, PeerError) as error:
                log.debug("node %s did not pass a message on: %s", node, error)
                return reached
        return reached

    async def _send_here(self, identities: Iterable[str], message: bytes) -> set[str]:
        if self._agents is None:
            return set()
        agents, sent = self._agents, set[str]()
        for some in batched(identities, MAX_AT_ONCE):
            answers = await asyncio.gather(*(agents.order(identity, message) for identity in some))
            sent.update(identity for identity, is_sent in zip(some, answers, strict=True) if is_sent)
        return sent

    async def send_controls(self, given: Arguments) -> dict[str, list[str]]:
        """Send another node's control message to agents that are connected here."""
        message = arguments.text(given, "message", most=60_000).encode("latin-1", "replace")
        if not control.is_control(message):
            raise Refused("not a control message", 1000)
        identities = arguments.agent_ids(given, "ids", most=MAX_IN_A_CALL)
        return {"sent": sorted(await self._send_here(identities, message))}
