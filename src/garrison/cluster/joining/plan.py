"""Decides what a node does with its local cluster data after an operator edited `<cluster>`.

The node can keep the data, archive it, or seed a new cluster with it. Pure.

A cluster engine (NATS JetStream) with other table ids than the node's local copies is another cluster, or the node's
own cluster after a loss of data. The node sets its copies aside only with proof that it is another cluster. Without
proof it keeps them, and `garrison cluster recover` may use them.

Three or more members begin with an empty engine. The first candidate under `<nodes>` that had an engine of its own is
the founder: its data fills the new engine.

    bucket `members`, key `founder`             the value of `Founder`
                      key `formed`              the engine has had all its members, so nobody founds it
                      key `declined.ADDRESS`    this member waits, and is no founder

Source: docs/decisions/043-joining-another-cluster.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Annotated

from msgspec import Meta

from garrison.coordination.identity.node_info import MAX_TEXT_CHARS, NodeInfo
from garrison.coordination.table_id import MAX_REPLACED, TableId

FOUNDER_KEY = "founder"
FORMED_KEY = "formed"
DECLINED_PREFIX = "declined."

MIN_FORMED_MEMBERS = 3
"""A cluster that has agents and at least this many members counts as in use.

A node that joins later may not seed such a cluster with its local data.
"""

Lineage = Annotated[frozenset[Annotated[str, Meta(max_length=32)]], Meta(max_length=4 * MAX_REPLACED + 2)]
"""The ids that identify a cluster: those of its agent table, its shared-file table, and all earlier tables that these
replaced.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A node's configured cluster membership: the node's name and the addresses of the cluster engine's members.

    `own` is this node's address among them, or None if it is not a member.
    """

    node_name: str
    members: tuple[str, ...]
    own: str | None
    authorities: frozenset[str]
    """Digests of the CA certificates derived from the cluster's key and name: one, or two during a key rotation."""

    @property
    def is_only_member(self) -> bool:
        """True if this node is the only member of the cluster engine."""
        return self.members == (self.own,)

    @property
    def other_members(self) -> set[str]:
        """The addresses of the cluster engine's members, except this node."""
        return set(self.members) - {self.own}


@dataclass(frozen=True, slots=True, kw_only=True)
class Founder:
    """The member that seeds a new cluster engine with its local data. `is_done` is True once all data is written."""

    address: Annotated[str, Meta(max_length=MAX_TEXT_CHARS)]
    lineage: Lineage
    is_done: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Origin:
    """The record of which cluster a node's local data was copied from."""

    place: Place
    has_other_nodes: bool = False
    seen_at: float = 0.0
    """A Unix time at which the node was in sync with that cluster; 0 if unknown."""
    aside: str = ""
    """The name of the folder into which the next start moves the former cluster's data; empty if the node keeps the
    data.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class EngineFacts:
    """A snapshot of the cluster engine that the node now connects to, used to decide how to join it."""

    lineage: frozenset[str] = frozenset()
    founder: Founder | None = None
    live: Sequence[NodeInfo] = ()
    known: Sequence[NodeInfo] = ()
    """The nodes that a master has recorded; empty if the cluster never had a master."""
    declined: frozenset[str] = frozenset()
    """The addresses of the members that have declared that they will not seed the new cluster."""
    is_formed: bool = False
    """True once all members of the cluster engine have joined, or an operator has changed the member list."""
    has_agents: bool = False

    @property
    def non_founder_addresses(self) -> set[str]:
        """The addresses of the members that will not seed the new cluster with their local data.

        These are the members that declined to seed it, and all nodes in the node list. A member that seeds the cluster
        announces this before it enters that list.
        """
        return {*self.declined, *(node.address for node in (*self.live, *self.known))}


class Verdict(Enum):
    """A joining node's decision about its local cluster data: keep it, seed the new cluster with it, or set it aside."""

    KEEP = "keep"
    FOUND = "fill the engine with them"
    SET_ASIDE = "set them aside"


@dataclass(frozen=True, slots=True)
class Undecided:
    """The result when a joining node cannot decide yet and must query the cluster engine again.

    `reason` has the form "problem: remedy".
    """

    reason: str


_WAITS_FOR_MASTER = Undecided("it waits for the first master of its new cluster: start that node")


def collect_lineage_ids(tables: Iterable[TableId]) -> frozenset[str]:
    """Return the ids of the given agent or shared-file tables, plus the ids of all earlier tables that they replaced.

    These ids identify a cluster.
    """
    return frozenset(
        name for table in tables for name in (table.id, *table.replaces, *table.positions) if name
    )


