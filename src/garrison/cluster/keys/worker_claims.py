"""Verifies a restricted node's report that an agent is connected to it, before that agent status is stored.

A restricted node has an issued identity instead of the cluster key.

See `garrison.registry.statuses.claims`. The report is rejected while the agent is still connected to a trusted node.
Other restricted nodes are not consulted, because a compromised node could claim every agent.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from garrison.cluster.rpc.agents import ReleaseAgent
from garrison.coordination.dispatcher import call_node
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.link import BucketEntry, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError, Refused
from garrison.registry.statuses import claims
from garrison.registry.statuses.model import decode_status_and_silence_duration, encode_status
from garrison.registry.statuses.store import AgentStatusTable

CLAIM_TIMEOUT_S = 1.0
"""Timeout for another node to release an agent while that agent waits to connect here."""

RELEASE_TIMEOUT_S = 3.0
"""Timeout for another node to release an agent that a restricted node claims to serve."""


async def may_claim_agent(
    agent_id: str,
    status_table: AgentStatusTable,
    link: ClusterLink,
    restricted_nodes: RestrictedNodeStore,
    is_live: Callable[[str], bool],
) -> bool:
    """Return True if this node may accept the agent's connection.

    Return False while the agent is still actively connected to another live node.

    A connection to a restricted node (one without the cluster key) is ignored, because a compromised node could
    otherwise lock out every agent.
    """
    status = status_table.get(agent_id)
    if status is None or not status.is_live or status.node in ("", link.node_name):
        return True
    if not is_live(status.node) or restricted_nodes.is_restricted(status.node):
        return True
    return await _ask_node_to_release_agent(link, status.node, agent_id, CLAIM_TIMEOUT_S)


class WorkerClaimValidator:
    """Validates the agent statuses that restricted nodes write through the gateway.

    `release_local_agent` asks the local agent server to let another node take over an agent. `is_node_live` reports
    whether a node is up.
    """

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        restricted_nodes: RestrictedNodeStore,
        *,
        is_node_live: Callable[[str], bool],
        release_local_agent: Callable[[str], Awaitable[bool]],
    ) -> None:
        self._link = link
        self._clock = clock
        self._restricted_nodes = restricted_nodes
        self._is_live = is_node_live
        self._release = release_local_agent

    async def validate_status(
        self, node: str, stored_entry: BucketEntry | None, encoded_status: bytes
    ) -> bytes:
        """Validate an agent status that `node`, a node without the cluster key, wants to write.

        Return the encoded status to store.

        Raises `Refused` if the status is implausible, for example because the agent is still connected to another node.
        """
        if not self._restricted_nodes.is_caught_up:
            raise ClusterUnavailable("the identities are not known here yet")
        if not self._restricted_nodes.is_restricted(node):
            raise Refused(f"{node} has no identity any more", 4000)
        claim, silent_s = decode_status_and_silence_duration(encoded_status)
        stored_status = None
        if stored_entry is not None:
            try:
                stored_status = decode_status_and_silence_duration(stored_entry.value)[0]
            except PeerError:  # the stored status is damaged, so any other one is better
                stored_status = None
        validated = claims.validate_reported_status(stored_status, claim, self._clock.now().timestamp())
        holder = claims.find_previous_node(stored_status, claim)
        if holder and not await self._try_release_agent(holder, claim.id):
            raise Refused(f"agent {claim.id} is connected to {holder}", 4000)
        return encode_status(validated, silent_s)

    async def _try_release_agent(self, serving_node: str, agent_id: str) -> bool:
        if self._restricted_nodes.is_restricted(serving_node) or not self._is_live(serving_node):
            return True
        if serving_node == self._link.node_name:
            return await self._release(agent_id)
        return await _ask_node_to_release_agent(self._link, serving_node, agent_id, RELEASE_TIMEOUT_S)


async def _ask_node_to_release_agent(
    link: ClusterLink, serving_node: str, agent_id: str, timeout_s: float
) -> bool:
    try:
        return (await call_node(link, serving_node, ReleaseAgent(agent_id), timeout_s)).free
    except (CoordinationError, Refused):
        return True  # a node that gives no valid response cannot serve the agent well
