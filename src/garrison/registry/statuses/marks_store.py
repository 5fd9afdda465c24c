"""Corrects the statuses of agents that this node does not serve: silent agents, lost keepalive times, and agents of
revoked nodes.

Each correction is written with compare-and-swap, so it never overwrites a newer report from the agent's node.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress

from garrison.coordination.link import Bucket, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, WrongRevision
from garrison.registry.statuses import model as statuses
from garrison.registry.statuses.claims import MAX_HONEST_EPOCH, status_after_revocation
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.sync import MAX_TRIES
from garrison.registry.statuses.table import StatusTable

log = logging.getLogger(__name__)

MAX_CONCURRENT_WRITES = 32
"""Maximum number of status corrections that are written concurrently."""


class StatusCorrector:
    """Writes corrections of agent statuses to the cluster engine, such as marking a silent agent as disconnected."""

    def __init__(self, table: StatusTable, link: ClusterLink, clock: Clock) -> None:
        self._table = table
        self._link = link
        self._clock = clock

    async def repair_keepalive_times(self, is_master: Callable[[], bool]) -> None:
        """Correct outdated last-keepalive times of agents in the cluster engine, using the newer times that this node
        knows.

        The times become outdated when a node restarts: its agents lose their connections, and the node no longer knows
        their last keepalives.

        `is_master` is called before each write and says if this node is still the master.
        """
        table = self._table
        outdated, table.outdated = table.outdated, set()
        try:
            bucket = await self._link.open_bucket("status")
            for identity in outdated:
                status, revision = table.get(identity), table.revisions.get(identity, 0)
                if status is None or not (status.is_live and status.lost_at and revision and is_master()):
                    continue
                text = statuses.encode_status(status, table.seconds_since_last_message(identity))
                with suppress(WrongRevision):
                    table.revisions[identity] = await bucket.update(identity, text, revision)
        except CoordinationError as error:
            log.debug("last keepalives of lost agents are corrected later: %s", error)
            table.outdated |= outdated

    async def mark_overdue_agents_disconnected(
        self,
        overdue: Sequence[AgentStatus],
        is_master: Callable[[], bool],
        status_code: int = statuses.NO_KEEPALIVE,
    ) -> list[AgentStatus]:
        """Mark the `overdue` agents, which have been silent for too long, as disconnected in the cluster engine.

        Return those that were marked.

        `is_master` is checked before each write.

        An agent with a newer report stays as it is.
        """
        marked: list[AgentStatus] = []
        try:
            bucket = await self._link.open_bucket("status")
            for first in range(0, len(overdue), MAX_CONCURRENT_WRITES):
                batch = overdue[first : first + MAX_CONCURRENT_WRITES]
                marking = (
                    self._mark_silent_agent_disconnected(bucket, candidate, is_master, status_code)
                    for candidate in batch
                )
                done = await asyncio.gather(*marking, return_exceptions=True)
                marked += [status for status, is_done in zip(batch, done, strict=True) if is_done is True]
                for failure in done:
                    if isinstance(failure, BaseException):
                        raise failure
        except CoordinationError as error:
            log.debug("overdue agents are marked later: %s", error)
        return marked

    async def _mark_silent_agent_disconnected(
        self, bucket: Bucket, silent_status: AgentStatus, is_master: Callable[[], bool], status_code: int
    ) -> bool:
        table, identity = self._table, silent_status.id
        before, revision = table.get(identity), table.revisions.get(identity, 0)
        if before is None or not statuses.is_same_session(before, silent_status):
            return False
        if not (before.is_live or before.is_sent_away):
            return False
        after = statuses.status_after_disconnect(before, status_code, self._clock.now().timestamp())
        if not revision or identity in table.unwritten or not is_master():
            return False
        try:
            written = await bucket.update(identity, statuses.encode_status(after), revision)
        except WrongRevision:
            return False
        current = table.by_id.get(identity)
        if (
            current is not None
            and statuses.is_same_session(current, after)
            and identity not in table.unwritten
        ):
            table.revisions[identity] = max(written, table.revisions.get(identity, 0))
            table.apply_cluster_status(after, 0.0)
        return True

    async def disconnect_agents_of_node(self, node: str) -> None:
        """Marks all agents of a revoked node as disconnected, until another node reports them."""
        reported = [
            status
            for status in self._table.list_statuses()
            if status.node == node and (status.is_live or status.epoch > MAX_HONEST_EPOCH)
        ]
        bucket = await self._link.open_bucket("status")
        for first in range(0, len(reported), MAX_CONCURRENT_WRITES):
            await asyncio.gather(
                *(
                    self._disconnect_agent_of_revoked_node(bucket, agent_status)
                    for agent_status in reported[first : first + MAX_CONCURRENT_WRITES]
                )
            )

    async def _disconnect_agent_of_revoked_node(self, bucket: Bucket, status: AgentStatus) -> None:
        """Mark one agent of a revoked node as disconnected.

        Retry after a conflict, because the node's last reports may arrive after its revocation.
        """
        node, revision = status.node, self._table.revisions.get(status.id, 0)
        for _ in range(MAX_TRIES):
            after = status_after_revocation(status, statuses.RESET_BY_MANAGER, self._clock.now().timestamp())
            with suppress(WrongRevision):
                await bucket.update(status.id, statuses.encode_status(after), revision)
                return
            entry = await bucket.get(status.id)
            if entry is None:
                return
            status, revision = statuses.decode_status_and_silence_duration(entry.value)[0], entry.revision
            if status.node != node:
                return
        log.warning("The status of agent '%s' keeps changing, and still names the revoked node.", status.id)
