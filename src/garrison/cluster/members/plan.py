"""The list of the engine's members, its changes, and the steps with which the master applies them. Pure.

    bucket `members`, key `now`: the list, and all lists before it
    command ─▶ a new list ─▶ every node follows (ossec.conf, connection, engine) ─▶ the master: `plan_next_step`

A node with a former list was down during the change, and follows. A node with any other list was edited by hand: it
keeps its list and reports the difference.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Protocol

from msgspec import Meta

from garrison.config.sections.checks import is_host
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.conf import MAX_MEMBERS, replicas
from garrison.coordination.records import Author, decode_record, encode_record
from garrison.core.errors import PeerError, Refused

BUCKET, KEY = "members", "now"
MAX_FORMER = 50
"""Former lists."""


Addresses = tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberList:
    """The members' addresses and all former lists, the latest first. `who` made the change at `at` (seconds since
    1970)."""

    members: Addresses
    former: Annotated[tuple[Addresses, ...], Meta(max_length=MAX_FORMER)] = ()
    who: Author = ""
    at: float = 0.0


def encode_list(members: MemberList) -> bytes:
    """Return the value of the entry."""
    return encode_record(members)


def decode_list(text: bytes) -> MemberList:
    """Return the list; `PeerError` for anything else. Unknown members are ignored."""
    member_list = decode_record(text, MemberList)
    for addresses in (*member_list.former, member_list.members):
        if not 1 <= len(addresses) <= MAX_MEMBERS or len(addresses) == 2:
            raise PeerError("the list of members has an invalid length")
        if not all(map(is_host, addresses)) or len(set(addresses)) != len(addresses):
            raise PeerError("the list of members holds an invalid address")
    return member_list


def build_next_member_list(
    before: MemberList | None, configured: Addresses, wanted: Addresses, who: str, at: float
) -> MemberList:
    """Return the next list. The first change uses `configured`, the list of this node, as the former one."""
    present = before.members if before is not None else configured
    former = before.former if before is not None else ()
    kept = tuple(addresses for addresses in (present, *former) if set(addresses) != set(wanted))
    return MemberList(members=wanted, former=kept[:MAX_FORMER], who=who, at=at)


def choose_list_to_follow(own: Addresses, shared_list: MemberList | None) -> Addresses | None:
    """Return the list that this node must use now; None when it keeps its own."""
    if shared_list is None or set(own) == set(shared_list.members):
        return None
    return (
        shared_list.members
        if any(set(own) == set(former_members) for former_members in shared_list.former)
        else None
    )


def is_unknown_member_list(own: Addresses, shared_list: MemberList | None) -> bool:
    """Return True when the node's list is neither the present list nor a former one."""
    return (
        shared_list is not None
        and set(own) != set(shared_list.members)
        and choose_list_to_follow(own, shared_list) is None
    )


def tolerated_losses(count: int) -> int:
    """Return how many of `count` members may fail at the same time."""
    return (count - 1) // 2


# -- planned changes ---------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberChange:
    """Addresses to add, and nodes to remove (by name or address)."""

    join: Addresses = ()
    leave: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberPlan:
    """The result of a change. The nodes at `missing` must run as members first. `leaving` has addresses."""

    before: Addresses
    after: Addresses
    joining: Addresses
    leaving: Addresses
    missing: Addresses
    names: Mapping[str, str]
    """Address -> name of each live node."""
    survives: int
    survived: int
    """The number of members that may fail after the change, and before it."""


def plan_change(
    change: MemberChange, present: Addresses, node_infos: Sequence[NodeInfo], master: str | None
) -> MemberPlan:
    """Return the plan; `Refused` with the remedy when it is not possible."""
    names = {node_info.address: node_info.name for node_info in node_infos}
    leaving = tuple(_resolve_member_address(word, present, node_infos) for word in change.leave)
    for address in change.join:
        if not is_host(address):
            raise Refused(f"'{address[:60]}' is not an address", 1000)
    joining = tuple(address for address in dict.fromkeys(change.join) if address not in present)
    after = tuple(address for address in present if address not in leaving) + joining
    if len(present) == 1 and len(after) != 1:
        raise Refused(_FROM_ONE, 1000)
    if len(after) < 3 and after != present:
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
        before=present,
        after=after,
        joining=joining,
        leaving=leaving,
        missing=tuple(address for address in after if address not in live),
        names=names,
        survives=tolerated_losses(len(after)),
        survived=tolerated_losses(len(present)),
    )


