"""Elects the master with a lease: one short-lived bucket entry that its holder renews.

    bucket `lease`, key `master`, value {"node", "instance"}, time to live LEASE_TTL_S

    holder     |renew 1 s |renew .......x          killed, or disconnected
               |<------ HOLD_S ------>|            it stops acting, by its own clock
    candidates |        |<--- TAKE_AFTER_S --->|   no renewal was seen: a candidate takes the lease

A candidate creates the entry when there is none. If it has seen no renewal for TAKE_AFTER_S, it replaces the entry by
compare-and-set. A renewal that it missed changes the revision, and the lease then stays with its holder.

The holder counts from the start of its last successful renewal. A candidate counts from the time at which it saw one,
which is later. HOLD_S is shorter than TAKE_AFTER_S, so two nodes never act at once, whatever their clocks show. The
revision is the fencing token. The entry's own time to live is only the last resort.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import Callable, Sequence

from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.terms import How, record_master_term
from garrison.core.clock import Clock
from garrison.core.decoding import load_json
from garrison.core.errors import CoordinationError, KeyTaken, WrongRevision
from garrison.core.log import printable
from garrison.core.tasks import (
    Stop,
    TaskSet,
    keep_bucket_watch_running,
    run_periodically,
    run_with_restart_on_error,
    sleep_or_stop,
)

log = logging.getLogger(__name__)

LEASE_TTL_S = 10.0
"""The time to live of the lease's bucket entry."""

HOLD_S = 4.0
"""How long a node continues to act as master after its last successful lease renewal."""

TAKE_AFTER_S = 5.5
"""A candidate takes over the lease after seeing no renewal for this long."""

RENEW_INTERVAL_S = 1.0
"""The interval between lease renewals, short enough that several attempts fit into HOLD_S."""

LEADER_TRANSFER_INTERVAL_S = 5.0
"""Interval at which the master moves stream leaders to other hosts."""

ATTEMPT_TIMEOUT_S = 2.0
"""The timeout of one lease operation, because the contacted cluster engine member may be down."""

CHECK_INTERVAL_S = 0.5
"""Interval at which a candidate checks the lease."""

HEAD_START_S = 5.0
"""Time in which only the first member may take the lease of a new cluster."""

KEY = "master"
OFFERED = "offered"
"""The `instance` value of a lease entry that was offered to a node and is not taken yet."""


