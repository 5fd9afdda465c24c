"""Applies changes of the cluster's member list.

Every node updates its own configuration, and the master also reconfigures the cluster engine (NATS JetStream). The
`plan` module computes the steps.
"""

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
from garrison.config.nodes_edit import replace_cluster_nodes
from garrison.config.reader import load_manager_config
from garrison.coordination.client import EngineLink
from garrison.coordination.lease import Lease
from garrison.coordination.link import BucketEntry
from garrison.coordination.mirror import Mirror
from garrison.coordination.peers_client import CountedPeer, EnginePeers
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, GarrisonError, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import ClusterAdapter
from garrison.core.tasks import Stop, run_periodically

log = ClusterAdapter("Members", "Main")
module_log = logging.getLogger(__name__)

CHECK_INTERVAL_S = 2.0

MAX_STEPS_PER_CHECK = 40
"""Maximum number of membership steps that the master executes in one check."""


def write_members_to_config(home: Home, members: Addresses) -> None:
    """Write the member addresses into `<nodes>` of `etc/ossec.conf`.

    If `Refused` or `StoreError` is raised, the file is unchanged.
    """
    path = home.conf
    try:
        before, mode = path.read_text("utf-8"), path.stat().st_mode & 0o777
    except (OSError, UnicodeDecodeError) as error:
        raise StoreError(str(path), str(error)) from error
    write_atomic(path, replace_cluster_nodes(before, members).encode(), mode)
    try:
        if set(load_manager_config(home).config.cluster.nodes) != set(members):
            raise Refused("its <nodes> block is not the one that is read", 1000)
    except GarrisonError:
        write_atomic(path, before.encode(), mode)
        raise


class FollowMembers(Protocol):
    """Callback that reconfigures this node for a new member list.

    It raises a `GarrisonError` that names the part that failed.
    """

    async def __call__(self, members: Addresses) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class MembershipDependencies:
    """The node components that membership changes use."""

    link: EngineLink
    lease: Lease
    presence: Presence
    cluster_keys: ClusterKeys
    peers: EnginePeers


