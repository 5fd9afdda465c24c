"""Defines the member list of the cluster engine (NATS JetStream), validates changes to that list, and plans the steps
that apply a change. Pure.

    bucket `members`, key `now`: the list, and all lists before it
    command ─▶ a new list ─▶ every node follows (ossec.conf, connection, engine) ─▶ the master: `plan_next_reconcile_step`

A node that still uses an earlier list was down during the change, so it adopts the current list. Any other list was
edited by hand: the node keeps that list and reports the difference.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Protocol

from msgspec import Meta

from garrison.config.sections.checks import is_ip_or_host_name
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.conf import MAX_MEMBERS, choose_replica_count
from garrison.coordination.records import Author, decode_record, encode_record
from garrison.core.errors import PeerError, Refused

BUCKET, KEY = "members", "now"
MAX_FORMER_LISTS = 50
"""Maximum number of earlier member lists to retain."""


Addresses = tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberList:
    """The current addresses of the cluster engine's members, and the earlier lists, newest first.

    `who` is the account that made the last change, and `at` is the Unix time of that change.
    """

    members: Addresses
    former: Annotated[tuple[Addresses, ...], Meta(max_length=MAX_FORMER_LISTS)] = ()
    who: Author = ""
    at: float = 0.0


def encode_member_list(members: MemberList) -> bytes:
    """Encode the member list as JSON for the key-value bucket."""
    return encode_record(members)


def decode_member_list(text: bytes) -> MemberList:
    """Decode and validate a stored member list, ignoring unknown fields. Raises `PeerError` if it is invalid."""
    member_list = decode_record(text, MemberList)
    for addresses in (*member_list.former, member_list.members):
        if not 1 <= len(addresses) <= MAX_MEMBERS or len(addresses) == 2:
            raise PeerError("the list of members has an invalid length")
        if not all(map(is_ip_or_host_name, addresses)) or len(set(addresses)) != len(addresses):
            raise PeerError("the list of members holds an invalid address")
    return member_list


def build_next_member_list(
    stored_list: MemberList | None,
    configured_members: Addresses,
    new_members: Addresses,
    author: str,
    changed_at: float,
) -> MemberList:
    """Return a member list with `new_members`, and with the current members added to its history.

    If no list is stored yet, `configured_members` counts as current.
    """
    current_members = stored_list.members if stored_list is not None else configured_members
    former = stored_list.former if stored_list is not None else ()
    history = tuple(
        addresses for addresses in (current_members, *former) if set(addresses) != set(new_members)
    )
    return MemberList(members=new_members, former=history[:MAX_FORMER_LISTS], who=author, at=changed_at)


def find_newer_member_list_to_adopt(
    local_members: Addresses, shared_list: MemberList | None
) -> Addresses | None:
    """Return the cluster's current members if this node still uses an earlier member list.

    Return None if its list is current or was edited by hand.
    """
    if shared_list is None or set(local_members) == set(shared_list.members):
        return None
    return (
        shared_list.members
        if any(set(local_members) == set(former_members) for former_members in shared_list.former)
        else None
    )


def is_unknown_member_list(local_members: Addresses, shared_list: MemberList | None) -> bool:
    """Return True if this node's member list is neither the cluster's current list nor an earlier one, as after a
    manual edit.
    """
    return (
        shared_list is not None
        and set(local_members) != set(shared_list.members)
        and find_newer_member_list_to_adopt(local_members, shared_list) is None
    )


def count_tolerated_failures(member_count: int) -> int:
    """Return how many cluster engine members may fail at once without losing the majority."""
    return (member_count - 1) // 2


# -- planned changes ---------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberChange:
    """A requested change of the cluster engine's members: addresses to add, and nodes to remove by name or address."""

    join: Addresses = ()
    leave: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberPlan:
    """The effect of a change of the cluster engine's members, as lists of addresses.

    `missing` lists the addresses at which no member runs yet. They must be started before the change.
    """

    before: Addresses
    after: Addresses
    joining: Addresses
    leaving: Addresses
    missing: Addresses
    names: Mapping[str, str]
    """The name of each live node, by address."""
    survives: int
    survived: int
    """The number of members that may fail after the change, and before it."""


def plan_member_change(
    change: MemberChange, current_members: Addresses, node_infos: Sequence[NodeInfo], master: str | None
) -> MemberPlan:
    """Validate a change of the cluster engine's members and return its plan.

    Raises `Refused`, with advice, if the change is impossible.
    """
    names = {node_info.address: node_info.name for node_info in node_infos}
    leaving = tuple(
        _resolve_member_address(name_or_address, current_members, node_infos)
        for name_or_address in change.leave
    )
    for address in change.join:
        if not is_ip_or_host_name(address):
            raise Refused(f"'{address[:60]}' is not an address", 1000)
    joining = tuple(address for address in dict.fromkeys(change.join) if address not in current_members)
    after = tuple(address for address in current_members if address not in leaving) + joining
    if len(current_members) == 1 and len(after) != 1:
        raise Refused(_SINGLE_MEMBER_ERROR, 1000)
    if len(after) < 3 and after != current_members:
        raise Refused(
            f"{len(after)} members cannot form a majority when one is lost: let another join in its place "
            "(garrison cluster join ADDRESS --instead-of NODE)",
            1000,
        )
    if len(after) > MAX_MEMBERS:
        raise Refused(
            f"more than {MAX_MEMBERS} members only slow each other down: let the others be workers", 1000
        )
    if any(names.get(address) == master for address in leaving):
        raise Refused(f"{master} is the master now: garrison cluster step-down first", 1000)
    live = {node_info.address for node_info in node_infos if node_info.is_member}
    return MemberPlan(
        before=current_members,
        after=after,
        joining=joining,
        leaving=leaving,
        missing=tuple(address for address in after if address not in live),
        names=names,
        survives=count_tolerated_failures(len(after)),
        survived=count_tolerated_failures(len(current_members)),
    )


