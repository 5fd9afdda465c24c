"""Exchanges the statuses of agents between nodes.

    bucket `status`, key: the agent's id    a record for each agent, written after each change
    subject `status.seen`                   times of keepalives that changed nothing, in batches

A node replaces a record only when its own report counts more (see `status.outranks`). While the engine is away, the
newest report of each agent waits in memory.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from itertools import islice

from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, KeyTaken, PeerError, Refused, WrongRevision
from garrison.core.log import printable
from garrison.core.tasks import Stop, TaskSet, follow, keep_running, pause
from garrison.registry.statuses import model as statuses
from garrison.registry.statuses.last_heard import Moment
from garrison.registry.statuses.model import SEEN_EVERY_S, AgentStatus, HeardAgents
from garrison.registry.statuses.table import StatusTable

log = logging.getLogger(__name__)

SEEN_SUBJECT = "status.seen"

WRITE_EVERY_S = 0.05
"""Pause in which reports gather for one write."""

LOST_AFTER_S = 2.0
"""Time for an agent to come back before its connection counts as lost."""

MAX_SEEN_IN_BATCH = 5000
"""Agents in one batch."""

MAX_TRIES = 5
"""Tries to write a report that others write over."""

MAX_WRITTEN_AT_ONCE = 64
"""Concurrent writes: the engine takes them together for a tenth of what they cost one by one."""


class StatusSync:
    """Writes the reports of one node and follows those of the others."""

    def __init__(self, table: StatusTable, link: ClusterLink, clock: Clock) -> None:
        self._table = table
        self._link = link
        self._clock = clock
        self._has_swept = False

    async def run(self, stop: Stop) -> None:
        """Runs until `stop`, then writes the last reports."""
        has_unwritten = self._table.has_unwritten
        task_set = TaskSet("status")
        task_set.start(keep_running(self._clock, self._follow_table, stop, name="status"), name="follow")
        task_set.start(
            keep_running(self._clock, self._follow_keepalives, stop, name="keepalives"), name="seen"
        )
        task_set.start(
            keep_running(self._clock, self._publish_keepalives, stop, name="own keepalives"), name="publish"
        )
        try:
            while await has_unwritten.wait(stop):
                await pause(self._clock, WRITE_EVERY_S, stop)
                await self._write_pending()
                if self._table.unwritten:
                    has_unwritten.set()
        finally:
            await self._write_pending()
            await task_set.end()

    # -- writing ------------------------------------------------------------------------------------------------

    async def _write_pending(self) -> None:
        unwritten = self._table.unwritten
        if not unwritten or not self._link.is_connected():
            return
        try:
            bucket = await self._link.bucket("status")
            waiting = list(unwritten)
            for first in range(0, len(waiting), MAX_WRITTEN_AT_ONCE):
                some = waiting[first : first + MAX_WRITTEN_AT_ONCE]
                writing = (self._write_newest(bucket, identity) for identity in some)
                for failure in await asyncio.gather(*writing, return_exceptions=True):
                    if failure is not None:
                        raise failure
        except CoordinationError as error:
            log.debug("%d statuses wait for the engine: %s", len(unwritten), error)

    async def _write_newest(self, bucket: Bucket, identity: str) -> None:
        status = self._table.unwritten.get(identity)
        if status is not None and await self._write(bucket, status):
            if self._table.unwritten.get(identity) is status:
                del self._table.unwritten[identity]

    async def _write(self, bucket: Bucket, status: AgentStatus) -> bool:
        """True when the status is written, or when the engine has one that counts more."""
        table, identity = self._table, status.id
        for _ in range(MAX_TRIES):
            revision = table.revisions.get(identity, 0)
            text = statuses.encode_status(table.with_last_keepalive(status), table.silence_of(identity))
            try:
                if revision:
                    table.revisions[identity] = await bucket.update(identity, text, revision)
                else:
                    table.revisions[identity] = await bucket.create(identity, text)
                return True
            except (KeyTaken, WrongRevision):
                entry = await bucket.get(identity)
            except Refused as refusal:
                await self._revert_refused_status(bucket, status, refusal)
                return False
            if table.unwritten.get(identity) is not status:
                return False  # there is a newer report: it is written next
            table.revisions[identity] = entry.revision if entry is not None else 0
            if entry is not None and self._adopt_if_superseded(status, entry):
                return True
        return False

    async def _revert_refused_status(self, bucket: Bucket, status: AgentStatus, refusal: Refused) -> None:
        """Returns to the engine's status after the cluster refused this node's report."""
        log.warning("The status of agent '%s' was refused: %s", status.id, printable(refusal.message))
        entry = await bucket.get(status.id)
        if self._table.unwritten.get(status.id) is not status:
            return
        del self._table.unwritten[status.id]
        try:
            there = None if entry is None else statuses.decode_report(entry.value)
        except PeerError:
            there = None
        if entry is None or there is None:
            self._table.forget(status.id)
        else:
            self._table.revisions[status.id] = entry.revision
            self._table.accept(*there)

    def _adopt_if_superseded(self, status: AgentStatus, entry: BucketEntry) -> bool:
        """True when the engine's status counts more than `status`. The table has it then."""
        try:
            there, silent_s = statuses.decode_report(entry.value)
        except PeerError:
            return False
        is_reported_here = status.node == self._table.node_name
        if is_reported_here and (statuses.is_same_session(status, there) or statuses.outranks(status, there)):
            return False
        del self._table.unwritten[status.id]
        self._table.accept(there, silent_s)
        return True

    # -- following the other nodes ------------------------------------------------------------------------------

    async def _follow_table(self, stop: Stop) -> None:
        await follow(self._clock, self._watch_table, stop, name="statuses")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._link.bucket("status")
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self._sweep_former_process()
            elif isinstance(change, BucketEntry):
                self._apply_entry(change)
            elif change.key not in self._table.unwritten:
                self._table.forget(change.key)
            else:
                self._table.revisions.pop(change.key, None)

    def _apply_entry(self, entry: BucketEntry) -> None:
        table = self._table
        try:
            status, silent_s = statuses.decode_report(entry.value)
        except PeerError as error:
            log.warning("Status of %s ignored: %s", printable(entry.key), error.reason)
            return
        if status.id != entry.key:
            log.warning("Status of %s ignored: it belongs to another agent", printable(entry.key))
            return
        table.revisions[status.id] = max(entry.revision, table.revisions.get(status.id, 0))
        before = table.by_id.get(status.id)
        if before is not None and statuses.outranks(before, status):
            return
        waiting = table.unwritten.get(status.id)
        if waiting is not None:
            if waiting.node == table.node_name and statuses.is_same_session(waiting, status):
                return  # this node's report is written next
            del table.unwritten[status.id]
        table.accept(status, silent_s)

    def _sweep_former_process(self) -> None:
        """Marks the connections from before this node's restart as lost.

        Their silence is counted further, so that the master reports an agent that ended before the restart.
        """
        if not self._has_swept:
            self._has_swept = True
            for status in self._table.all():
                if self._table.is_of_former_process(status):
                    self._table.record_lost(status.id, status.session)

    # -- times of keepalives ------------------------------------------------------------------------------------

    async def _publish_keepalives(self, stop: Stop) -> None:
        table = self._table
        while await pause(self._clock, SEEN_EVERY_S, stop):
            self._report_lost()
            unpublished, table.unpublished = table.unpublished, set()
            try:
                while unpublished:
                    some = list(islice(unpublished, MAX_SEEN_IN_BATCH))
                    await self._link.publish(
                        SEEN_SUBJECT, statuses.encode_heard(self._collect_keepalive_times(some))
                    )
                    unpublished.difference_update(some)
            except CoordinationError as error:
                log.debug("keepalive times not published: %s", error)
                table.unpublished |= unpublished

    def _report_lost(self) -> None:
        """Reports agents that did not come back within LOST_AFTER_S."""
        table, until = self._table, self._clock.monotonic() - LOST_AFTER_S
        for identity, (session, moment) in list(table.lost.items()):
            if moment.heard > until:
                continue
            del table.lost[identity]
            before = table.get(identity)
            if before is None or not before.is_live or before.lost_at:
                continue
            if (before.node, before.session) == (table.node_name, session):
                table.change(before, statuses.status_after_connection_loss(before, moment.at))

    def _collect_keepalive_times(self, ids: Iterable[str]) -> HeardAgents:
        """The times of the last keepalives, without agents that are not live any more."""
        now, by_moment = self._clock.monotonic(), dict[Moment, list[str]]()
        for identity in ids:
            if (last := self._table.silence.last(identity)) is not None:
                by_moment.setdefault(last, []).append(identity)
        groups = [
            (last.at, round(max(0.0, now - last.heard), 3), " ".join(agents))
            for last, agents in by_moment.items()
        ]
        return HeardAgents(node=self._table.node_name, groups=groups)

    async def _follow_keepalives(self, stop: Stop) -> None:
        while not stop.is_set():
            try:
                async for _, data in self._link.subscribe(SEEN_SUBJECT, stop):
                    self._apply_keepalives(data)
            except CoordinationError:
                await pause(self._clock, 1.0, stop)

    def _apply_keepalives(self, data: bytes) -> None:
        try:
            heard = statuses.decode_heard(data)
        except PeerError as error:
            log.warning("Batch of keepalives ignored: %s", error.reason)
            return
        if heard.node == self._table.node_name:
            return  # published by this node
        now, known = self._clock.monotonic(), self._table.by_id
        for at, silent_s, ids in heard.groups:
            moment = Moment(now - silent_s, at)
            for identity in ids.split(" "):
                status = known.get(identity)
                if status is not None and status.node == heard.node and status.is_live:
                    self._table.silence.heard(identity, moment)
