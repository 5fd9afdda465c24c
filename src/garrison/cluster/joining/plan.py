"""Decides what becomes of a node's copies after an operator edited its `<cluster>`. Pure.

An engine with other table ids than the node's copies is another cluster, or the node's own cluster after a loss of data.
The node sets its copies aside only with a proof of the first. Without one it keeps them, and `garrison cluster recover`
may use them.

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

from garrison.coordination.identity.node_info import MAX_TEXT, NodeInfo
from garrison.coordination.table_id import MAX_REPLACED, TableId

FOUNDER_KEY = "founder"
FORMED_KEY = "formed"
DECLINED_PREFIX = "declined."

MIN_FORMED_MEMBERS = 3
"""An engine with agents whose master has seen this many members is in use, and no later member becomes its founder."""

Lineage = Annotated[frozenset[Annotated[str, Meta(max_length=32)]], Meta(max_length=4 * MAX_REPLACED + 2)]
"""The ids of the tables of agents and of shared files, and of all tables that they replace. They identify a cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A node's place in a cluster. `own` is its entry among `members`; None on a node that is not a member."""

    node_name: str
    members: tuple[str, ...]
    own: str | None
    authorities: frozenset[str]
    """Digests of the certificates that the cluster's key and name yield: one, or two during a rotation."""

    @property
    def is_only_member(self) -> bool:
        """True when the whole engine is on this node's disk."""
        return self.members == (self.own,)

    @property
    def other_members(self) -> set[str]:
        """The members without this node."""
        return set(self.members) - {self.own}


@dataclass(frozen=True, slots=True, kw_only=True)
class Founder:
    """The member whose data fills a new engine. `is_done` is True once the engine has all of it."""

    address: Annotated[str, Meta(max_length=MAX_TEXT)]
    lineage: Lineage
    is_done: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Origin:
    """The cluster that a node's copies came from."""

    place: Place
    has_other_nodes: bool = False
    seen_at: float = 0.0
    """A time at which the node followed that cluster, seconds since 1970; 0 when it is unknown."""
    aside: str = ""
    """The name of the folder to which the next start moves the copies; empty while the node keeps them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EngineFacts:
    """The state of the engine that the node reaches now."""

    lineage: frozenset[str] = frozenset()
    founder: Founder | None = None
    live: Sequence[NodeInfo] = ()
    known: Sequence[NodeInfo] = ()
    """The nodes that a master has recorded; empty while the engine never had a master."""
    declined: frozenset[str] = frozenset()
    """The members that wait and will not found the cluster."""
    is_formed: bool = False
    """True when the engine has had all its members, or when an operator has changed them."""
    has_agents: bool = False

    @property
    def decliners(self) -> set[str]:
        """The members that found nothing. A founder enters the list of nodes only after it wrote its entry."""
        return {*self.declined, *(node.address for node in (*self.live, *self.known))}


class Verdict(Enum):
    """The node's decision about its copies."""

    KEEP = "keep"
    FOUND = "fill the engine with them"
    SET_ASIDE = "set them aside"


@dataclass(frozen=True, slots=True)
class Undecided:
    """The node asks the engine again. `reason` is "fault: remedy"."""

    reason: str


_WAITS_FOR_MASTER = Undecided("it waits for the first master of its new cluster: start that node")


def collect_lineage_ids(tables: Iterable[TableId]) -> frozenset[str]:
    """Return the ids of the tables and of their predecessors."""
    return frozenset(
        name for table in tables for name in (table.id, *table.replaces, *table.positions) if name
    )


def may_have_moved(former: Place, present: Place) -> bool:
    """Return True when the node may reach another engine than at its last run."""
    if present.is_only_member:
        return False
    return former.is_only_member or set(former.members) != set(present.members)


def has_foreign_engine_data(former: Place, present: Place) -> bool:
    """Return True for a member with another key and other companions. Its engine data would damage their engine."""
    return (
        former.own is not None
        and present.own is not None
        and former.authorities.isdisjoint(present.authorities)
        and bool(former.other_members and present.other_members)
        and former.other_members.isdisjoint(present.other_members)
    )


def may_bootstrap_cluster(former: Place, present: Place, *, is_candidate: bool) -> bool:
    """Return True for a candidate that had an engine of its own, and is one of several members now."""
    return is_candidate and former.is_only_member and present.own is not None


def decide_join_action(
    origin: Origin, lineage: frozenset[str], present: Place, engine: EngineFacts, *, is_candidate: bool
) -> Verdict | Undecided:
    """Return what a node does whose copies have `lineage`, and for which `may_have_moved` is True."""
    former, founder = origin.place, engine.founder
    can_found = may_bootstrap_cluster(former, present, is_candidate=is_candidate)
    if founder is not None:
        if can_found and founder.address == present.own and not lineage.isdisjoint(founder.lineage):
            return Verdict.KEEP if founder.is_done else Verdict.FOUND
        if not founder.is_done:
            return _waits_for_data_of(founder.address)
    is_new = _is_new_cluster(present, engine)
    if can_found and is_new:
        return _found_or_wait(present, engine)
    if former.is_only_member and not origin.has_other_nodes:
        # Its former engine is on its own disk, so no engine has lost anything.
        return Verdict.SET_ASIDE if engine.known or founder is not None else _WAITS_FOR_MASTER
    if not lineage.isdisjoint(engine.lineage | (founder.lineage if founder else frozenset())):
        return Verdict.KEEP
    if founder is not None and set(former.members) < set(present.members):
        return Verdict.SET_ASIDE  # another member has founded the cluster that took in the former one
    if is_new and len(former.members) == 1 < len(present.members):
        for member in present.members:  # its former master may be any of them, under another spelling
            if member != present.own and member not in engine.decliners:
                return _waits_for_data_of(member)
    if not former.other_members.isdisjoint(present.members) or (present.own and not engine.known):
        return Verdict.KEEP
    if not engine.known:
        return _WAITS_FOR_MASTER
    has_other_key = former.authorities.isdisjoint(present.authorities)
    # The successor of a master often starts before that one stops, but it has no agents yet.
    ran_side_by_side = engine.has_agents and any(
        node.is_member and node.joined_at < origin.seen_at for node in engine.live
    )
    return Verdict.SET_ASIDE if has_other_key or ran_side_by_side else Verdict.KEEP


def _waits_for_data_of(member: str) -> Undecided:
    return Undecided(f"it waits for the data of {member}: see that this member runs")


def count_members(nodes: Iterable[NodeInfo]) -> int:
    """Return the number of different hosts that are members among these nodes."""
    return len({node.address for node in nodes if node.is_member})


def _is_new_cluster(present: Place, engine: EngineFacts) -> bool:
    """True while a founder may fill the engine. A cluster that serves agents need not have had all its members."""
    seen = count_members(engine.known)
    is_in_use = seen >= len(present.members) or (seen >= MIN_FORMED_MEMBERS and engine.has_agents)
    return engine.founder is None and not engine.is_formed and not is_in_use


def _found_or_wait(present: Place, engine: EngineFacts) -> Verdict | Undecided:
    assert present.own is not None
    for member in present.members[: present.members.index(present.own)]:
        if member not in engine.decliners:
            remedy = "start that member, or list first the one whose data shall hold"
            return Undecided(f"it waits for {member}, which comes before it under <nodes>: {remedy}")
    return Verdict.FOUND
