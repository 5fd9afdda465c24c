"""Keeps the shared files on this node's disk equal to the cluster's: group folders, rules, decoders, lists, password.

A round compares disk and manifest and carries out the differences. Rounds run every `ROUND_S` seconds and after each
change of the manifest. The master publishes edits of its disk. The other nodes write the cluster's files and put edits
back.

    manifest_sync    follows the list of files in the engine
    planner          plans the round
    content_sync     moves the contents that the plan needs, in the background
    step_store       carries out the plan
    group_store      holds the version of each group that agents get
    generated_store  writes the master's own files
    change_store     changes files for tools and the API

A file that cannot be written holds back only its own group. `problems` names it, and each round tries it again.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import StoreError
from garrison.core.files import make_folder, write_atomic
from garrison.core.log import ClusterAdapter, printable
from garrison.core.tasks import Stop, TaskSet, first_of, keep_running, pause
from garrison.filesync import manifest, merge
from garrison.filesync.change_store import SharedFileChanges
from garrison.filesync.content_sync import ContentSync
from garrison.filesync.debounce import EditDebouncer, group_of
from garrison.filesync.generated_store import GeneratedFiles
from garrison.filesync.group_store import AR_CONF, GroupStore
from garrison.filesync.local_store import LocalStore
from garrison.filesync.manifest import DeleteFile, PublishFile, SharedItem, Step, WithdrawFile, WriteFile
from garrison.filesync.manifest_sync import ManifestSync
from garrison.filesync.planner import SharedPlanner
from garrison.filesync.step_store import StepStore, WriteFaults

ROUND_S = 2.0
"""Time between two scans of the disk."""

BASE_FILE = "queue/shared-base.json"

MAX_LOGGED = 50
"""Files that one round names in the log."""

ARRIVES_WITHIN_S = 4.0
"""Time for a confirmed change to reach this node, also over a slow link. After it, the caller may read the old file."""

FINISH_WITHIN_S = 2.0
"""Time for the last edits of a master that stops."""


# Texts for the node's status about shared files that are not written, not shared or not sent.
#
# Each text has the form "problem: remedy". `cluster.status.health` splits it at the first colon.

MAX_NAMED = 3
"""Paths in one text."""


def format_problems(
    unwritten: Mapping[str, str], left_out: Mapping[str, str], unsent: Mapping[str, str]
) -> list[str]:
    """One text for each reason. All three arguments map a path to a reason.

    `unwritten` are files that this node cannot write. `left_out` are files on its disk that cannot be shared.
    `unsent` are shared between nodes but cannot be sent to agents.
    """
    texts = []
    for reason_by_path, what, remedy in (
        (unwritten, "shared files are not up to date on this node", "make their folder writable"),
        (left_out, "files in the shared folders are not shared", "fix them or move them away"),
        (unsent, "group files are not sent to agents", "fix them or move them away"),
    ):
        for reason, paths in _group_paths_by_reason(reason_by_path).items():
            texts.append(f"{what} ({_format_paths(paths)}; {_format_reason(reason)}): {remedy}")
    return texts


def _group_paths_by_reason(found: Mapping[str, str]) -> dict[str, list[str]]:
    reasons: dict[str, list[str]] = {}
    for path, reason in sorted(found.items()):
        reasons.setdefault(reason, []).append(path)
    return reasons


def _format_paths(paths: Sequence[str]) -> str:
    named = ", ".join(printable(path, 80).replace(":", "_") for path in paths[:MAX_NAMED])
    more = len(paths) - MAX_NAMED
    return f"{named} and {more} more" if more > 0 else named


def _format_reason(reason: str) -> str:
    return printable(reason, 120).replace(":", ",")


@dataclass(frozen=True, slots=True, kw_only=True)
class RoundReport:
    """The last comparison and the last one that changed something; times are aware UTC, None before the first."""

    checked_from: datetime | None = None
    checked_to: datetime | None = None
    synced_from: datetime | None = None
    synced_to: datetime | None = None
    updated: int = 0
    created: int = 0
    deleted: int = 0


class SharedFiles:
    """The shared files of one node."""

    def __init__(
        self,
        link: ClusterLink,
        root: Path,
        clock: Clock,
        is_master: Callable[[], bool],
        entropy: Entropy,
        quiet_s: float = 10.0,
        may_resume_as_master: Callable[[], bool] = lambda: False,
    ) -> None:
        """`quiet_s`: the master publishes a group's folder when nobody edited it for this time.

        Rounds change nothing while `may_resume_as_master`, so that a lapse of the lease reverts no edit.
        """
        self._may_resume_as_master = may_resume_as_master
        self.is_master = is_master
        self.is_connected = link.is_connected
        self._clock = clock
        self._base_path = root / BASE_FILE
        self._log = ClusterAdapter(link.node_name, "Integrity sync")
        self._wake = asyncio.Event()
        self._lock = asyncio.Lock()
        self._compared = asyncio.Event()
        self._listeners: list[Callable[[str], None]] = []
        self._disk = LocalStore(root)
        self._settling = EditDebouncer(quiet_s)
        self._faults = WriteFaults(self._log)
        self.planner = SharedPlanner()
        self.manifest = ManifestSync(link, clock, entropy, self.planner, self._wake, self._log)
        self.contents = ContentSync(self.manifest, self._disk, clock, self._wake)
        self.group_store = GroupStore(self._disk)
        self.generated = GeneratedFiles(root, self._disk, self.group_store, self._faults, self._log)
        self.steps = StepStore(
            link, self._disk, self.manifest, self.planner, self._faults, clock, is_master, self._log
        )
        self.changes = SharedFileChanges(self, self._disk, clock)
        self._unfinished: set[str] = set()
        """Groups whose folder on this disk is between two versions."""
        self._left_out: dict[str, str] = {}
        """Files that are not shared or not sent, as the log names them: path -> reason."""
        self.response_table = b""
        """The content of the master's `etc/shared/ar.conf`; empty keeps the file as it is."""
        self.is_loss_expected: Callable[[], bool] = lambda: False
        """True while this node fills a new engine, so that the log has no alarm."""
        self.report = RoundReport()
        self.settled = asyncio.Event()

    def on_change(self, listener: Callable[[str], None]) -> None:
        """Calls `listener` with the kind of a file (`manifest.shared_file_kind`) after it changed here."""
        self._listeners.append(listener)

    async def run(self, stop: Stop) -> None:
        """Runs rounds until `stop`, also while the engine is away."""
        self.planner.base, self.planner.copy = manifest.decode_base(self._read_base())
        task_set = TaskSet("shared")
        task_set.start(keep_running(self._clock, self.manifest.run, stop, name="shared files"), name="follow")
        try:
            while not stop.is_set():
                self._wake.clear()
                await self.round()
                await first_of(pause(self._clock, ROUND_S, stop), self._wake.wait())
        finally:
            await self.contents.end()
            await task_set.end()

    async def round(self) -> None:
        """Compares disk and manifest once and carries out the differences."""
        async with self._lock:
            started, self._faults.present = self._clock.now(), {}
            local = await asyncio.to_thread(self._disk.tree)
            if self.is_master():
                local = await self.generated.add_missing_agent_confs(local)
                local = await self.generated.keep_ar_conf(local, self.response_table)
            self._settling.scan(local, self._clock.monotonic())
            if not self.manifest.is_caught_up or not self.is_connected() or self._may_resume_as_master():
                self._faults.last |= self._faults.present
                await self._update_group_versions(local, lambda group: not self._is_between_versions(group))
            elif self.is_master() or self.manifest.is_whole():
                await self._synchronize(started, local)
            self._compared.set()

    async def wait_for_file(self, path: str, is_wanted: Callable[[str | None], bool]) -> None:
        """Waits until this node serves a wanted digest of the file (None: no file), at most ARRIVES_WITHIN_S.

        A caller who changed a file through this node then reads his own change.
        """
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ARRIVES_WITHIN_S):
                while True:
                    async with self._lock:
                        item = self.planner.base.get(path)
                        if is_wanted(item.digest if item else None):
                            return
                        self._compared.clear()
                    await self._compared.wait()

    async def _synchronize(self, started: datetime, local: dict[str, SharedItem]) -> None:
        seen, table, position = dict(self.manifest.revisions), self.manifest.table, self.manifest.position
        unread = {path: item for path, item in self.planner.base.items() if self._disk.is_unread(path)}
        steps = self._plan_steps({**local, **unread})
        waiting = self._find_unpublished_paths(steps, unread)
        steps = [step for step in steps if step.path not in waiting]
        late = await self.contents.start_transfers(steps, local)
        done = [
            step
            for step in steps
            if step.path not in late
            and await self.steps.carry_out(step, seen.get(step.path, 0), self.contents)
        ]
        await self.contents.release(late)
        undone = {step.path for step in steps} - {step.path for step in done}
        is_tried = undone <= self._faults.present.keys()
        is_rest_tried = undone - late <= self._faults.present.keys()
        self._faults.last = self._faults.present
        is_first_version = table is None or not table.id
        if self.is_master() and (
            is_tried if is_first_version else is_rest_tried and self.manifest.has_open_version
        ):
            table = await self.manifest.end_version()
        self._record_round(started, local, done)
        local = _apply_steps_to_tree(local, done)  # a file that was deleted just now is no part of the base
        if self.planner.learn(local, self.manifest.files, table if is_tried else None, position) or done:
            await self._save_base()
        self._settling.wrote(local)
        self._unfinished = {group_of(path) for path in {*undone, *waiting, *unread}}
        if self.planner.alarm:
            self._unfinished |= self.group_store.names()
        held = {group_of(path) for path in (undone - self._faults.last.keys()) | waiting}
        await self._update_group_versions(
            local,
            lambda group: group not in (self._unfinished if self.group_store.knows(group) else held),
        )
        for kind in sorted({kind for step in done if (kind := manifest.shared_file_kind(step.path))}):
            for listener in self._listeners:
                listener(kind)
        can_analyze = all(manifest.shared_file_kind(path) in ("groups", "vulnerabilities") for path in late)
        # the next round takes changes that arrived since
        if table is not None and is_rest_tried and can_analyze:
            self.settled.set()

    def _plan_steps(self, local: dict[str, SharedItem]) -> list[Step]:
        was_alarmed = bool(self.planner.alarm)
        files = self.manifest
        steps = self.planner.plan(local, files.files, files.table, files.removed, is_master=self.is_master())
        if self.planner.alarm and not was_alarmed and not self.is_loss_expected():
            self._log.critical("%s", self.planner.alarm)
        return steps

    def _find_unpublished_paths(self, steps: Sequence[Step], unread: Iterable[str]) -> set[str]:
        """The paths of edits on this master that are not published yet.

        Nobody may edit the folder any more. A group with `unread` files stays as it is until they can be read.
        """
        edits = {step.path for step in steps if isinstance(step, PublishFile | WithdrawFile)}
        held = {group_of(path) for path in unread} - {""}
        return {
            path
            for path in edits - self.changes.urgent
            if (group := group_of(path)) in held or self._settling.is_edited(group)
        }

    def _is_between_versions(self, group: str) -> bool:
        return group in self._unfinished or self._settling.is_edited(group)

    def _record_round(self, started: datetime, local: dict[str, SharedItem], done: list[Step]) -> None:
        now = self._clock.now()
        written = [step for step in done if isinstance(step, WriteFile)]
        updated = sum(step.path in local for step in written)
        deleted = sum(isinstance(step, DeleteFile) for step in done)
        last = self.report
        self.report = RoundReport(
            checked_from=started,
            checked_to=now,
            synced_from=started if done else last.synced_from,
            synced_to=now if done else last.synced_to,
            updated=updated if done else last.updated,
            created=len(written) - updated if done else last.created,
            deleted=deleted if done else last.deleted,
        )
        if written or deleted:
            text = "Files to create: %d | Files to update: %d | Files to delete: %d"
            self._log.info(text, len(written) - updated, updated, deleted)

    async def _update_group_versions(
        self, local: dict[str, SharedItem], is_whole: Callable[[str], bool]
    ) -> None:
        """Agents get the files of `local` from now on, for each group that is whole."""
        self.group_store.tree = local
        try:
            self.group_store.use(await asyncio.to_thread(self.group_store.read, local, is_whole))
        except StoreError as error:
            self._log.error("The groups' files cannot be read, agents keep what they have: %s", error)
        self._log_left_out()

    def _log_left_out(self) -> None:
        """Logs each file once that is not shared or not sent to agents."""
        before, self._left_out = self._left_out, self.group_store.all_left_out()
        new = [(path, why) for path, why in self._left_out.items() if before.get(path) != why]
        for path, why in new[:MAX_LOGGED]:
            self._log.warning("%s is left out: %s", printable(path), printable(why))
        if len(new) > MAX_LOGGED:
            self._log.warning(
                "%d more files are left out, see garrison cluster status", len(new) - MAX_LOGGED
            )

    async def finish(self) -> None:
        """Publishes pending edits, because another node may be the master after this one."""
        if self.is_master() and self.is_connected():
            self._settling.finish()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(FINISH_WITHIN_S):
                    await self.round()

    # -- recovery -----------------------------------------------------------------------------------------------

    async def publish_all(self, *, is_tried: bool = False) -> int:
        """The number of files on this disk that the cluster lacks or has otherwise; publishes them unless `is_tried`.

        If the cluster's files come from an older copy, this also deletes the files that this copy lacks, and it leaves
        files alone that were changed in the cluster since. The cluster's former contents are kept as versions.
        `CoordinationError` or `StoreError` when a file cannot be published.
        """
        async with self._lock:
            local = await asyncio.to_thread(self._disk.tree)
            files, revisions, table = self.manifest.files, self.manifest.revisions, self.manifest.table
            steps: list[Step] = [
                PublishFile(path) for path in sorted(local) if files.get(path) != local[path]
            ]
            if table is not None and table.is_behind(self.planner.copy):
                steps += [
                    WithdrawFile(path)
                    for path in sorted(files.keys() - local.keys() - self.planner.base.keys())
                ]
                steps = [step for step in steps if revisions.get(step.path, 0) <= table.restored_at]
            steps = [step for step in steps if step.path != AR_CONF]
            if not is_tried:
                for step in steps:
                    await self.steps.do(step, revisions.get(step.path, 0))
            return len(steps)

    async def accept_removals(self) -> None:
        """Deletes files from the cluster that are gone from the master's disk."""
        async with self._lock:
            local = await asyncio.to_thread(self._disk.tree)
            self.manifest.removed |= self.planner.base.keys() - local.keys()
        await self.round()

    def alarm(self) -> str:
        """See `SharedPlanner.alarm`."""
        return self.planner.alarm

    def problems(self) -> list[str]:
        """Texts for the node's status about files that are not shared, not written or not sent to agents."""
        return format_problems(self._faults.last, self._disk.left_out, self.group_store.left_out())

    # -- reading ------------------------------------------------------------------------------------------------

    async def on_disk(self) -> dict[str, str]:
        """Path -> SHA-256 in hex of every shared file on this node's disk."""
        tree = await asyncio.to_thread(self._disk.tree)
        return {path: item.digest for path, item in tree.items()}

    def truth(self) -> dict[str, str] | None:
        """Path -> SHA-256 in hex of every shared file of the cluster; None while this node does not know them."""
        files = self.manifest.files
        return {path: item.digest for path, item in files.items()} if self.manifest.is_caught_up else None

    def bundle(self, groups: tuple[str, ...]) -> merge.FileBundle | None:
        """See `GroupStore.bundle`."""
        return self.group_store.bundle(groups)

    def groups(self) -> list[str]:
        """The names of all groups, sorted."""
        return self.group_store.folders()

    def group_exists(self, name: str) -> bool:
        """True when the group has a folder here."""
        return self.group_store.exists(name)

    # -- the base on disk ---------------------------------------------------------------------------------------

    def _read_base(self) -> bytes:
        try:
            return self._base_path.read_bytes() if self._base_path.is_file() else b"{}"
        except OSError as error:
            text = "%s cannot be read, all files are compared anew: %s"
            self._log.error(text, self._base_path, error.strerror)
            return b"{}"

    async def _save_base(self) -> None:
        try:
            make_folder(self._base_path.parent)
            text = manifest.encode_base(self.planner.base, self.planner.copy)
            await asyncio.to_thread(write_atomic, self._base_path, text)
        except StoreError as error:
            self._faults.note(BASE_FILE, error)


def _apply_steps_to_tree(local: dict[str, SharedItem], done: list[Step]) -> dict[str, SharedItem]:
    """The files on the disk after these steps."""
    after = dict(local)
    for step in done:
        if isinstance(step, WriteFile):
            after[step.path] = step.item
        elif isinstance(step, DeleteFile):
            after.pop(step.path, None)
    return after
