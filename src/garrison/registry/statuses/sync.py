"""Exchanges the statuses of agents between nodes.

    bucket `status`, key: the agent's id    a record for each agent, written after each change
    subject `status.seen`                   times of keepalives that changed nothing, in batches

A node replaces a record only when its own report is of a later session (see `model.is_newer_session`). While the
cluster engine is unavailable, the newest report of each agent waits in memory.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from contextlib import suppress
from itertools import islice

from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, KeyTaken, PeerError, Refused, WrongRevision
from garrison.core.log import printable
from garrison.core.tasks import (
    Retry,
    Stop,
    TaskSet,
    keep_bucket_watch_running,
    run_with_restart_on_error,
    sleep_or_stop,
)
from garrison.registry.statuses import model as statuses
from garrison.registry.statuses.last_heard import Moment
from garrison.registry.statuses.model import KEEPALIVE_PUBLISH_INTERVAL_S, AgentStatus, HeardAgents
from garrison.registry.statuses.table import StatusTable

log = logging.getLogger(__name__)

SEEN_SUBJECT = "status.seen"

WRITE_INTERVAL_S = 0.05
"""Seconds for which status changes are collected before they are written."""

RECONNECT_GRACE_S = 2.0
"""Seconds that an agent has to reconnect before its connection is reported as lost."""

MAX_SEEN_IN_BATCH = 5000
"""Maximum number of agents in one published batch of keepalive times."""

MAX_TRIES = 5
"""Maximum number of attempts to write a status that other nodes overwrite concurrently."""

MAX_CONCURRENT_WRITES = 64
"""Maximum number of concurrent status writes.

