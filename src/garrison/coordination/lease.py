"""The master's lease: one entry with a short life, which its holder renews.

    bucket `lease`, key `master`, value {"node", "instance"}, time to live LEASE_S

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
import json
import logging
from collections.abc import Callable, Sequence

from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.terms import How, record_term
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, KeyTaken, WrongRevision
from garrison.core.log import printable
from garrison.core.tasks import Stop, TaskSet, every, follow, keep_running, pause

log = logging.getLogger(__name__)

LEASE_S = 10.0
"""Time to live of the entry."""

HOLD_S = 4.0
"""Time for which the master acts after its last renewal."""

TAKE_AFTER_S = 5.5
"""Silence after which a candidate takes the lease."""

RENEW_S = 1.0
"""Time between the starts of two renewals, so that several attempts fit into HOLD_S."""

LEADERS_EVERY_S = 5.0
"""Interval at which the master moves stream leaders to other hosts."""

TRY_WITHIN_S = 2.0
"""Time for one attempt; the asked member may be lost."""

CHECK_S = 0.5
"""Interval at which a candidate checks the lease."""

HEAD_START_S = 5.0
"""Time in which only the first member may take the lease of a new cluster."""

KEY = "master"
OFFERED = "offered"
"""The instance of a lease that is offered to a node and not taken yet."""


class Lease:
    """The lease as this node sees it. Only candidates may hold it."""

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        instance: str,
        *,
        is_candidate: bool,
        stream_leaders: Sequence[str] = ("lease",),
        gives_way: bool = False,
    ) -> None:
        """`stream_leaders` are the buckets whose leader must be on another host than the master.

        With `gives_way`, this node leaves the first term of a new cluster to another one for HEAD_START_S.
        """
        self._first_try_at: float | None = None if gives_way else -1e9
        self._link = link
        self._clock = clock
        self._instance = instance
        self._is_candidate = is_candidate
        self._stream_leaders = stream_leaders
        self._holder: str | None = None
        self._revision = 0
        self._writing = asyncio.Lock()
        """Excludes a renewal while the lease is given away, because it would change the revision."""
        self._renewed_at = -1e9
        self._owns = False
        self._listeners: list[Callable[[str | None], None]] = []
        self._stepping_down_until = -1e9
        self._seen_revision = 0
        """The newest revision of the watch; 0 when nobody has the lease. `_seen_at` is its time."""
        self._seen_at = -1e9
        self._leaders_due = -1e9
        self._is_available = False
        """True when the entry is offered to this node, or is this node's own from before a lapse."""
        self._is_offered = False
        self._former = ""
        self._unnoted: tuple[float, How, str] | None = None
        """The term that is not in the journal yet: its start, its reason and the former holder."""

    def holder(self) -> str | None:
        """The name of the master; None while there is none or it is unknown."""
        if self._owns:
            return self._link.node_name if self.is_held() else None
        return self._holder

    def is_held(self) -> bool:
        """True while this node is the master."""
        return self._owns and self._clock.monotonic() - self._renewed_at < HOLD_S

    def may_resume(self) -> bool:
        """Return True while this candidate lacks the lease, and no other node is known to have held it since.

        That is so at the start of a master and during a lapse. Edits on its disk then wait for the next term.
        """
        own = self._link.node_name
        is_unclaimed = self.holder() in (None, own) and self._former in ("", own)
        return self._is_candidate and not self.is_held() and is_unclaimed

    def token(self) -> int:
        """The fencing token. It grows with every renewal, over all holders."""
        return self._revision

    def on_change(self, listener: Callable[[str | None], None]) -> None:
        """Calls `listener` with the name of each new master, or with None."""
        self._listeners.append(listener)

    async def run(self, stop: Stop) -> None:
        """Follows the lease until `stop`, and takes and renews it as a candidate. Returns it at the end."""
        task_set = TaskSet("lease")
        task_set.start(keep_running(self._clock, self._follow, stop, name="lease"), name="follow")
        if self._is_candidate:
            duties = every(self._clock, CHECK_S, self._run_master_duties, stop, name="lease duties")
            task_set.start(duties, name="duties")
        try:
            while True:
                began = self._clock.monotonic()
                if self._is_candidate:
                    await self._attempt_with_timeout()
                spent_s = self._clock.monotonic() - began
                if not await pause(self._clock, max(0.0, RENEW_S - spent_s) if self._owns else CHECK_S, stop):
                    break
        finally:
            await self.step_down()
            await task_set.end()

    async def _attempt_with_timeout(self) -> None:
        try:
            async with asyncio.timeout(TRY_WITHIN_S), self._writing:
                await self._acquire_or_renew()
        except (CoordinationError, TimeoutError) as error:
            log.debug("lease not renewed: %s", error)
            if self._owns and not self.is_held():
                self._mark_lost("it could not be renewed in time")

    async def _run_master_duties(self) -> None:
        """Write the journal of terms and move stream leaders. A slow link delays this, but never a renewal."""
        if not self._owns:
            return
        now = self._clock.monotonic()
        try:
            async with asyncio.timeout(TRY_WITHIN_S):
                if self._unnoted is not None:
                    since, how, former = self._unnoted
                    await record_term(self._link, self._link.node_name, since, how, former)
                    self._unnoted = None
                if now >= self._leaders_due:
                    self._leaders_due = now + LEADERS_EVERY_S
                    # If the master's host is lost, these buckets still have a leader and can be written at once.
                    for name in self._stream_leaders:
                        await self._transfer_leadership(name)
        except (CoordinationError, TimeoutError) as error:
            log.debug("the journal of terms is written later: %s", error)

    async def _transfer_leadership(self, name: str) -> None:
        try:
            await self._link.transfer_leadership(name)
        except CoordinationError as error:
            log.debug("the leader of %s was not moved: %s", name, error)

    async def _acquire_or_renew(self) -> None:
        bucket = await self._link.bucket("lease", ttl_s=LEASE_S)
        now = self._clock.monotonic()
        if self._first_try_at is None:
            self._first_try_at = now + HEAD_START_S
        if self._owns:
            await self._renew(bucket)
        elif now >= self._stepping_down_until and (self._former or now >= self._first_try_at):
            await self._try_to_take(bucket)

    async def _renew(self, bucket: Bucket) -> None:
        began = self._clock.monotonic()
        revision = await self._overwrite(bucket, self._value())
        if revision is None:
            self._mark_lost("another node holds it")
        else:
            self._revision, self._renewed_at = revision, began

    async def _overwrite(self, bucket: Bucket, value: bytes) -> int | None:
        """The revision of `value`, which replaces this node's own entry; None when another node holds the lease."""
        try:
            return await bucket.update(KEY, value, self._revision)
        except WrongRevision:
            entry = await bucket.get(KEY)
            if entry is None or entry.value != self._value():
                return None
            # The answer to an earlier renewal was lost: the entry is this node's own, with an unknown revision.
            return await bucket.update(KEY, value, entry.revision)

    async def _try_to_take(self, bucket: Bucket) -> None:
        began = self._clock.monotonic()
        how: How = "free"
        former = self._former  # the watch may deliver the new entry before the write returns
        try:
            if not self._seen_revision:
                self._revision = await bucket.create(KEY, self._value())
            elif self._is_available or began - self._seen_at >= TAKE_AFTER_S:
                how = "handed over" if self._is_offered else "silence"
                self._revision = await bucket.update(KEY, self._value(), self._seen_revision)
            else:
                return
        except (KeyTaken, WrongRevision):
            await self._read_entry(bucket)
            return
        self._renewed_at, self._owns = began, True
        log.info("This node (%s) is the master now", self._link.node_name)
        self._former = self._link.node_name
        self._set_holder(self._link.node_name)
        self._unnoted = (self._clock.now().timestamp(), how, former if former != self._link.node_name else "")

    async def _read_entry(self, bucket: Bucket) -> None:
        """Reads the present entry, because the watch is behind."""
        entry = await bucket.get(KEY)
        if entry is not None and entry.revision > self._seen_revision:
            self._apply_entry(entry)
        elif entry is None:
            self._seen_revision = 0

    def _apply_entry(self, entry: BucketEntry) -> None:
        self._seen_revision, self._seen_at = entry.revision, self._clock.monotonic()
        node, instance = _decode_holder(entry.value)
        self._is_offered = instance == OFFERED and node == self._link.node_name
        self._is_available = self._is_offered or entry.value == self._value()
        if instance != OFFERED and node is not None:
            self._former = node
        if not self._owns:
            self._set_holder(node)

    def _mark_lost(self, why: str) -> None:
        self._owns = False
        log.warning("This node is no longer the master: %s", why)
        self._set_holder(None)

    def _value(self) -> bytes:
        return _encode_holder(self._link.node_name, self._instance)

    def _set_holder(self, holder: str | None) -> None:
        if holder != self._holder:
            self._holder = holder
            for listener in self._listeners:
                listener(holder)

    async def step_down(self) -> None:
        """Returns the lease, so that another candidate takes it at once."""
        async with self._writing:
            if not self._owns:
                return
            self._owns = False
            self._stepping_down_until = self._clock.monotonic() + LEASE_S
            try:
                async with asyncio.timeout(TRY_WITHIN_S):
                    bucket = await self._link.bucket("lease", ttl_s=LEASE_S)
                    await bucket.delete(KEY, self._revision)
            except (CoordinationError, TimeoutError) as error:
                log.debug("lease not returned, it expires: %s", error)
            self._set_holder(None)

    async def offer_to(self, node: str) -> None:
        """Offers the lease to `node`, which takes it at once. If it does not, other candidates take it after
        TAKE_AFTER_S."""
        async with self._writing:
            if not self._owns:
                return
            self._owns = False
            self._stepping_down_until = self._clock.monotonic() + TAKE_AFTER_S + RENEW_S
            bucket = await self._link.bucket("lease", ttl_s=LEASE_S)
            await self._overwrite(bucket, _encode_holder(node, OFFERED))
            self._set_holder(None)

    async def _follow(self, stop: Stop) -> None:
        await follow(self._clock, self._watch_table, stop, name="lease")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._link.bucket("lease", ttl_s=LEASE_S)
        async for change in bucket.watch(stop):
            if isinstance(change, BucketEntry):
                if change.revision > self._seen_revision:
                    self._apply_entry(change)
            elif not isinstance(change, CaughtUp):
                self._seen_revision = 0
                if not self._owns:
                    self._set_holder(None)


def _encode_holder(node: str, instance: str) -> bytes:
    return json.dumps({"node": node, "instance": instance}).encode()


def _decode_holder(value: bytes) -> tuple[str | None, str]:
    """The node and the instance of the lease; (None, "") for an unknown form."""
    try:
        fields = json.loads(value)
        node, instance = fields["node"], fields["instance"]
    except (ValueError, KeyError, TypeError, RecursionError):
        log.warning("Lease of an unknown form ignored: %s", printable(value, 60))
        return None, ""
    if not isinstance(node, str) or not isinstance(instance, str) or len(node) + len(instance) > 256:
        return None, ""
    return node, instance
