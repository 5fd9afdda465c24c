"""Detects group folders that somebody is editing by hand. Pure.

A person who copies 200 files into a group wants the agents to reload once. The master therefore publishes an edited
folder after it did not change for `remoted.shared_reload` seconds. A folder that changes all the time is published
after `MAX_QUIET_PERIODS` of these periods.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from garrison.filesync.manifest import Tree

GROUPS = "etc/shared/"

MAX_QUIET_PERIODS = 6
"""Longest delay before an edited group folder is published, as a multiple of the quiet period."""


def group_of_path(path: str) -> str:
    """Return the agent group whose folder contains `path`, or an empty string if there is none."""
    group, slash, _ = path.removeprefix(GROUPS).partition("/")
    return group if slash and path.startswith(GROUPS) else ""


def digests_by_group(tree: Tree) -> dict[str, dict[str, str]]:
    """Return the file digests of the tree, keyed by agent group and then by path."""
    groups: dict[str, dict[str, str]] = {}
    for path, item in tree.items():
        if group := group_of_path(path):
            groups.setdefault(group, {})[path] = item.digest
    return groups


@dataclass(slots=True)
class _PendingEdit:
    first: float
    last: float


class EditDebouncer:
    """Tracks the group folders that are being edited by hand, so that they are published after a quiet period.

    Times are monotonic.
    """

    def __init__(self, quiet_s: float) -> None:
        self.quiet_s = quiet_s
        self._seen: Mapping[str, Mapping[str, str]] | None = None
        self._edits: dict[str, _PendingEdit] = {}

    def detect_edits(self, tree: Tree, now: float) -> None:
        """Compare the files with the previous scan, and mark the changed group folders as being edited.

        The first scan only records the files and marks no folder.
        """
        groups = digests_by_group(tree)
        before, self._seen = self._seen, groups
        if before is None:
            return
        for group in before.keys() | groups.keys():
            if before.get(group) != groups.get(group):
                edit = self._edits.setdefault(group, _PendingEdit(now, now))
                edit.last = now
        self._edits = {
            group: edit for group, edit in self._edits.items() if not self._is_quiet_period_over(edit, now)
        }

    def record_own_writes(self, tree: Tree) -> None:
        """Record the files after the node's own writes, so that those writes do not count as manual edits."""
        self._seen = digests_by_group(tree)

    def _is_quiet_period_over(self, edit: _PendingEdit, now: float) -> bool:
        return now - edit.last >= self.quiet_s or now - edit.first >= MAX_QUIET_PERIODS * self.quiet_s

    def is_being_edited(self, group: str) -> bool:
        """Return True while the group's folder is being edited and its quiet period has not passed."""
        return group in self._edits

    def clear_pending_edits(self) -> None:
        """End the quiet period of all edited folders, so that they are published at once."""
        self._edits.clear()
