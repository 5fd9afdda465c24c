"""Corrections of statuses by a node that does not serve the agent: silent agents, forgotten times, revoked nodes.

Each correction replaces exactly the record that it was made for. A newer report of the agent's node therefore stays.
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

MAX_MARKED_AT_ONCE = 32
"""Concurrent writes."""


class StatusMarks:
    """The corrections of one node."""

    def __init__(self, table: StatusTable, link: ClusterLink, clock: Clock) -> None:
        self._table = table
        self._link = link
        self._clock = clock

    async def correct(self, still: Callable[[], bool]) -> None:
        """Writes the last keepalive of lost agents whose node forgot it in a restart.

        `still` is called before each write and says if this node is still the master.
        """
        table = self._table
        outdated, table.outdated = table.outdated, set()
        try:
            bucket = await self._link.bucket("status")
            for identity in outdated:
                status, revision = table.get(identity), table.revisions.get(identity, 0)
                if status is None or not (status.is_live and status.lost_at and revision and still()):
                    continue
                text = statuses.encode_status(status, table.silence_of(identity))
                with suppress(WrongRevision):
                    table.revisions[identity] = await bucket.update(identity, text, revision)
        except CoordinationError as error:
            log.debug("last keepalives of lost agents are corrected later: %s", error)
            table.outdated |= outdated

    async def mark_disconnected(
        self, overdue: Sequence[AgentStatus], still: Callable[[], bool], code: int = statuses.NO_KEEPALIVE
    ) -> list[AgentStatus]:
        """The agents of `overdue` that are marked as disconnected now. `still` as in `correct`.

        An agent with a newer report stays as it is.
        """
        marked: list[AgentStatus] = []
        try:
            bucket = await self._link.bucket("status")
            for first in range(0, len(overdue), MAX_MARKED_AT_ONCE):
                some = overdue[first : first + MAX_MARKED_AT_ONCE]
                marking = (self._mark_one_disconnected(bucket, one, still, code) for one in some)
                done = await asyncio.gather(*marking, return_exceptions=True)
                marked += [status for status, is_done in zip(some, done, strict=True) if is_done is True]
                for failure in done:
                    if isinstance(failure, BaseException):
                        raise failure
        except CoordinationError as error:
            log.debug("overdue agents are marked later: %s", error)
        return marked

    async def _mark_one_disconnected(
        self, bucket: Bucket, silent: AgentStatus, still: Callable[[], bool], code: int
    ) -> bool:
        table, identity = self._table, silent.id
        before, revision = table.get(identity), table.revisions.get(identity, 0)
        if before is None or not statuses.is_same_session(before, silent):
            return False
        if not (before.is_live or before.is_sent_away):
            return False
        after = statuses.status_after_disconnect(before, code, self._clock.now().timestamp())
        if not revision or identity in table.unwritten or not still():
            return False
        try:
            written = await bucket.update(identity, statuses.encode_status(after), revision)
        except WrongRevision:
            return False
        now = table.by_id.get(identity)
        if now is not None and statuses.is_same_session(now, after) and identity not in table.unwritten:
            table.revisions[identity] = max(written, table.revisions.get(identity, 0))
            table.accept(after, 0.0)
        return True

    async def void(self, node: str) -> None:
        """Marks all agents of a revoked node as disconnected, until another node reports them."""
        reported = [
            status
            for status in self._table.all()
            if status.node == node and (status.is_live or status.epoch > MAX_HONEST_EPOCH)
        ]
        bucket = await self._link.bucket("status")
        for first in range(0, len(reported), MAX_MARKED_AT_ONCE):
            await asyncio.gather(
                *(
                    self._revoke_status(bucket, agent_status)
                    for agent_status in reported[first : first + MAX_MARKED_AT_ONCE]
                )
            )

    async def _revoke_status(self, bucket: Bucket, status: AgentStatus) -> None:
        """Reads the status again after a conflict, because the node's last reports may overtake its revocation."""
        node, revision = status.node, self._table.revisions.get(status.id, 0)
        for _ in range(MAX_TRIES):
            after = status_after_revocation(status, statuses.RESET_BY_MANAGER, self._clock.now().timestamp())
            with suppress(WrongRevision):
                await bucket.update(status.id, statuses.encode_status(after), revision)
                return
            entry = await bucket.get(status.id)
            if entry is None:
                return
            status, revision = statuses.decode_report(entry.value)[0], entry.revision
            if status.node != node:
                return
        log.warning("The status of agent '%s' keeps changing, and still names the revoked node.", status.id)
