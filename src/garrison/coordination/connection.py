"""One node's connection to the cluster engine, through whichever member it reaches.

`run` connects to the own member or the nearest one, with growing pauses and jitter, and logs each change with its
reason. Operations use the present session and fail at once with `ClusterUnavailable` when there is none. Watches and
subscriptions wait for the next session.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence

from nats.aio.client import Client

from garrison.coordination.call_server import CallServer
from garrison.coordination.identity.certificates import IdentityFiles
from garrison.coordination.nats.conf import format_host_port
from garrison.coordination.session import (
    EngineSession,
    IdentityRejected,
    Unreachable,
    client_context,
    open_session,
)
from garrison.coordination.transfer import Transfers
from garrison.core.clock import Clock
from garrison.core.connect import race_attempts
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.limits.rate import RateLimit
from garrison.core.tasks import Backoff, Stop, first_of, pause, start

log = logging.getLogger(__name__)

NO_MAJORITY_AFTER_S = 3.0
"""Time without a successful write after which a node reports a lost majority."""

OWN_TRIES = 4
"""Connection attempts in a row at the own member; the last one goes to any member."""

NEXT_MEMBER_AFTER_S = 0.05
"""The head start of a member before the next one is tried too. A handshake takes four round trips, so members of the
same site win, and share the nodes at random."""

OWN_MEMBER_STARTS_S = 15.0
"""Time after the start in which a missing own member is not logged."""

_RETRY_S = 0.2
"""Pause before a watch begins again."""


class EngineConnection:
    """Works while `run` runs."""

    def __init__(
        self,
        node_name: str,
        members: Sequence[str],
        port: int,
        files: IdentityFiles,
        *,
        replicas: int,
        clock: Clock,
        entropy: Entropy,
        inbox: str | None = None,
        own: str | None = None,
    ) -> None:
        """`members` are the engine members' addresses, and `own` is the address of this node's own member among them.

        `replicas` as in `nats.conf.replicas`. `inbox` is the subject for answers, for a node that may listen to no
        other.
        """
        self.node_name = node_name
        self.transfers = Transfers(clock)
        self.connected = asyncio.Event()
        self.refusal = ""
        """The reason why the cluster refuses this node, and the remedy; empty while it does not."""
        self.on_local_address: Callable[[str], None] = lambda address: None
        """Gets this host's address on each new connection, before any other part uses that connection."""
        self._port = port
        self._files = files
        self._inbox = inbox
        self.set_members(members, own, replicas=replicas)
        self._clock = clock
        self._entropy = entropy
        self._own_ready_by = 0.0
        self._session: EngineSession | None = None
        self._no_write_since: float | None = None
        self._log_limit = RateLimit(burst=2, per_s=1 / 30)
        self._calls = CallServer(node_name, clock, self._log_limit)
        self.dropped_messages = 0
        """Messages that were dropped because a subscriber on this node was too slow."""

    def set_members(self, members: Sequence[str], own: str | None, *, replicas: int) -> None:
        """Sets the members for the next session, and the number of replicas of new tables."""
        self._members = [format_host_port(member, self._port) for member in members]
        self._own = format_host_port(own, self._port) if own is not None else None
        self.replicas = replicas

    async def run(self, stop: Stop) -> None:
        """Keeps this node connected until `stop`; `StoreError` when its certificate cannot be read."""
        backoff = Backoff(self._entropy, first_s=0.1, max_s=3.0)
        turn = 0
        self._own_ready_by = self._clock.monotonic() + OWN_MEMBER_STARTS_S
        try:
            while not stop.is_set():
                if await self._stay_connected(self._members_to_try(turn), stop):
                    backoff.reset()
                turn += 1
                await pause(self._clock, backoff.next_s(), stop)
        finally:
            await self._calls.end()

    def _members_to_try(self, turn: int) -> list[str]:
        """The own member first, so that the loss of another host disconnects no other node; then all, shuffled."""
        if self._own is not None and turn % OWN_TRIES != OWN_TRIES - 1:
            return [self._own]
        return sorted(self._members, key=lambda _: self._entropy.bytes(4))

    async def _open_session(self, member: str) -> EngineSession:
        context = client_context(self._files)
        try:
            return await open_session(member, self.node_name, context, self._clock, self._inbox)
        except Unreachable as error:
            self._report_unreachable(member, error)
            raise

    async def _stay_connected(self, members: Sequence[str], stop: Stop) -> bool:
        """Keeps one session with the fastest of `members` until it is lost or `stop`; False when there was none."""
        try:
            session = await race_attempts(
                members,
                self._open_session,
                lambda slower: start(slower.close(), name="close session"),
                head_start_s=NEXT_MEMBER_AFTER_S,
                cancels_others=False,  # a member logs an unfinished handshake as an intruder
            )
        except Unreachable:
            return False
        try:
            await self._calls.listen(session)  # before other nodes see this one as connected
            self._activate_session(session)
            await first_of(session.lost.wait(), stop.wait())
            return True
        except CoordinationError as error:
            log.warning("The cluster engine at %s cannot be used: %s", session.member, error)
            return False
        finally:
            self._drop_session(session, stop)
            await session.close()

    def _report_unreachable(self, member: str, error: Unreachable) -> None:
        is_refused, now = isinstance(error, IdentityRejected), self._clock.monotonic()
        if is_refused and not self.refusal:
            self.refusal = self._refusal_text()
            log.error("%s", self.refusal)
        is_starting = member == self._own and now < self._own_ready_by and not is_refused
        if not is_starting and self._log_limit.allows(f"{member} {error}", now):
            log.warning("No connection to the cluster engine at %s: %s", member, error)

    def _refusal_text(self) -> str:
        return (
            "the cluster rejects this node: <key> and <name> in its <cluster> must equal those of the members"
        )

    def _activate_session(self, session: EngineSession) -> None:
        self._session = session
        self._no_write_since = None
        if address := session.client.local_address():
            self.on_local_address(address)
        self.connected.set()
        log.info("Connected to the cluster engine at %s", session.member)

    def _drop_session(self, session: EngineSession, stop: Stop) -> None:
        if self._session is not session:
            return
        self._session = None
        self.connected.clear()
        if not stop.is_set():
            text = "The cluster engine (%s) is away; this node continues with its local data"
            log.warning(text, session.member)

    def is_connected(self) -> bool:
        """See `ClusterLink.is_connected`."""
        return self._session is not None and not self._session.lost.is_set()

    def record_write_result(self, *, was_taken: bool) -> None:
        """Notes if the engine took a write."""
        if was_taken:
            self._no_write_since = None
        elif self._no_write_since is None:
            self._no_write_since = self._clock.monotonic()

    def takes_writes(self) -> bool:
        """False while the reached member refuses all writes, because most of the members are away."""
        since = self._no_write_since
        return since is None or self._clock.monotonic() - since < NO_MAJORITY_AFTER_S

    def member(self) -> str | None:
        """The connected member as `host:port`."""
        return self._session.member if self._session is not None else None

    def session(self) -> EngineSession:
        """The present session; `ClusterUnavailable` while no member is reached."""
        if self._session is None or self._session.lost.is_set():
            raise ClusterUnavailable("no member of the cluster engine is reachable")
        return self._session

    def client(self) -> Client:
        """The client library's connection; `ClusterUnavailable` while no member is reached."""
        return self.session().client

    async def wait_session(self, stop: Stop) -> bool:
        """Waits for a session and returns True; False at `stop`."""
        while not stop.is_set() and not self.is_connected():
            await first_of(self.connected.wait(), stop.wait(), self._clock.sleep(1.0))
        return not stop.is_set()

    async def pause_before_retry(self, stop: Stop) -> bool:
        """Pauses with jitter, so that not all watches begin again at once; False at `stop`."""
        return await pause(self._clock, _RETRY_S + self._entropy.below(200) / 1000, stop)