Concurrent writes put a tenth of the load of sequential writes on the cluster engine.
"""


class StatusSync:
    """Writes this node's agent statuses to the cluster engine, and applies those of the other nodes."""

    def __init__(self, table: StatusTable, link: ClusterLink, clock: Clock) -> None:
        self._table = table
        self._link = link
        self._clock = clock
        self._has_swept = False

    async def run(self, stop: Stop) -> None:
        """Write and receive agent statuses until `stop`, then write the last pending ones."""
        has_unwritten = self._table.has_unwritten
        task_set = TaskSet("status")
        task_set.start(
            run_with_restart_on_error(self._clock, self._keep_watching_status_bucket, stop, name="status"),
            name="follow",
        )
        task_set.start(
            run_with_restart_on_error(
                self._clock, self._subscribe_to_keepalive_batches, stop, name="keepalives"
            ),
            name="seen",
        )
        task_set.start(
            run_with_restart_on_error(self._clock, self._publish_keepalives, stop, name="own keepalives"),
            name="publish",
        )
        try:
            while await has_unwritten.wait(stop):
                await sleep_or_stop(self._clock, WRITE_INTERVAL_S, stop)
                await self._write_all_pending_statuses()
                if self._table.unwritten:
                    has_unwritten.set()
        finally:
            await self._write_all_pending_statuses()
            await task_set.cancel_all()

    # -- writing ------------------------------------------------------------------------------------------------

    async def _write_all_pending_statuses(self) -> None:
        unwritten = self._table.unwritten
        if not unwritten or not self._link.is_connected():
            return
        try:
            bucket = await self._link.open_bucket("status")
            waiting = list(unwritten)
            for first in range(0, len(waiting), MAX_CONCURRENT_WRITES):
                batch = waiting[first : first + MAX_CONCURRENT_WRITES]
                writing = (self._write_pending_status(bucket, identity) for identity in batch)
                for failure in await asyncio.gather(*writing, return_exceptions=True):
                    if failure is not None:
                        raise failure
        except CoordinationError as error:
            log.debug("%d statuses wait for the engine: %s", len(unwritten), error)

    async def _write_pending_status(self, bucket: Bucket, agent_id: str) -> None:
        status = self._table.unwritten.get(agent_id)
        if status is not None and await self._write_status(bucket, status):
            if self._table.unwritten.get(agent_id) is status:
                del self._table.unwritten[agent_id]

    async def _write_status(self, bucket: Bucket, status: AgentStatus) -> bool:
        """Write an agent's status with compare-and-swap.

        Return True if it was written, or if the cluster engine has a status that supersedes it.
        """
        table, identity = self._table, status.id
        for _ in range(MAX_TRIES):
            revision = table.revisions.get(identity, 0)
            text = statuses.encode_status(
                table.with_last_keepalive(status), table.seconds_since_last_message(identity)
            )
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
        """Replace the local status of an agent with the one in the cluster engine, after the cluster refused this
        node's report.
        """
        log.warning("The status of agent '%s' was refused: %s", status.id, printable(refusal.message))
        entry = await bucket.get(status.id)
        if self._table.unwritten.get(status.id) is not status:
            return
        del self._table.unwritten[status.id]
        try:
            stored = None if entry is None else statuses.decode_status_and_silence_duration(entry.value)
        except PeerError:
            stored = None
        if entry is None or stored is None:
            self._table.delete_agent_status(status.id)
        else:
            self._table.revisions[status.id] = entry.revision
            self._table.apply_cluster_status(*stored)

    def _adopt_if_superseded(self, status: AgentStatus, entry: BucketEntry) -> bool:
        """If the bucket entry supersedes this node's unwritten `status`, store the entry's status in the table and
        return True.
        """
        try:
            stored, silent_s = statuses.decode_status_and_silence_duration(entry.value)
        except PeerError:
            return False
        is_reported_here = status.node == self._table.node_name
        if is_reported_here and (
            statuses.is_same_session(status, stored) or statuses.is_newer_session(status, stored)
        ):
            return False
        del self._table.unwritten[status.id]
        self._table.apply_cluster_status(stored, silent_s)
        return True

    # -- following the other nodes ------------------------------------------------------------------------------

    async def _keep_watching_status_bucket(self, stop: Stop) -> None:
        await keep_bucket_watch_running(self._clock, self._watch_status_bucket, stop, name="statuses")

    async def _watch_status_bucket(self, stop: Stop) -> None:
        bucket = await self._link.open_bucket("status")
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self._mark_pre_restart_sessions_lost()
            elif isinstance(change, BucketEntry):
                await self._apply_status_bucket_entry(bucket, change)
            elif change.key not in self._table.unwritten:
                self._table.delete_agent_status(change.key)
            else:
                self._table.revisions.pop(change.key, None)

    async def _apply_status_bucket_entry(self, bucket: Bucket, entry: BucketEntry) -> None:
        table = self._table
        try:
            status, silent_s = statuses.decode_status_and_silence_duration(entry.value)
        except PeerError as error:
            log.warning("Status of %s ignored: %s", printable(entry.key), error.reason)
            return
        if status.id != entry.key:
            log.warning("Status of %s ignored: it belongs to another agent", printable(entry.key))
            return
        table.revisions[status.id] = max(entry.revision, table.revisions.get(status.id, 0))
        before = table.by_id.get(status.id)
        if before is not None and statuses.is_newer_session(before, status):
            await self._settle_older_entry(bucket, before)
            return
        waiting = table.unwritten.get(status.id)
        if waiting is not None:
            if waiting.node == table.node_name and statuses.is_same_session(waiting, status):
                return  # this node's report is written next
            del table.unwritten[status.id]
        table.apply_cluster_status(status, silent_s)

    async def _settle_older_entry(self, bucket: Bucket, known: AgentStatus) -> None:
        """Handle an entry of an earlier session than `known`. It is late, or the bucket went back in time.

        This node repeats its own report. In place of another node's report, it takes the one that is stored now.
        """
        table = self._table
        if known.node == table.node_name:
            table.unwritten.setdefault(known.id, known)
            table.has_unwritten.set()
        elif (entry := await bucket.get(known.id)) is not None and table.by_id.get(known.id) is known:
            with suppress(PeerError):  # the watch logs a damaged entry
                stored, silent_s = statuses.decode_status_and_silence_duration(entry.value)
                if stored.id == known.id and statuses.is_newer_session(known, stored):
                    table.revisions[known.id] = entry.revision
                    table.apply_cluster_status(stored, silent_s)

    def _mark_pre_restart_sessions_lost(self) -> None:
        """Mark the agent sessions that began before this node's restart as lost.

        The silence timers of these agents keep running, so that the master still reports an agent that died before the
        restart.
        """
        if not self._has_swept:
            self._has_swept = True
            for status in self._table.list_statuses():
                if self._table.is_session_from_before_restart(status):
                    self._table.record_lost(status.id, status.session)

    # -- times of keepalives ------------------------------------------------------------------------------------

    async def _publish_keepalives(self, stop: Stop) -> None:
        table = self._table
        while await sleep_or_stop(self._clock, KEEPALIVE_PUBLISH_INTERVAL_S, stop):
            self._report_lost_connections()
            unpublished, table.unpublished = table.unpublished, set()
            try:
                while unpublished:
                    batch = list(islice(unpublished, MAX_SEEN_IN_BATCH))
                    await self._link.publish(
                        SEEN_SUBJECT, statuses.encode_keepalive_batch(self._collect_keepalive_times(batch))
                    )
                    unpublished.difference_update(batch)
            except CoordinationError as error:
                log.debug("keepalive times not published: %s", error)
                table.unpublished |= unpublished

    def _report_lost_connections(self) -> None:
        """Mark an agent's connection as lost if the agent has not reconnected within `RECONNECT_GRACE_S`, and queue
        that status for the cluster engine.
        """
        table, until = self._table, self._clock.monotonic() - RECONNECT_GRACE_S
        for identity, (session, moment) in list(table.lost.items()):
            if moment.heard > until:
                continue
            del table.lost[identity]
            before = table.get(identity)
            if before is None or not before.is_live or before.lost_at:
                continue
            if (before.node, before.session) == (table.node_name, session):
                table.store_status_and_queue_write(
                    before, statuses.status_after_connection_loss(before, moment.at)
                )

    def _collect_keepalive_times(self, ids: Iterable[str]) -> HeardAgents:
        """Return a batch with the last keepalive times of these agents, leaving out those that are no longer
        connected.
        """
        now, by_moment = self._clock.monotonic(), dict[Moment, list[str]]()
        for identity in ids:
            if (last := self._table.last_seen.get_last_seen(identity)) is not None:
                by_moment.setdefault(last, []).append(identity)
        groups = [
            (last.at, round(max(0.0, now - last.heard), 3), " ".join(agents))
            for last, agents in by_moment.items()
        ]
        return HeardAgents(node=self._table.node_name, groups=groups)

    async def _subscribe_to_keepalive_batches(self, stop: Stop) -> None:
        async def listen() -> None:
            async for _, data in self._link.subscribe(SEEN_SUBJECT, stop):
                self._apply_keepalive_batch(data)

        retry = Retry(self._clock, "Keepalive times do not arrive", (CoordinationError,), 1.0)
        while await retry.run(listen, stop):
            pass

    def _apply_keepalive_batch(self, data: bytes) -> None:
        try:
            batch = statuses.decode_keepalive_batch(data)
        except PeerError as error:
            log.warning("Batch of keepalives ignored: %s", error.reason)
            return
        if batch.node == self._table.node_name:
            return  # published by this node
        now, status_by_id = self._clock.monotonic(), self._table.by_id
        for timestamp, silent_s, ids in batch.groups:
            moment = Moment(now - silent_s, timestamp)
            for identity in ids.split(" "):
                status = status_by_id.get(identity)
                if status is not None and status.node == batch.node and status.is_live:
                    self._table.last_seen.advance_last_seen(identity, moment)
