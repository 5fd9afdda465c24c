"""Detects group folders that somebody is editing by hand. Pure.

A person who copies 200 files into a group wants the agents to reload once. The master therefore publishes an edited
folder after it did not change for `remoted.shared_reload` seconds. A folder that changes all the time is published
after `MAX_QUIET_TIMES` of these periods.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from garrison.filesync.manifest import Tree

GROUPS = "etc/shared/"

MAX_QUIET_TIMES = 6
"""Longest delay of an edited folder, in quiet periods."""


def group_of(path: str) -> str:
    """The group of the file `path`; empty for a file of no group."""
    group, slash, _ = path.removeprefix(GROUPS).partition("/")
    return group if slash and path.startswith(GROUPS) else ""


def digests_by_group(tree: Tree) -> dict[str, dict[str, str]]:
    """Group -> path -> digest."""
    groups: dict[str, dict[str, str]] = {}
    for path, item in tree.items():
        if group := group_of(path):
            groups.setdefault(group, {})[path] = item.digest
    return groups


@dataclass(slots=True)
class _PendingEdit:
    first: float
    last: float


class EditDebouncer:
    """The folders that are being edited. Times are monotonic."""

    def __init__(self, quiet_s: float) -> None:
        self.quiet_s = quiet_s
        self._seen: Mapping[str, Mapping[str, str]] | None = None
        self._edits: dict[str, _PendingEdit] = {}

    def scan(self, tree: Tree, now: float) -> None:
        """Compares the disk with the last scan. At the first scan no folder counts as edited."""
        groups = digests_by_group(tree)
        before, self._seen = self._seen, groups
        if before is None:
            return
        for group in before.keys() | groups.keys():
            if before.get(group) != groups.get(group):
                edit = self._edits.setdefault(group, _PendingEdit(now, now))
                edit.last = now
        self._edits = {group: edit for group, edit in self._edits.items() if not self._has_settled(edit, now)}

    def wrote(self, tree: Tree) -> None:
        """Notes the node's own writes, which are no edits by hand."""
        self._seen = digests_by_group(tree)

    def _has_settled(self, edit: _PendingEdit, now: float) -> bool:
        return now - edit.last >= self.quiet_s or now - edit.first >= MAX_QUIET_TIMES * self.quiet_s

    def is_edited(self, group: str) -> bool:
        """True while somebody edits the group's folder."""
        return group in self._edits

    def finish(self) -> None:
        """Ends all delays."""
        self._edits.clear()