def may_have_changed_cluster(former_place: Place, current_place: Place) -> bool:
    """Return True if the node may now connect to a different cluster engine than in its last run."""
    if current_place.is_only_member:
        return False
    return former_place.is_only_member or set(former_place.members) != set(current_place.members)


def has_foreign_engine_data(former_place: Place, current_place: Place) -> bool:
    """Return True if this node's stored NATS JetStream data belongs to another cluster.

    That is the case when both the cluster key and all other members have changed since the last run.

    Such data would damage the new cluster.
    """
    return (
        former_place.own is not None
        and current_place.own is not None
        and former_place.authorities.isdisjoint(current_place.authorities)
        and bool(former_place.other_members and current_place.other_members)
        and former_place.other_members.isdisjoint(current_place.other_members)
    )


def may_seed_new_cluster(former_place: Place, current_place: Place, *, is_candidate: bool) -> bool:
    """Return True if this node may seed a new cluster with its local data.

    The node must be a master candidate and a member of the new cluster engine, and must have run as a single member
    before.
    """
    return is_candidate and former_place.is_only_member and current_place.own is not None


def decide_join_action(
    origin: Origin, lineage: frozenset[str], current_place: Place, engine: EngineFacts, *, is_candidate: bool
) -> Verdict | Undecided:
    """Decide what a node that may have changed clusters does with its local data: keep it, archive it, or seed the new
    cluster with it.

    Return `Undecided` if the node must wait for other members first.

    `lineage` holds the table ids that identify the cluster from which the local data came.
    """
    former, founder = origin.place, engine.founder
    can_found = may_seed_new_cluster(former, current_place, is_candidate=is_candidate)
    if founder is not None:
        if can_found and founder.address == current_place.own and not lineage.isdisjoint(founder.lineage):
            return Verdict.KEEP if founder.is_done else Verdict.FOUND
        if not founder.is_done:
            return _build_waiting_for_member_verdict(founder.address)
    is_new = _is_new_cluster(current_place, engine)
    if can_found and is_new:
        return _decide_to_seed_cluster_or_wait(current_place, engine)
    if former.is_only_member and not origin.has_other_nodes:
        # Its former engine is on its own disk, so no engine has lost anything.
        return Verdict.SET_ASIDE if engine.known or founder is not None else _WAITS_FOR_MASTER
    if not lineage.isdisjoint(engine.lineage | (founder.lineage if founder else frozenset())):
        return Verdict.KEEP
    if founder is not None and set(former.members) < set(current_place.members):
        return Verdict.SET_ASIDE  # another member has founded the cluster that took in the former one
    if is_new and len(former.members) == 1 < len(current_place.members):
        for member in current_place.members:  # its former master may be any of them, under another spelling
            if member != current_place.own and member not in engine.non_founder_addresses:
                return _build_waiting_for_member_verdict(member)
    if not former.other_members.isdisjoint(current_place.members) or (current_place.own and not engine.known):
        return Verdict.KEEP
    if not engine.known:
        return _WAITS_FOR_MASTER
    has_other_key = former.authorities.isdisjoint(current_place.authorities)
    # The successor of a master often starts before that one stops, but it has no agents yet.
    ran_side_by_side = engine.has_agents and any(
        node.is_member and node.joined_at < origin.seen_at for node in engine.live
    )
    return Verdict.SET_ASIDE if has_other_key or ran_side_by_side else Verdict.KEEP


def _build_waiting_for_member_verdict(member: str) -> Undecided:
    return Undecided(f"it waits for the data of {member}: see that this member runs")


def count_engine_members(nodes: Iterable[NodeInfo]) -> int:
    """Return the number of distinct cluster engine members among the nodes, counted by address."""
    return len({node.address for node in nodes if node.is_member})


def _is_new_cluster(current_place: Place, engine: EngineFacts) -> bool:
    """Return True if the cluster is still new: no member has begun to seed it with data, and it is not in use yet."""
    seen = count_engine_members(engine.known)
    is_in_use = seen >= len(current_place.members) or (seen >= MIN_FORMED_MEMBERS and engine.has_agents)
    return engine.founder is None and not engine.is_formed and not is_in_use


def _decide_to_seed_cluster_or_wait(current_place: Place, engine: EngineFacts) -> Verdict | Undecided:
    assert current_place.own is not None
    for member in current_place.members[: current_place.members.index(current_place.own)]:
        if member not in engine.non_founder_addresses:
            remedy = "start that member, or list first the one whose data shall hold"
            return Undecided(f"it waits for {member}, which comes before it under <nodes>: {remedy}")
    return Verdict.FOUND