class Lease:
    """This node's part in the master election.

    Every node tracks who holds the master lease. A master candidate also acquires and renews the lease.
    """

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        instance: str,
        *,
        is_candidate: bool,
        stream_leaders: Sequence[str] = ("lease",),
        defers_first_term: bool = False,
    ) -> None:
        """Set up the lease. `stream_leaders` names the buckets whose JetStream leader must run on another host than the
        master.

        With `defers_first_term`, this node waits HEAD_START_S in a new cluster, so that another node can become the
        first master.
        """
        self._first_try_at: float | None = None if defers_first_term else -1e9
        self._link = link
        self._clock = clock
        self._instance = instance
        self._is_candidate = is_candidate
        self._stream_leaders = stream_leaders
        self._holder: str | None = None
        self._revision = 0
        self._journal_lock = asyncio.Lock()
        self._write_lock = asyncio.Lock()
        """Prevents a renewal while the lease is being released or handed over, because a renewal would change the
        revision.
        """
        self._renewed_at = -1e9
        self._owns = False
        self._listeners: list[Callable[[str | None], None]] = []
        self._stepping_down_until = -1e9
        self._seen_revision = 0
        """The newest observed revision of the lease entry, or 0 if nobody holds the lease.

        `_seen_at` is when it was observed.
        """
        self._seen_at = -1e9
        self._leaders_due = -1e9
        self._is_available = False
        """True if this node may take the lease at once: the lease was offered to it, or the entry is still its own
        after a missed renewal.
        """
        self._is_offered = False
        self._last_holder = ""
        self._unrecorded_term: tuple[float, How, str] | None = None
        """The term that is not in the journal yet: its start, its reason and the former holder."""

    def get_holder(self) -> str | None:
        """Return the name of the master node, or None while there is no master or it is unknown."""
        if self._owns:
            return self._link.node_name if self.is_held() else None
        return self._holder

    def is_held(self) -> bool:
        """True while this node is the master."""
        return self._owns and self._clock.monotonic() - self._renewed_at < HOLD_S

    def may_become_master_again(self) -> bool:
        """Return True if this node is a master candidate without the lease, and no other node is known to have taken
        the lease.

        This is the case while a master starts, and after it failed to renew the lease. File edits on its disk then wait
        until it is master again.
        """
        own = self._link.node_name
        is_unclaimed = self.get_holder() in (None, own) and self._last_holder in ("", own)
        return self._is_candidate and not self.is_held() and is_unclaimed

    def get_fencing_token(self) -> int:
        """Return the fencing token, which is the lease entry's revision.

        It increases with every renewal, across all holders.
        """
        return self._revision

    def add_holder_listener(self, listener: Callable[[str | None], None]) -> None:
        """Register `listener` to be called with the name of each new master, or with None when there is no master."""
        self._listeners.append(listener)

    async def run(self, stop: Stop) -> None:
        """Watch the master lease until `stop` is set.

        If this node is a master candidate, also acquire and renew the lease.

        Release the lease on exit.
        """
        task_set = TaskSet("lease")
        task_set.start(
            run_with_restart_on_error(self._clock, self._watch_with_retries, stop, name="lease"),
            name="follow",
        )
        if self._is_candidate:
            duties = run_periodically(
                self._clock,
                CHECK_INTERVAL_S,
                self._record_term_and_move_stream_leaders,
                stop,
                name="lease duties",
            )
            task_set.start(duties, name="duties")
        try:
            while True:
                began = self._clock.monotonic()
                if self._is_candidate:
                    await self._acquire_or_renew_with_timeout()
                spent_s = self._clock.monotonic() - began
                if not await sleep_or_stop(
                    self._clock,
                    max(0.0, RENEW_INTERVAL_S - spent_s) if self._owns else CHECK_INTERVAL_S,
                    stop,
                ):
                    break
        finally:
            await self.step_down()
            await task_set.cancel_all()

    async def _acquire_or_renew_with_timeout(self) -> None:
        try:
            async with asyncio.timeout(ATTEMPT_TIMEOUT_S), self._write_lock:
                await self._acquire_or_renew()
        except (CoordinationError, TimeoutError) as error:
            log.debug("lease not renewed: %s", error)
            if self._owns and not self.is_held():
                self._mark_lease_lost("it could not be renewed in time")

    async def _record_term_and_move_stream_leaders(self) -> None:
        """Record this node's new term as master in the journal, and move JetStream stream leaders to other hosts.

        A slow link delays this, but never a renewal. Failures are retried later.
        """
        await self._record_term()
        now = self._clock.monotonic()
        if not self._owns or now < self._leaders_due:
            return
        self._leaders_due = now + LEADER_TRANSFER_INTERVAL_S
        # If the master's host is lost, these buckets still have a leader and can be written at once.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ATTEMPT_TIMEOUT_S):
                for name in self._stream_leaders:
                    await self._try_move_bucket_leader(name)

    async def _record_term(self) -> None:
        try:
            async with asyncio.timeout(ATTEMPT_TIMEOUT_S), self._journal_lock:
                # A term may have ended before its write, and the next one may begin during it.
                term = self._unrecorded_term
                if term and (self._owns or self._clock.monotonic() < self._stepping_down_until):
                    await record_master_term(self._link, self._link.node_name, *term)
                    if self._unrecorded_term is term:
                        self._unrecorded_term = None
        except (CoordinationError, TimeoutError) as error:
            log.debug("the journal of terms is written later: %s", error)

    async def _try_move_bucket_leader(self, bucket_name: str) -> None:
        try:
            await self._link.transfer_leadership(bucket_name)
        except CoordinationError as error:
            log.debug("the leader of %s was not moved: %s", bucket_name, error)

    async def _acquire_or_renew(self) -> None:
        bucket = await self._link.open_bucket("lease", ttl_s=LEASE_TTL_S)
        now = self._clock.monotonic()
        if self._first_try_at is None:
            self._first_try_at = now + HEAD_START_S
        if self._owns:
            await self._renew(bucket)
        elif now >= self._stepping_down_until and (self._last_holder or now >= self._first_try_at):
            await self._try_acquire(bucket)

    async def _renew(self, bucket: Bucket) -> None:
        began = self._clock.monotonic()
        revision = await self._replace_own_entry(bucket, self._encode_own_entry())
        if revision is None:
            self._mark_lease_lost("another node holds it")
        else:
            self._revision, self._renewed_at = revision, began

    async def _replace_own_entry(self, bucket: Bucket, value: bytes) -> int | None:
        """Replace this node's lease entry with `value` and return the new revision, or None if this node no longer
        holds the lease.
        """
        try:
            return await bucket.update(KEY, value, self._revision)
        except WrongRevision:
            entry = await bucket.get(KEY)
            if entry is None or entry.value != self._encode_own_entry():
                return None
            # The response to an earlier renewal was lost: the entry is this node's own, with an unknown revision.
            return await bucket.update(KEY, value, entry.revision)

    async def _try_acquire(self, bucket: Bucket) -> None:
        began = self._clock.monotonic()
        reason: How = "free"
        former = self._last_holder  # the watch may deliver the new entry before the write returns
        try:
            if not self._seen_revision:
                self._revision = await bucket.create(KEY, self._encode_own_entry())
            elif self._is_available or began - self._seen_at >= TAKE_AFTER_S:
                reason = "handed over" if self._is_offered else "silence"
                self._revision = await bucket.update(KEY, self._encode_own_entry(), self._seen_revision)
            else:
                return
        except (KeyTaken, WrongRevision):
            await self._read_current_lease_entry(bucket)
            return
        self._renewed_at, self._owns = began, True
        log.info("This node (%s) is the master now", self._link.node_name)
        self._last_holder = self._link.node_name
        self._set_holder_and_notify_listeners(self._link.node_name)
        self._unrecorded_term = (
            self._clock.now().timestamp(),
            reason,
            former if former != self._link.node_name else "",
        )

    async def _read_current_lease_entry(self, bucket: Bucket) -> None:
        """Read the lease entry directly from the bucket and update the known holder, because the bucket watch may lag
        behind.
        """
        entry = await bucket.get(KEY)
        if entry is not None and entry.revision > self._seen_revision:
            self._update_holder_from_entry(entry)
        elif entry is None:
            self._seen_revision = 0

    def _update_holder_from_entry(self, entry: BucketEntry) -> None:
        self._seen_revision, self._seen_at = entry.revision, self._clock.monotonic()
        node, instance = _decode_holder(entry.value)
        self._is_offered = instance == OFFERED and node == self._link.node_name
        self._is_available = self._is_offered or entry.value == self._encode_own_entry()
        if instance != OFFERED and node is not None:
            self._last_holder = node
        if not self._owns:
            self._set_holder_and_notify_listeners(node)

    def _mark_lease_lost(self, reason: str) -> None:
        self._owns = False
        log.warning("This node is no longer the master: %s", reason)
        self._set_holder_and_notify_listeners(None)

    def _encode_own_entry(self) -> bytes:
        return _encode_holder(self._link.node_name, self._instance)

    def _set_holder_and_notify_listeners(self, holder: str | None) -> None:
        if holder != self._holder:
            self._holder = holder
            for listener in self._listeners:
                listener(holder)

    async def step_down(self) -> None:
        """Release the master lease, so that another candidate can take it immediately."""
        await self._record_term()
        async with self._write_lock:
            if not self._owns:
                return
            self._owns = False
            self._stepping_down_until = self._clock.monotonic() + LEASE_TTL_S
            try:
                async with asyncio.timeout(ATTEMPT_TIMEOUT_S):
                    bucket = await self._link.open_bucket("lease", ttl_s=LEASE_TTL_S)
                    await bucket.delete(KEY, self._revision)
            except (CoordinationError, TimeoutError) as error:
                log.debug("lease not returned, it expires: %s", error)
            self._set_holder_and_notify_listeners(None)

    async def hand_over_to(self, node: str) -> None:
        """Hand the master lease over to `node`.

        If that node does not take it, other candidates take it after TAKE_AFTER_S.
        """
        await self._record_term()
        async with self._write_lock:
            if not self._owns:
                return
            self._owns = False
            self._stepping_down_until = self._clock.monotonic() + TAKE_AFTER_S + RENEW_INTERVAL_S
            bucket = await self._link.open_bucket("lease", ttl_s=LEASE_TTL_S)
            await self._replace_own_entry(bucket, _encode_holder(node, OFFERED))
            self._set_holder_and_notify_listeners(None)

    async def _watch_with_retries(self, stop: Stop) -> None:
        await keep_bucket_watch_running(self._clock, self._follow_lease_holder_changes, stop, name="lease")

    async def _follow_lease_holder_changes(self, stop: Stop) -> None:
        bucket = await self._link.open_bucket("lease", ttl_s=LEASE_TTL_S)
        async for change in bucket.watch(stop):
            if isinstance(change, BucketEntry):
                if change.revision > self._seen_revision:
                    self._update_holder_from_entry(change)
            elif not isinstance(change, CaughtUp):
                self._seen_revision = 0
                if not self._owns:
                    self._set_holder_and_notify_listeners(None)


def _encode_holder(node: str, instance: str) -> bytes:
    return json.dumps({"node": node, "instance": instance}).encode()


def _decode_holder(value: bytes) -> tuple[str | None, str]:
    """Return the node name and instance ID in a lease entry, or (None, "") if the entry is malformed."""
    try:
        fields = load_json(value)
        node, instance = fields["node"], fields["instance"]
    except (ValueError, KeyError, TypeError):
        log.warning("Lease of an unknown form ignored: %s", printable(value, 60))
        return None, ""
    if not isinstance(node, str) or not isinstance(instance, str) or len(node) + len(instance) > 256:
        return None, ""
    return node, instance
