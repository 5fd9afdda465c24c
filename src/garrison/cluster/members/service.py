"""Applies the cluster's list of members to this node, and on the master also to the engine; see `plan`."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.members import plan as members
from garrison.cluster.members.plan import BUCKET, KEY, Addresses, MemberList, RemoveMember, Replicate, Wait
from garrison.config.home import Home
from garrison.config.nodes_edit import with_nodes
from garrison.config.reader import load_manager
from garrison.coordination.client import EngineLink
from garrison.coordination.lease import Lease
from garrison.coordination.link import BucketEntry, Removed
from garrison.coordination.peers_client import CountedPeer, EnginePeers
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, GarrisonError, PeerError, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import ClusterAdapter
from garrison.core.tasks import Stop, every, follow

log = ClusterAdapter("Members", "Main")
module_log = logging.getLogger(__name__)

CHECK_EVERY_S = 2.0

STEPS_AT_ONCE = 40
"""Steps of one check."""


def write_nodes(home: Home, members: Addresses) -> None:
    """Write the members into `etc/ossec.conf`. After `Refused` or `StoreError` the file is unchanged."""
    path = home.conf
    try:
        before, mode = path.read_text("utf-8"), path.stat().st_mode & 0o777
    except (OSError, UnicodeDecodeError) as error:
        raise StoreError(str(path), str(error)) from error
    write_atomic(path, with_nodes(before, members).encode(), mode)
    try:
        if set(load_manager(home).config.cluster.nodes) != set(members):
            raise Refused("its <nodes> block is not the one that is read", 1000)
    except GarrisonError:
        write_atomic(path, before.encode(), mode)
        raise


class FollowMembers(Protocol):
    """Makes this node use other members. A `GarrisonError` says which part failed."""

    async def __call__(self, wanted: Addresses) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class MembershipDependencies:
    """The parts of a node that membership uses."""

    link: EngineLink
    lease: Lease
    presence: Presence
    cluster_keys: ClusterKeys
    peers: EnginePeers


class Membership:
    """The engine's members, as one node uses and changes them."""

    def __init__(
        self, deps: MembershipDependencies, configured: Addresses, clock: Clock, follow: FollowMembers
    ) -> None:
        self._deps = deps
        self._clock = clock
        self._follow = follow
        self._current = configured
        self._shared_list: MemberList | None = None
        self._pending_reason: str | None = None
        self._checks = 0
        self._fault = ""

    def current(self) -> Addresses:
        """Return the addresses that this node uses."""
        return self._current

    def pending_reason(self) -> str | None:
        """Return why the engine has not applied the list yet; empty when it has, None before the first check."""
        return self._pending_reason

    def checks(self) -> int:
        """Return the number of checks since the last change."""
        return self._checks

    def fault(self) -> str:
        """Return the fault of this node's own list with its remedy; empty when there is none."""
        if self._fault:
            return self._fault
        if members.is_unknown_member_list(self._current, self._shared_list):
            assert self._shared_list is not None
            own, wanted = ", ".join(self._current), ", ".join(self._shared_list.members)
            return (
                f"<nodes> here is {own}, the cluster's members are {wanted}: "
                "put them into etc/ossec.conf and restart"
            )
        return ""

    async def change(self, wanted: Addresses, who: str) -> MemberList:
        """Store a new list for all nodes; `WrongRevision` when another change came first."""
        bucket = await self._deps.link.bucket(BUCKET)
        entry = await bucket.get(KEY)
        before = members.decode_list(entry.value) if entry is not None else None
        after = members.build_next_member_list(
            before, self._current, wanted, who, self._clock.now().timestamp()
        )
        if entry is None:
            await bucket.create(KEY, members.encode_list(after))
        else:
            await bucket.update(KEY, members.encode_list(after), entry.revision)
        self._pending_reason, self._checks = None, 0
        log.info("The members change: %s", ", ".join(wanted))
        return after

    async def run(self, stop: Stop) -> None:
        """Follow the list until `stop`."""
        await follow(self._clock, self._watch_table, stop, name="list of members")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._deps.link.bucket(BUCKET)
        async for change in bucket.watch(stop):
            if isinstance(change, BucketEntry):
                await self._apply_entry(change)
            elif isinstance(change, Removed):
                self._shared_list = None

    async def _apply_entry(self, entry: BucketEntry) -> None:
        if entry.key != KEY:
            return
        try:
            self._shared_list = members.decode_list(entry.value)
        except PeerError as error:
            log.error("The list of members is ignored: %s", error.reason)
            return
        wanted = members.choose_list_to_follow(self._current, self._shared_list)
        if wanted is None:
            if (fault := self.fault()) != "":
                log.error("%s", fault)
            return
        self._current, self._fault = wanted, ""
        log.info("The members are %s from now on", ", ".join(wanted))
        try:
            await self._follow(wanted)
        except GarrisonError as error:
            self._fault = f"the members changed, but etc/ossec.conf was not updated: {error}"
            log.error("%s", self._fault)

    async def lead(self, stop: Stop) -> None:
        """Apply the list to the engine until `stop`, while this node is the master."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="members")

    async def check(self) -> None:
        """Take the next steps towards the list, on the master only."""
        if not self._deps.lease.is_held() or len(self._current) < 3:
            self._pending_reason = None
            return
        for _ in range(STEPS_AT_ONCE):
            step = await self._find_next_step()
            if step is None or isinstance(step, Wait):
                self._record_pending_reason(step)
                return
            try:
                await self._execute_step(step)
            except CoordinationError as error:
                self._record_pending_reason(Wait(str(error)))
                return

    async def _find_next_step(self) -> members.Step | None:
        try:
            streams, peers = await self._deps.link.streams(), await self._fetch_engine_peers()
        except CoordinationError as error:
            return Wait(f"the engine does not report which members store its data: {error}")
        return members.plan_next_step(self._current, self._deps.presence.nodes(), streams, peers)

    async def _fetch_engine_peers(self) -> Sequence[CountedPeer] | None:
        """Return the engine's own list of members; None without the cluster's key or without a connection to a
        member."""
        deps, credentials = self._deps, self._deps.cluster_keys.credentials
        member = deps.link.member()
        if credentials.authorities is None or member is None:
            return None
        return await deps.peers.all(member, credentials.authorities.nodes, credentials.files)

    async def _execute_step(self, step: Replicate | RemoveMember) -> None:
        deps, credentials = self._deps, self._deps.cluster_keys.credentials
        if not deps.lease.is_held():
            return
        if isinstance(step, Replicate):
            await deps.link.replicate(step.stream, step.replicas)
            module_log.info("%s is stored on %d members from now on", step.stream, step.replicas)
            return
        member = deps.link.member()
        assert credentials.authorities is not None
        if member is not None:
            assert isinstance(step.peer, CountedPeer)
            await deps.peers.remove_peer(step.peer, member, credentials.authorities.nodes, credentials.files)
            log.info("The engine removed the member %s", step.peer.node or step.peer.id)

    def _record_pending_reason(self, step: Wait | None) -> None:
        why = step.why if step is not None else ""
        if why and why != self._pending_reason:
            log.info("The engine's members are not settled: %s", why)
        elif not why and self._pending_reason:
            log.info("The engine's members are settled")
        self._pending_reason = why
        self._checks += 1


async def store_nodes(home: Home, members: tuple[str, ...]) -> None:
    """Run `write_nodes` in a thread, so that a slow disk does not block the node."""
    await asyncio.to_thread(write_nodes, home, members)