_FROM_ONE = (
    "The cluster has one member, whose data cannot be copied to others while it runs: make a backup "
    "(garrison backup FILE), list three addresses under <nodes> on all three, start them, and restore the backup "
    "(garrison restore FILE)"
)


def _resolve_member_address(word: str, present: Addresses, node_infos: Sequence[NodeInfo]) -> str:
    if word in present:
        return word
    for node_info in node_infos:
        if node_info.name == word:
            if node_info.address in present:
                return node_info.address
            raise Refused(
                f"{word} is not an engine member, so nothing has to be changed for it: drain it, stop it, and if it "
                "has an issued identity, revoke that",
                1000,
            )
    raise Refused(f"No member '{word[:60]}': name a live node, or the address of one that is gone", 1000)


# -- steps of the master ------------------------------------------------------


class EngineStream(Protocol):
    """A table or file store of the engine."""

    @property
    def name(self) -> str: ...

    @property
    def replicas(self) -> int: ...

    @property
    def keepers(self) -> Mapping[str, bool]: ...


class EnginePeer(Protocol):
    """A member in the engine's own list."""

    @property
    def id(self) -> str: ...

    @property
    def node(self) -> str: ...

    @property
    def is_online(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class Replicate:
    """Store the stream on this many members."""

    stream: str
    replicas: int


@dataclass(frozen=True, slots=True)
class RemoveMember:
    """Remove the member from the engine's own list."""

    peer: EnginePeer


@dataclass(frozen=True, slots=True)
class Wait:
    """Nothing can be done now, for this reason."""

    why: str


Step = Replicate | RemoveMember | Wait


def plan_next_step(
    wanted: Addresses,
    node_infos: Sequence[NodeInfo],
    streams: Sequence[EngineStream],
    peers: Sequence[EnginePeer] | None,
) -> Step | None:
    """Return the next step towards the wanted members; None when the engine has them.

    `peers` is None when this node cannot read the engine's own list. No member is removed while data is still copied,
    so that no loss endangers it.
    """
    names = {node_info.address: node_info.name for node_info in node_infos if node_info.is_member}
    if missing := [address for address in wanted if address not in names]:
        return Wait(f"no member runs at {', '.join(missing)}")
    members = {names[address] for address in wanted}
    target = replicas(wanted)
    for stream in streams:
        if stream.replicas > target:
            return Replicate(stream.name, target)
    if peers is not None and (step := _plan_step_for_unlisted_members(members, streams, peers)) is not None:
        return step
    for stream in streams:
        if stream.replicas < target:
            return Replicate(stream.name, target)
    if unsettled := [stream.name for stream in streams if not _is_fully_replicated(stream, members, target)]:
        return Wait(f"{len(unsettled)} of {len(streams)} tables are being copied")
    return None


def _plan_step_for_unlisted_members(
    members: set[str], streams: Sequence[EngineStream], peers: Sequence[EnginePeer]
) -> Step | None:
    """Return the step for members that the engine has and the list has not."""
    strays = [peer for peer in peers if peer.node not in members]
    online = {peer.node for peer in peers if peer.is_online}
    if not members <= online:
        return Wait(f"the engine does not see {', '.join(sorted(members - online))}")
    if not strays:
        return None
    if running := [peer for peer in strays if peer.is_online]:
        return Wait(f"the engine of {running[0].node or running[0].id} still runs")
    if any(not whole for stream in streams for node, whole in stream.keepers.items() if node in members):
        return Wait("the data of members is being copied")
    return RemoveMember(strays[0])


def _is_fully_replicated(stream: EngineStream, members: set[str], target: int) -> bool:
    keepers = stream.keepers
    return target == 1 or (len(keepers) >= target and all(keepers.values()) and set(keepers) <= members)
