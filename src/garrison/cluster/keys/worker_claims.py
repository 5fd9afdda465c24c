"""Checks with the other nodes before a status from a node with an issued identity is stored.

See `garrison.registry.statuses.claims`. A trusted node keeps an agent that is connected to it.
Another restricted node is not asked, because a stolen one could claim every agent.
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
from garrison.registry.statuses.model import decode_report, encode_status
from garrison.registry.statuses.store import AgentStatusTable

CLAIM_WITHIN_S = 1.0
"""Time for the other node's answer while an agent waits."""

RELEASED_WITHIN_S = 3.0
"""Time for the other node's answer."""


async def may_claim_agent(
    identity: str,
    status_table: AgentStatusTable,
    link: ClusterLink,
    restricted_nodes: RestrictedNodeStore,
    is_live: Callable[[str], bool],
) -> bool:
    """Return False while another live node has a fresh connection of the agent.

    A node with an issued identity is not asked, because a stolen one could keep out every agent.
    """
    status = status_table.get(identity)
    if status is None or not status.is_live or status.node in ("", link.node_name):
        return True
    if not is_live(status.node) or restricted_nodes.is_restricted(status.node):
        return True
    return await _request_agent_release(link, status.node, identity, CLAIM_WITHIN_S)


class WorkerClaims:
    """Checks statuses for the gateway. `release` asks this node's own connections; `is_live` is True for live nodes."""

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        restricted_nodes: RestrictedNodeStore,
        *,
        is_live: Callable[[str], bool],
        release: Callable[[str], Awaitable[bool]],
    ) -> None:
        self._link = link
        self._clock = clock
        self._restricted_nodes = restricted_nodes
        self._is_live = is_live
        self._release = release

    async def checked(self, node: str, before: BucketEntry | None, value: bytes) -> bytes:
        """Return the text to store in place of `value` from the restricted `node`; `Refused` when it cannot be true."""
        if not self._restricted_nodes.is_caught_up:
            raise ClusterUnavailable("the identities are not known here yet")
        if not self._restricted_nodes.is_restricted(node):
            raise Refused(f"{node} has no identity any more", 4000)
        claim, silent_s = decode_report(value)
        known = None
        if before is not None:
            try:
                known = decode_report(before.value)[0]
            except PeerError:  # the stored status is damaged, so any other one is better
                known = None
        checked = claims.validate_claim(known, claim, self._clock.now().timestamp())
        holder = claims.former_holder(known, claim)
        if holder and not await self._try_release_agent(holder, claim.id):
            raise Refused(f"agent {claim.id} is connected to {holder}", 4000)
        return encode_status(checked, silent_s)

    async def _try_release_agent(self, holder: str, identity: str) -> bool:
        if self._restricted_nodes.is_restricted(holder) or not self._is_live(holder):
            return True
        if holder == self._link.node_name:
            return await self._release(identity)
        return await _request_agent_release(self._link, holder, identity, RELEASED_WITHIN_S)


async def _request_agent_release(link: ClusterLink, holder: str, identity: str, within_s: float) -> bool:
    try:
        return (await call_node(link, holder, ReleaseAgent(identity), within_s)).free
    except (CoordinationError, Refused):
        return True  # a node without a valid answer cannot serve the agent well
