"""Decides what becomes of a node's copies after an operator edited its `<cluster>`. Pure.

An engine with other table ids than the node's copies is another cluster, or the node's own cluster after a loss of data.
The node sets its copies aside only with a proof of the first. Without one it keeps them, and `garrison cluster recover`
may use them.

Three or more members begin with an empty engine. The first candidate under `<nodes>` that had an engine of its own is
the founder: its data fills the new engine.

    bucket `members`, key `founder`: the value of `Founder`

Source: docs/decisions/043-joining-another-cluster.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Annotated

from msgspec import Meta

from garrison.fabric.identity.node_info import MAX_TEXT, NodeInfo
from garrison.fabric.table_id import MAX_REPLACED, TableId

FOUNDER_KEY = "founder"

MIN_FORMED_MEMBERS = 3
"""An engine whose master has seen this many members is a formed cluster, and no later member becomes its founder."""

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


class Verdict(Enum):
    """The node's decision about its copies."""

    KEEP = "keep"
    FOUND = "fill the engine with them"
    SET_ASIDE = "set them aside"


@dataclass(frozen=True, slots=True)
class Undecided:
    """The node asks the engine again. `reason` is "fault: remedy"."""

    reason: str


def lineage_of(tables: Iterable[TableId]) -> frozenset[str]:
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


def judge(
    origin: Origin, lineage: frozenset[str], present: Place, engine: EngineFacts, *, is_candidate: bool
) -> Verdict | Undecided:
    """Return what a node does whose copies have `lineage`, and for which `may_have_moved` is True."""
    former, founder = origin.place, engine.founder
    may_found = is_candidate and former.is_only_member and present.own is not None
    if founder is not None and not founder.is_done:
        if may_found and founder.address == present.own and not lineage.isdisjoint(founder.lineage):
            return Verdict.FOUND
        return Undecided(f"it waits for the data of {founder.address}: see that this member runs")
    if may_found and _is_new(engine):
        return _found_or_wait(present, engine)
    if former.is_only_member and not origin.has_other_nodes:
        return Verdict.SET_ASIDE  # its former engine is on its own disk, so no engine has lost anything
    if not lineage.isdisjoint(engine.lineage | (founder.lineage if founder else frozenset())):
        return Verdict.KEEP
    if founder is not None and set(former.members) < set(present.members):
        return Verdict.SET_ASIDE  # another member has founded the cluster that took in the former one
    if not former.other_members.isdisjoint(present.members) or (present.own and not engine.known):
        return Verdict.KEEP
    if not engine.known:
        return Undecided("it waits for the first master of its new cluster: start that node")
    has_other_key = former.authorities.isdisjoint(present.authorities)
    ran_side_by_side = any(node.is_member and node.joined_at < origin.seen_at for node in engine.live)
    return Verdict.SET_ASIDE if has_other_key or ran_side_by_side else Verdict.KEEP


def _is_new(engine: EngineFacts) -> bool:
    is_formed = sum(node.is_member for node in engine.known) >= MIN_FORMED_MEMBERS
    return engine.founder is None and not is_formed


def _found_or_wait(present: Place, engine: EngineFacts) -> Verdict | Undecided:
    """A member that is in a list of nodes has declined to found the cluster."""
    assert present.own is not None
    declined = {node.address for node in (*engine.live, *engine.known)}
    for member in present.members[: present.members.index(present.own)]:
        if member not in declined:
            remedy = "start that member, or list first the one whose data shall hold"
            return Undecided(f"it waits for {member}, which comes before it under <nodes>: {remedy}")
    return Verdict.FOUND
