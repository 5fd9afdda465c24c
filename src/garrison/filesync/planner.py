"""Plans one round of a node's shared files, and stops mass deletions that only a fault explains. Pure.

`manifest.plan_sync_steps` compares disk and truth path by path. This module remembers what both last had in common (the
base), and recognizes a manifest that lost its files.
"""

from __future__ import annotations

from collections.abc import Sequence

from garrison.coordination.table_id import TableCopy, TableId, is_mass_removal
from garrison.filesync import manifest
from garrison.filesync.debounce import group_of
from garrison.filesync.group_store import AR_CONF
from garrison.filesync.manifest import DeleteFile, PublishFile, SharedItem, Step, Tree, WithdrawFile

RECOVER = "run garrison cluster recover --dry-run, then garrison cluster recover"

MAX_DELETED_BY_HAND = 10
"""Files that an operator may always delete together on the master's disk."""


def find_blocked_paths(steps: Sequence[Step], moving: set[str]) -> set[str]:
    """Return the paths of the steps that wait while the contents of `moving` are under way, including those.

    The master publishes a group's files together. A deletion waits for its group or kind, because it may be half of a
    renaming. The description of a feed waits for its parts.
    """

    def area(path: str) -> tuple[str | None, str]:
        return manifest.shared_file_kind(path), group_of(path)

    def waits(step: Step) -> bool:
        if isinstance(step, DeleteFile | WithdrawFile) or step.path == manifest.FEED:
            return True
        return isinstance(step, PublishFile) and bool(group_of(step.path))

    areas = set(map(area, moving))
    return moving | {step.path for step in steps if area(step.path) in areas and waits(step)}


class SharedPlanner:
    """The base of one node, and the alarm while its files and the cluster's contradict each other."""

    def __init__(self) -> None:
        self.base: dict[str, SharedItem] = {}
        self.copy = TableCopy()
        """The manifest that `base` comes from, and its last revision on this disk; empty when it is unknown."""
        self.former: TableCopy | None = None
        """The copy that this node had of a lost manifest, if the new one has all its files and so needed no alarm."""
        self.alarm = ""
        """The reason why this node does not follow the cluster's files, and the remedy; empty while it does."""

    def plan(
        self, local: Tree, truth: Tree, table: TableId | None, ordered: set[str], *, is_master: bool
    ) -> list[Step]:
        """The steps of this round, without those that only a lost engine or disk explains; these set `alarm`.

        `table` is the manifest's id, None before a master has published all its files. `ordered` are the paths that
        somebody deleted on purpose.
        """
        self.alarm = ""
        if table is None:
            may_act = is_master or not self.base
            steps = manifest.plan_sync_steps(self.base, local, truth, is_master=is_master, is_complete=False)
            return steps if may_act else []
        if self.copy.table.id in ("", table.id):
            steps = manifest.plan_sync_steps(self.base, local, truth, is_master=is_master, is_complete=True)
            removals = {
                step.path
                for step in steps
                if isinstance(step, DeleteFile | WithdrawFile) and step.path not in ordered
            }
            if not self._looks_like_data_loss(removals, local, truth):
                return steps
            what = "are gone from its disk" if is_master else "are not in the cluster any more"
            self.alarm = (
                f"{len(removals)} shared files {what}, and nothing was deleted: run garrison cluster recover, or "
                "with --accept-loss when they were deleted on purpose"
            )
            return [step for step in steps if step.path not in removals]
        if table.is_continuation_of(self.copy):  # the cluster was recovered: its files replace the local ones
            return manifest.plan_sync_steps({}, local, truth, is_master=False, is_complete=True)
        steps = manifest.plan_sync_steps({}, local, truth, is_master=is_master, is_complete=True)
        if table.is_behind(self.copy):  # a file that this node lacks was deleted on purpose
            if all(step.path == AR_CONF for step in steps):
                return steps
            self.alarm = (
                f"the cluster engine has older shared files than this node, which keeps its own: {RECOVER}"
            )
            return []
        if manifest.only_adds(steps, local.keys() - {AR_CONF}):
            return steps
        self.alarm = (
            f"the cluster engine lost the shared files, and this node keeps its {len(local)}: {RECOVER}"
        )
        return []

    def _looks_like_data_loss(self, removals: set[str], local: Tree, truth: Tree) -> bool:
        """True when a fault explains these removals. Nobody edits the engine by hand, so few files count there."""
        lost_by_engine = (removals & self.base.keys()) - truth.keys()
        counted = removals if len(removals) > MAX_DELETED_BY_HAND else lost_by_engine
        return is_mass_removal(len(counted), max(len(local), len(truth)))

    def learn(self, local: Tree, truth: Tree, table: TableId | None, position: int) -> bool:
        """True when the base changed. Files that disk and truth have alike join it.

        `position` is the manifest's revision at the start of the round. `table` is None after an incomplete round: the
        base then keeps its origin.
        """
        before = (self.copy, dict(self.base))
        if self.alarm:
            return False
        if table is not None and table.id != self.copy.table.id:
            self.base = {path: item for path, item in self.base.items() if path in truth}
            if not table.is_continuation_of(self.copy):
                self.former = self.copy
            self.copy = TableCopy(table, position)
        elif table is not None:
            self.copy = TableCopy(table, max(position, self.copy.position))
        self.base |= manifest.find_identical_files(local, truth)
        return before != (self.copy, self.base)