_SINGLE_MEMBER_ERROR = (
    "The cluster has one member, whose data cannot be copied to others while it runs: make a backup "
    "(garrison backup FILE), list three addresses under <nodes> on all three, start them, and restore the backup "
    "(garrison restore FILE)"
)


def _resolve_member_address(
    name_or_address: str, current_members: Addresses, node_infos: Sequence[NodeInfo]
) -> str:
    if name_or_address in current_members:
        return name_or_address
    for node_info in node_infos:
        if node_info.name == name_or_address:
            if node_info.address in current_members:
                return node_info.address
            raise Refused(
                f"{name_or_address} is not an engine member, so nothing has to be changed for "
                "it: drain it, stop it, and if it "
                "has an issued identity, revoke that",
                1000,
            )
    raise Refused(
        f"No member '{name_or_address[:60]}': name a live node, or the address of one that is gone", 1000
    )


# -- steps of the master ------------------------------------------------------


class EngineStream(Protocol):
    """A JetStream stream of the cluster engine, which backs a key-value table or a file store."""

    @property
    def name(self) -> str: ...

    @property
    def replicas(self) -> int: ...

    @property
    def keepers(self) -> Mapping[str, bool]: ...


class EnginePeer(Protocol):
    """A server in the cluster engine's own peer list."""

    @property
    def id(self) -> str: ...

    @property
    def node(self) -> str: ...

    @property
    def is_online(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class Replicate:
    """A step that sets the number of replicas of a JetStream stream."""

    stream: str
    replicas: int


@dataclass(frozen=True, slots=True)
class RemoveMember:
    """A step that removes a server from the cluster engine's own peer list."""

    peer: EnginePeer


@dataclass(frozen=True, slots=True)
class Wait:
    """The result when no membership step is possible yet; `why` is the reason."""

    why: str


Step = Replicate | RemoveMember | Wait


def plan_next_reconcile_step(
    target_members: Addresses,
    node_infos: Sequence[NodeInfo],
    streams: Sequence[EngineStream],
    peers: Sequence[EnginePeer] | None,
) -> Step | None:
    """Return the next step that brings the cluster engine's peers and replicas in line with `target_members`, or None
    if they already match.

    `peers` is JetStream's peer list, or None if this node cannot read it. To protect the data, no peer is removed while
    replicas are still catching up.
    """
    names = {node_info.address: node_info.name for node_info in node_infos if node_info.is_member}
    if missing := [address for address in target_members if address not in names]:
        return Wait(f"no member runs at {', '.join(missing)}")
    members = {names[address] for address in target_members}
    target = choose_replica_count(target_members)
    for stream in streams:
        if stream.replicas > target:
            return Replicate(stream.name, target)
    if peers is not None and (step := _plan_removal_of_former_peers(members, streams, peers)) is not None:
        return step
    for stream in streams:
        if stream.replicas < target:
            return Replicate(stream.name, target)
    if unsettled := [stream.name for stream in streams if not _is_fully_replicated(stream, members, target)]:
        return Wait(f"{len(unsettled)} of {len(streams)} tables are being copied")
    return None


def _plan_removal_of_former_peers(
    members: set[str], streams: Sequence[EngineStream], peers: Sequence[EnginePeer]
) -> Step | None:
    """Return the step that removes a cluster engine peer that is no longer in the member list, or a reason to wait.

    Return None if nothing is to be done.
    """
    unlisted = [peer for peer in peers if peer.node not in members]
    online = {peer.node for peer in peers if peer.is_online}
    if not members <= online:
        return Wait(f"the engine does not see {', '.join(sorted(members - online))}")
    if not unlisted:
        return None
    if running := [peer for peer in unlisted if peer.is_online]:
        return Wait(f"the engine of {running[0].node or running[0].id} still runs")
    if any(
        not is_current for stream in streams for node, is_current in stream.keepers.items() if node in members
    ):
        return Wait("the data of members is being copied")
    return RemoveMember(unlisted[0])


def _is_fully_replicated(stream: EngineStream, members: set[str], target_replicas: int) -> bool:
    keepers = stream.keepers
    return target_replicas == 1 or (
        len(keepers) >= target_replicas and all(keepers.values()) and set(keepers) <= members
    )
