"""Chooses the snapshots that restore a cluster whose engine lost its data. Pure.

Each live node reports its snapshots. Among snapshots of the same table, the newest is the best one. Among several
tables, the one with the most agents counts.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta

from garrison.cluster.settings.versions import ConfigVersion, PushedText
from garrison.ground.questions import Count

MAX_TEXT = 400
"""Characters of a text in a snapshot. Halved, long alarms make a snapshot invalid; doubled, a faulty node can send
more."""

_Text = Annotated[str, Meta(max_length=MAX_TEXT)]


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


@dataclass(frozen=True, slots=True, kw_only=True)
class PushedCopy:
    """The pushed configuration on one node's disk. `text` is for all nodes, and `own` for this node alone."""

    node: _Text
    number: Annotated[int, Meta(gt=0, lt=10**6)]
    text: PushedText
    own: PushedText


def is_alarmed(snapshot: Snapshot) -> bool:
    """Return True when the node has data that the engine lost."""
    return bool(snapshot.agents_alarm or snapshot.files_alarm or snapshot.users_alarm or snapshot.pushed)


def source_of_agents(snapshots: Iterable[Snapshot]) -> Snapshot | None:
    """Return the best snapshot of the lost agents; None when no agents were lost."""
    kept = [each for each in snapshots if each.agents_alarm]
    largest: dict[str, int] = {}
    for each in kept:
        largest[each.agents_table] = max(each.agents, largest.get(each.agents_table, 0))
    return max(
        kept,
        key=lambda each: (
            largest[each.agents_table],
            each.agents_table,
            each.position,
            each.agents,
            each.node,
        ),
        default=None,
    )


def source_of_files(snapshots: Iterable[Snapshot], agents_from: Snapshot | None) -> Snapshot | None:
    """Return the best snapshot of the lost files, from the same node if possible; None when no files were lost."""
    kept = [each for each in snapshots if each.files_alarm]
    if agents_from in kept:
        return agents_from
    return max(kept, key=lambda each: (each.files, each.node), default=None)


def source_of_users(snapshots: Iterable[Snapshot], agents_from: Snapshot | None) -> Snapshot | None:
    """Return a node with the lost users of the API, the same node if possible; None when no users were lost."""
    kept = [each for each in snapshots if each.users_alarm]
    return agents_from if agents_from in kept else max(kept, key=lambda each: each.node, default=None)


def restored_version(copies: Iterable[PushedCopy], who: str, at: float) -> ConfigVersion:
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
