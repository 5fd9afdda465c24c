"""Chooses the snapshots that restore a cluster whose engine lost its data. Pure.

Each live node reports its snapshots. Each store comes from the node with its newest copy. Among copies of unrelated
tables, the table of the node with the most agents counts.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated

from msgspec import Meta

from garrison.cluster.recovery.stores import AGENTS, FILES, USERS, DataStore
from garrison.cluster.settings.versions import ConfigVersion, PushedText
from garrison.coordination.table_id import TableCopy, TableId
from garrison.core.rpc import Count

MAX_TEXT = 400
"""Characters of a text in a snapshot."""

_Text = Annotated[str, Meta(max_length=MAX_TEXT)]
_Copies = Annotated[Mapping[_Text, TableCopy], Meta(max_length=100)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """The data on one node's disk. `agents_alarm` and `files_alarm` say why the engine does not update it.

    `agents_table` and `files_table` are the ids of the copied tables. `position` is the last copied revision of the
    table of agents.
    """

    node: _Text
    agents: Count = 0
    files: Count = 0
    agents_table: _Text = ""
    files_table: _Text = ""
    position: Count = 0
    pushed: Count = 0
    """The version of the pushed configuration, when the engine lost it."""
    agents_alarm: _Text = ""
    files_alarm: _Text = ""
    users_alarm: _Text = ""
    """Why the engine does not update the API's users."""
    copies: _Copies = field(default_factory=dict)
    """The origin of each copy, by the name of its store. A node of 0.3.0 sends none."""
    former: _Copies = field(default_factory=dict)
    """Copies of lost tables that had nothing to restore. Older copies of them have only data that was deleted."""

    def alarm_of(self, store: DataStore) -> str:
        """Return why the engine does not update this node's copy of the store."""
        return {AGENTS: self.agents_alarm, FILES: self.files_alarm, USERS: self.users_alarm}[store]

    def copy_of(self, store: DataStore) -> TableCopy:
        """Return the origin of this node's copy of the store."""
        of_0_3_0 = {
            AGENTS: TableCopy(TableId(id=self.agents_table), self.position),
            FILES: TableCopy(TableId(id=self.files_table)),
        }
        return self.copies.get(store.name) or of_0_3_0.get(store, TableCopy())


@dataclass(frozen=True, slots=True, kw_only=True)
class PushedCopy:
    """The pushed configuration on one node's disk. `text` is for all nodes, and `own` for this node alone."""

    node: _Text
    number: Annotated[int, Meta(gt=0, lt=10**6)]
    text: PushedText
    own: PushedText


def has_data_lost_by_engine(snapshot: Snapshot) -> bool:
    """Return True when the node has data that the engine lost."""
    return bool(snapshot.agents_alarm or snapshot.files_alarm or snapshot.users_alarm or snapshot.pushed)


def choose_restore_source(store: DataStore, snapshots: Sequence[Snapshot]) -> Snapshot | None:
    """Return the node with the newest copy of a lost store; None when there is nothing to restore."""
    kept = [snapshot for snapshot in snapshots if snapshot.alarm_of(store)]
    rivals = find_copies_of_lost_tables(store, snapshots)
    largest: dict[str, int] = {}
    for snapshot in kept:
        table = snapshot.copy_of(store).table.id
        largest[table] = max(snapshot.agents, largest.get(table, 0))

    def rank(snapshot: Snapshot) -> tuple[int, str, int, int, str]:
        """Copies of 0.3.0 have no position, so the position of the node's agents decides among them."""
        table = snapshot.copy_of(store).table.id
        return largest[table], table, snapshot.position, snapshot.files, snapshot.node

    newest = [
        snapshot
        for snapshot in kept
        if not any(rival.is_newer_than(snapshot.copy_of(store)) for rival in rivals)
    ]
    return max(newest, key=rank, default=None)


def find_copies_of_lost_tables(store: DataStore, snapshots: Sequence[Snapshot]) -> list[TableCopy]:
    """Return the origins of all copies of the store that come from a lost table; empty without any alarm."""
    kept = [snapshot.copy_of(store) for snapshot in snapshots if snapshot.alarm_of(store)]
    former = [snapshot.former[store.name] for snapshot in snapshots if store.name in snapshot.former]
    return kept + former if kept else []


def build_restored_version(copies: Iterable[PushedCopy], who: str, at: float) -> ConfigVersion:
    """Return the newest version of all copies, with the texts of all nodes that have it. `copies` is not empty."""
    newest = max(copies := list(copies), key=lambda copy: copy.number)
    same = sorted((copy for copy in copies if copy.number == newest.number), key=lambda copy: copy.node)
    return ConfigVersion(
        number=newest.number,
        text=newest.text,
        who=who,
        at=at,
        message="restored from the nodes",
        nodes={copy.node: copy.own for copy in same if copy.own},
    )