class Membership:
    """Tracks the cluster engine's member list on this node, and applies changes to it."""

    def __init__(
        self,
        deps: MembershipDependencies,
        configured_members: Addresses,
        clock: Clock,
        apply_member_list: FollowMembers,
    ) -> None:
        self._deps = deps
        self._clock = clock
        self._follow = apply_member_list
        self._current = configured_members
        self._mirror = Mirror(deps.link, clock, BUCKET, _decode_list_entry, self._apply_stored_member_list)
        self._pending_reason: str | None = None
        self._checks = 0
        self._apply_error = ""

    @property
    def _shared_list(self) -> MemberList | None:
        return self._mirror.items.get(KEY)

    def current_members(self) -> Addresses:
        """Return the addresses of the cluster engine members that this node currently uses."""
        return self._current

    def pending_reason(self) -> str | None:
        """Return the reason why a change of the member list is not fully applied to NATS JetStream yet.

        The result is empty once the change is fully applied, and None before the first check.
        """
        return self._pending_reason

    def count_reconcile_checks(self) -> int:
        """Return how often the master has compared the cluster engine with the member list since the list last
        changed.
        """
        return self._checks

    def describe_member_list_problem(self) -> str:
        """Return the problem with this node's configured member list, with its remedy; empty if there is none."""
        if self._apply_error:
            return self._apply_error
        if members.is_unknown_member_list(self._current, self._shared_list):
            assert self._shared_list is not None
            own, wanted = ", ".join(self._current), ", ".join(self._shared_list.members)
            return (
                f"<nodes> here is {own}, the cluster's members are {wanted}: "
                "put them into etc/ossec.conf and restart"
            )
        return ""

    async def change_members(self, new_members: Addresses, author: str) -> MemberList:
        """Store a new member list for all nodes, and return it.

        Raises `WrongRevision` if a concurrent change came first.
        """
        bucket = await self._deps.link.open_bucket(BUCKET)
        entry = await bucket.get(KEY)
        before = members.decode_member_list(entry.value) if entry is not None else None
        after = members.build_next_member_list(
            before, self._current, new_members, author, self._clock.now().timestamp()
        )
        if entry is None:
            await bucket.create(KEY, members.encode_member_list(after))
        else:
            await bucket.update(KEY, members.encode_member_list(after), entry.revision)
        self._pending_reason, self._checks = None, 0
        log.info("The members change: %s", ", ".join(new_members))
        return after

    async def run(self, stop: Stop) -> None:
        """Watch the cluster's member list and apply its changes to this node until `stop` is set."""
        await self._mirror.run(stop)

    async def _apply_stored_member_list(self) -> None:
        if self._shared_list is None:
            return
        new_members = members.find_newer_member_list_to_adopt(self._current, self._shared_list)
        if new_members is None:
            if (problem := self.describe_member_list_problem()) != "":
                log.error("%s", problem)
            return
        self._current, self._apply_error = new_members, ""
        log.info("The members are %s from now on", ", ".join(new_members))
        try:
            await self._follow(new_members)
        except GarrisonError as error:
            self._apply_error = f"the members changed, but etc/ossec.conf was not updated: {error}"
            log.error("%s", self._apply_error)

    async def run_reconcile_loop(self, stop: Stop) -> None:
        """While this node is the master, periodically reconcile the cluster engine with the member list, until `stop`
        is set.
        """
        await run_periodically(self._clock, CHECK_INTERVAL_S, self.reconcile_engine, stop, name="members")

    async def reconcile_engine(self) -> None:
        """On the master, execute the next steps that bring the cluster engine's peers and replicas in line with the
        member list.
        """
        if not self._deps.lease.is_held() or len(self._current) < 3:
            self._pending_reason = None
            return
        for _ in range(MAX_STEPS_PER_CHECK):
            step = await self._find_next_reconcile_step()
            if step is None or isinstance(step, Wait):
                self._record_why_change_is_pending(step)
                return
            try:
                await self._execute_reconcile_step(step)
            except CoordinationError as error:
                self._record_why_change_is_pending(Wait(str(error)))
                return

    async def _find_next_reconcile_step(self) -> members.Step | None:
        try:
            streams, peers = await self._deps.link.list_streams(), await self._fetch_engine_peers()
        except CoordinationError as error:
            return Wait(f"the engine does not report which members store its data: {error}")
        return members.plan_next_reconcile_step(
            self._current, self._deps.presence.list_live_nodes(), streams, peers
        )

    async def _fetch_engine_peers(self) -> Sequence[CountedPeer] | None:
        """Return the cluster engine's own peer list, or None if this node lacks the cluster key or a connection to a
        member.
        """
        deps, credentials = self._deps, self._deps.cluster_keys.credentials
        member = deps.link.get_connected_member()
        if credentials.authorities is None or member is None:
            return None
        return await deps.peers.list_peers(member, credentials.authorities.nodes, credentials.files)

    async def _execute_reconcile_step(self, reconcile_step: Replicate | RemoveMember) -> None:
        deps, credentials = self._deps, self._deps.cluster_keys.credentials
        if not deps.lease.is_held():
            return
        if isinstance(reconcile_step, Replicate):
            await deps.link.set_replica_count(reconcile_step.stream, reconcile_step.replicas)
            module_log.info(
                "%s is stored on %d members from now on", reconcile_step.stream, reconcile_step.replicas
            )
            return
        member = deps.link.get_connected_member()
        assert credentials.authorities is not None
        if member is not None:
            assert isinstance(reconcile_step.peer, CountedPeer)
            await deps.peers.remove_peer(
                reconcile_step.peer, member, credentials.authorities.nodes, credentials.files
            )
            log.info("The engine removed the member %s", reconcile_step.peer.node or reconcile_step.peer.id)

    def _record_why_change_is_pending(self, wait_step: Wait | None) -> None:
        reason = wait_step.why if wait_step is not None else ""
        if reason and reason != self._pending_reason:
            log.info("The engine's members are not settled: %s", reason)
        elif not reason and self._pending_reason:
            log.info("The engine's members are settled")
        self._pending_reason = reason
        self._checks += 1


async def write_members_to_config_in_thread(home: Home, members: tuple[str, ...]) -> None:
    """Write the member addresses into `etc/ossec.conf` in a thread, so that a slow disk does not block the event loop."""
    await asyncio.to_thread(write_members_to_config, home, members)


def _decode_list_entry(entry: BucketEntry) -> MemberList | None:
    """Return the list of members; None for the other keys of the bucket, which belong to `cluster.joining`."""
    return members.decode_member_list(entry.value) if entry.key == KEY else None
