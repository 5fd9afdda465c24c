"""Stores the console's sessions for the whole cluster.

    bucket `sessions`   key: the id of a session;  value: `session.Session`
                        key: `~` and the hash of a user's name;  value: the time at which all its sessions were ended

A node does not follow the bucket. It reads a session from the engine's leader when the session is used, at most every
VERIFY_INTERVAL_S, so it knows how old its knowledge is. An ended session stays as a marked record until it expires.
Source: docs/decisions/063-sessions-in-the-cluster.md.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass

from msgspec import structs

from garrison.access.session import (
    IDLE_TIMEOUT_S,
    MAX_SESSIONS,
    Session,
    build_ended_session,
    decode_session,
    encode_session,
    select_evicted_sessions,
)
from garrison.access.token import MAX_CLOCK_DIFFERENCE_S
from garrison.coordination.link import UNWATCHED_PREFIX, Bucket, BucketEntry, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError, KeyTaken, PeerError, WrongRevision
from garrison.core.tasks import Stop, TaskSet, wait_for_first

log = logging.getLogger(__name__)

BUCKET = "sessions"
RECORD_TTL_S = IDLE_TIMEOUT_S + 300
"""A record expires this long after its last write. So the mark of an ended session outlives its ticket."""

VERIFY_INTERVAL_S = 0.5
"""A node reads a session again when its last read is this old."""

MAX_UNVERIFIED_S = 60.0
"""A node without the engine accepts a session for this long after its last read. Then it asks for a new login."""

USE_INTERVAL_S = 60
"""The last use of a session is written at most this often."""

SHORT_WAIT_S, LOGIN_WAIT_S, ELECTION_WAIT_S = 1.0, 3.0, 15.0
"""How long a request waits for the engine: with a recent copy of its session, at a login, and otherwise."""

RETRY_S = 0.25
MAX_CONFLICTS = 5
MAX_COPIES = 2 * MAX_SESSIONS
"""Sessions that a node keeps in memory, including ended ones. It reads a dropped one again."""

_UNAVAILABLE = "this node cannot reach the cluster engine"


@dataclass(frozen=True, slots=True)
class _Copy:
    """The result of a read that began at the monotonic time `read_at`. `revision` is 0 if the engine has no record."""

    session: Session | None
    read_at: float
    revision: int = 0

    @property
    def is_ended(self) -> bool:
        return self.session is not None and self.session.is_ended

    def is_current(self, now: float) -> bool:
        """Return True if the engine need not be asked again. A new session without a record is never current."""
        is_from_engine = self.revision > 0 or self.session is None
        return self.is_ended or (is_from_engine and now - self.read_at < VERIFY_INTERVAL_S)


class SessionStore:
    """Starts, finds, lists and ends sessions. It does nothing until a session is used."""

    def __init__(self, link: ClusterLink, clock: Clock) -> None:
        self._link = link
        self._clock = clock
        self._tasks = TaskSet("sessions")
        self._copies: dict[str, _Copy] = {}
        self._operations: dict[tuple[str, str], tuple[asyncio.Task[bool], float]] = {}
        """The running operations by kind and session, each with the time of its start."""
        self._failing_since: float | None = None

    async def run(self, stop: Stop) -> None:
        """Cancel the running operations when `stop` is set."""
        try:
            await stop.wait()
        finally:
            await self._tasks.cancel_all()

    async def add(self, session: Session) -> bool:
        """Store a new session. Return False if the engine has not confirmed it in time, so that it needs a ticket."""
        self._remember(session.id, _Copy(session, self._clock.monotonic()))
        operation = self._start("add", session.id, lambda bucket: self._create(bucket, session), LOGIN_WAIT_S)
        return await self._wait(*operation, LOGIN_WAIT_S)

    async def find(self, session_id: str, ticket: Session | None) -> tuple[Session | None, bool]:
        """Return the session, or None if it is over, and whether the engine has just confirmed this.

        A valid ticket without a record is stored now. Raises `ClusterUnavailable` if this node cannot tell.
        """
        now = self._clock.monotonic()
        if ticket is not None and ticket.is_over(self._timestamp()):
            ticket = None
        copy = self._copies.get(session_id)
        is_recent = copy is not None and now - copy.read_at <= MAX_UNVERIFIED_S
        is_verified = copy is not None and copy.is_current(now)
        if not is_verified:
            operation = self._start(
                "read", session_id, lambda bucket: self._read(bucket, session_id, ticket), ELECTION_WAIT_S
            )
            is_verified = await self._wait(*operation, SHORT_WAIT_S if is_recent else self._get_patience_s())
        copy = self._copies.get(session_id)
        if copy is not None and (is_verified or is_recent or copy.is_ended):
            session = copy.session
        elif ticket is not None:
            session = ticket
        else:
            raise ClusterUnavailable(_UNAVAILABLE)
        return None if session is None or session.is_over(self._timestamp()) else session, is_verified

    def record_use(self, session_id: str, address: str) -> None:
        """Write the time and address of this use in the background, unless the record has a recent one."""
        copy = self._copies.get(session_id)
        if copy is None or copy.session is None or copy.is_ended or not copy.revision:
            return
        if self._timestamp() - copy.session.last_used_at < USE_INTERVAL_S:
            return
        used = structs.replace(copy.session, last_used_at=self._timestamp(), address=address)

        async def write(bucket: Bucket) -> None:
            with suppress(WrongRevision):  # another node has recorded a use, or has ended the session
                revision = await bucket.update(session_id, encode_session(used), copy.revision)
                self._remember(session_id, _Copy(used, copy.read_at, revision))

        self._start("use", session_id, write, 0.0)

    async def check_with_provider(self, session_id: str, ask: Callable[[str], Awaitable[str | None]]) -> bool:
        """Ask the provider about a session's user if that is due. Return False if it has ended the session.

        `ask` returns the next refresh token, or None for a refusal. Its errors and `CoordinationError` pass. Only the
        node that wins the write of `asked_at` asks, because a provider may accept each token only once.
        """
        bucket, timestamp = await self._open_bucket(), self._timestamp()

        async def change_record(change: Callable[[Session], Session | None]) -> Session | None:
            for _ in range(MAX_CONFLICTS):
                read_at, entry = self._clock.monotonic(), await bucket.get(session_id)
                stored = _decode_entry(entry) if entry is not None else None
                if entry is None or stored is None or stored.is_ended or (changed := change(stored)) is None:
                    break
                with suppress(WrongRevision):
                    revision = await bucket.update(session_id, encode_session(changed), entry.revision)
                    self._remember(session_id, _Copy(changed, read_at, revision))
                    return changed
            return None

        claimed = await change_record(
            lambda stored: (
                structs.replace(stored, asked_at=timestamp)
                if stored.needs_provider_check(timestamp)
                else None
            )
        )
        if claimed is None:
            return True
        if (token := await ask(claimed.refresh_token)) is None:
            await self.end(session_id)
            return False
        await change_record(
            lambda stored: structs.replace(stored, refresh_token=token, confirmed_at=timestamp)
        )
        return True

    async def list_sessions(self) -> list[Session]:
        """Return the sessions that are not over. Raises `ClusterUnavailable`."""
        return await self._list(await self._open_bucket())

    async def end(self, session_id: str) -> bool:
        """End a session on this node at once. Return False if the engine has not confirmed the end in time.

        This node then keeps trying for as long as an unused session would last.
        """
        self._remember_end(session_id)
        operation = self._start(
            "end", session_id, lambda bucket: self._write_end(bucket, session_id), RECORD_TTL_S
        )
        return await self._wait(*operation, self._get_patience_s())

    async def revoke_tickets(self, user: str) -> None:
        """End the user's tickets that no node has stored yet, and that no list shows. Raises `ClusterUnavailable`."""
        await (await self._open_bucket()).put(_make_user_key(user), self._timestamp().to_bytes(8))

    # -- operations on the bucket -------------------------------------------------------------------------------

    async def _read(self, bucket: Bucket, session_id: str, ticket: Session | None) -> None:
        read_at = self._clock.monotonic()
        entry = await bucket.get(session_id)
        if entry is None and ticket is not None:
            await self._store_ticket(bucket, ticket)
        elif entry is None:
            self._remember(session_id, _Copy(None, read_at))
        else:
            self._remember(session_id, _Copy(_decode_entry(entry), read_at, entry.revision))

    async def _store_ticket(self, bucket: Bucket, ticket: Session) -> None:
        revocation = await bucket.get(_make_user_key(ticket.user))
        revoked_at = 0 if revocation is None else int.from_bytes(revocation.value[:8])
        if ticket.started_at <= revoked_at + MAX_CLOCK_DIFFERENCE_S:
            await self._write_end(bucket, ticket.id)
        else:
            await self._create(bucket, structs.replace(ticket, last_used_at=self._timestamp()))

    async def _create(self, bucket: Bucket, session: Session) -> None:
        others = [other for other in await self._list(bucket) if other.id != session.id]
        read_at = self._clock.monotonic()
        try:
            revision = await bucket.create(session.id, encode_session(session))
        except KeyTaken:  # an earlier try, or another node with the same ticket
            await self._read(bucket, session.id, None)
        else:
            self._remember(session.id, _Copy(session, read_at, revision))
        for evicted in select_evicted_sessions(others, session.user):
            await self._write_end(bucket, evicted.id)

    async def _write_end(self, bucket: Bucket, session_id: str) -> None:
        await bucket.put(session_id, encode_session(build_ended_session(session_id)))
        self._remember_end(session_id)

    async def _list(self, bucket: Bucket) -> list[Session]:
        sessions, timestamp = map(_decode_entry, await bucket.list_entries()), self._timestamp()
        return [session for session in sessions if session is not None and not session.is_over(timestamp)]

    async def _open_bucket(self) -> Bucket:
        return await self._link.open_bucket(BUCKET, ttl_s=RECORD_TTL_S)

    # -- this node's copies -------------------------------------------------------------------------------------

    def _remember(self, session_id: str, copy: _Copy) -> None:
        former = self._copies.pop(session_id, None)
        self._copies[session_id] = former if former is not None and former.is_ended else copy
        if len(self._copies) > MAX_COPIES:
            del self._copies[next(iter(self._copies))]

    def _remember_end(self, session_id: str) -> None:
        self._remember(session_id, _Copy(build_ended_session(session_id), self._clock.monotonic()))

    def _timestamp(self) -> int:
        return int(self._clock.now().timestamp())

    # -- waiting for the engine ---------------------------------------------------------------------------------

    def _get_patience_s(self) -> float:
        """Return how long to wait for the engine: through an election, but only briefly in a longer outage."""
        failing_s = 0.0 if self._failing_since is None else self._clock.monotonic() - self._failing_since
        return ELECTION_WAIT_S if failing_s < ELECTION_WAIT_S else SHORT_WAIT_S

    def _start(
        self, kind: str, session_id: str, work: Callable[[Bucket], Awaitable[None]], retry_for_s: float
    ) -> tuple[asyncio.Task[bool], float]:
        """Return the running operation of this kind on the session with its start, and start it if there is none."""
        key, now = (kind, session_id), self._clock.monotonic()
        if key not in self._operations:
            self._operations[key] = (
                self._tasks.start(self._repeat(key, work, now + retry_for_s), name=kind),
                now,
            )
        return self._operations[key]

    async def _wait(self, task: asyncio.Task[bool], started_at: float, wait_s: float) -> bool:
        """Return True if the operation succeeds within `wait_s` of its start."""
        await wait_for_first(task, self._clock.start_timer(started_at + wait_s - self._clock.monotonic()))
        return task.done() and not task.cancelled() and task.result()

    async def _repeat(
        self, key: tuple[str, str], work: Callable[[Bucket], Awaitable[None]], deadline: float
    ) -> bool:
        try:
            while True:
                tried_at = self._clock.monotonic()
                try:
                    await work(await self._open_bucket())
                except CoordinationError as error:
                    log.debug("An operation on a session failed: %s", error)
                    if self._failing_since is None:
                        self._failing_since = tried_at
                else:
                    self._failing_since = None
                    return True
                if self._clock.monotonic() >= deadline:
                    return False
                await self._clock.sleep(RETRY_S)
        finally:
            del self._operations[key]


def _make_user_key(user: str) -> str:
    return UNWATCHED_PREFIX + hashlib.sha256(user.encode(errors="replace")).hexdigest()


def _decode_entry(entry: BucketEntry) -> Session | None:
    """Return the session in an entry. A damaged record counts as an ended session."""
    try:
        return decode_session(entry.value)
    except PeerError:
        return None
