"""`garrison restore FILE`: adds the parts of a backup to this cluster, and revives nothing that was removed since.

Each step runs twice: as a dry run, whose result the operator sees first, and then for real. `cluster.recovery.stores`
lists the parts, and `comparison` tells whether an item was removed or has never been here.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from garrison.cli.backup.archive_store import (
    GROUPS,
    HISTORY,
    INCIDENTS,
    KEYS,
    MEMBERSHIPS,
    MISSING,
    NODE_CONFIG,
    NOT_RESTORED,
    PUSHED,
    STATE,
    USERS,
    Archive,
    read_archive,
)
from garrison.cli.backup.comparison import Comparison, compare, read_own_tables
from garrison.cli.backup.hosts_store import restore_host_states
from garrison.cli.backup.take_over import (
    TakeoverReport,
    create_group_folders,
    import_agents,
    is_node_running,
    require_master_node,
    write_missing_shared_files,
)
from garrison.cli.terminal.confirmation import add_yes_option, require_operator_confirmation
from garrison.cli.terminal.output import print_error
from garrison.cluster.blocks.table import Part as BlockPart
from garrison.cluster.blocks.table import merge_encoded_parts
from garrison.cluster.control.client import (
    NotRunning,
    add_home_option,
    call_control_socket,
    find_home_directory,
)
from garrison.cluster.recovery import stores
from garrison.cluster.rpc.configuration import PushConfig
from garrison.cluster.rpc.recovery import (
    EngineState,
    ExportRegistry,
    ExportState,
    ImportState,
    ImportUsers,
    RegistryExport,
)
from garrison.cluster.settings.versions import have_same_config_content
from garrison.config.home import Home
from garrison.config.parse import parse_manager_config
from garrison.config.reader import load_manager_config
from garrison.core.errors import ConfigError, PeerError, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import join_first, printable
from garrison.core.rpc import decode, encode
from garrison.filesync.group_store import AR_CONF
from garrison.filesync.manifest import shared_file_kind
from garrison.filesync.part_store import is_superseded
from garrison.history.copies.manifest import ManifestEntry
from garrison.hosts.schema import store_path
from garrison.incidents.live.rpc import ImportIncidents, SavedIncidents
from garrison.notifications.settings import SETTINGS_KEY as NOTIFICATIONS_KEY
from garrison.notifications.settings import merge_entries
from garrison.registry.takeover_store import (
    Takeover,
    decode_groups_by_agent_id,
    decode_saved_memberships,
    key_file_to_text,
)
from garrison.registry.token import StoredToken
from garrison.upgrades.plan import end_task
from garrison.upgrades.rpc import Task
from garrison.upgrades.store import LAST_ID_KEY

PARTS = [store.part for store in stores.STORES if store.is_saved]
MAX_NAMED = 20
"""Agents, files or tokens that one line of the report names. It counts the others."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison restore`."""
    parser.add_argument("file", metavar="FILE", help="a file written by garrison backup")
    parser.add_argument(
        "--dry-run", action="store_true", help="check the file and show what would be restored"
    )
    parser.add_argument(
        "--only",
        type=_parse_parts,
        default=PARTS,
        metavar="PART,...",
        help=f"restore only these of: {', '.join(PARTS)}",
    )
    parser.add_argument(
        "--revive",
        action="store_true",
        help="also add the files and purged agents that were removed since, and lost enrollment tokens",
    )
    parser.add_argument(
        "--replace-users",
        action="store_true",
        help="replace the users and roles that this cluster has by those of FILE",
    )
    add_yes_option(parser)
    add_home_option(parser)


def _parse_parts(text: str) -> list[str]:
    if unknown := [part for part in text.split(",") if part not in PARTS]:
        raise argparse.ArgumentTypeError(f"'{unknown[0]}' is none of {', '.join(PARTS)}")
    return text.split(",")


def run(options: argparse.Namespace) -> int:
    """Restore a backup file. Return exit status 1 if a wanted item could not be added, otherwise 0."""
    try:
        archive, root = read_archive(Path(options.file)), find_home_directory(options.home)
        require_master_node(root)
        registry, present, is_running = RegistryExport("", "", "", {}), EngineState(), is_node_running(root)
        if is_running:
            registry = call_control_socket(root, ExportRegistry(), timeout_s=120.0)
            present = call_control_socket(root, ExportState(), timeout_s=120.0)
        comparison = compare(
            archive, registry, read_own_tables(root, registry.node) if is_running else {}, present
        )
        saved = archive.decode_part(STATE, EngineState)
        start = partial(
            _Restore,
            root,
            options,
            archive,
            saved,
            present,
            comparison,
            is_running,
            store_path(root).exists(),
        )
        print(f"Backup of cluster '{archive.cluster}', made {archive.made_at} on {archive.node}")
        plan = start(is_dry_run=True).run()
        if options.dry_run:
            return print_import_report(plan, is_dry_run=True)
        print_import_report(plan, is_dry_run=True)
        sys.stdout.flush()
        require_operator_confirmation(options, "Restore this?")
        report = start(is_dry_run=False).run()
    except (StoreError, PeerError, NotRunning, Refused) as error:
        return print_error(error)
    print("\nDone:")
    report.notes = [line for line in report.notes if line not in plan.notes]
    status, report.left = int(bool(report.left)), [line for line in report.left if line not in plan.left]
    print_import_report(report, is_dry_run=False)
    return status


@dataclass(slots=True)
class _Restore:
    """One pass over the chosen parts. `saved` is the backup's state, `present` the cluster's, and `added` the result.

    `had_hosts` is read first, because restored agents may connect and create a database of host states at once.
    """

    root: Path
    options: argparse.Namespace
    archive: Archive
    saved: EngineState
    present: EngineState
    comparison: Comparison
    is_running: bool
    had_hosts: bool
    is_dry_run: bool
    report: TakeoverReport = field(default_factory=TakeoverReport)
    added: EngineState = field(default_factory=EngineState)

    def run(self) -> TakeoverReport:
        comparison, missing = self.comparison, self.archive.decode_part(MISSING, dict[str, str])
        mark, marks = dict(comparison.mark), stores.RESTORES.buckets[0]
        if (
            self.is_running
        ):  # else the first agent of an interrupted restore would prove that the others were removed
            self._write(EngineState(entries={marks: {comparison.mark_key: encode(mark)}}))
        for store in stores.STORES:
            if store.part in self.options.only:
                left_count = len(self.report.left)
                if store.part in missing:
                    self.report.left.append(
                        f"{store.name}: the backup is partial ({printable(missing[store.part])})"
                    )
                if store.part not in missing or store is stores.FILES:
                    RESTORERS[store](self)
                if len(self.report.left) == left_count:
                    mark[store.part] = max(comparison.made_at, mark.get(store.part, ""))
        self.add_entries(stores.RESTORES, {comparison.mark_key: encode(mark)})
        self._write(self.added)
        return self.report

    def _write(self, state: EngineState) -> None:
        if not self.is_dry_run:
            write_atomic(path := Home(self.root).restored_state, encode(state), 0o600)
            if self.is_running:
                try:
                    call_control_socket(self.root, ImportState(), timeout_s=300.0)
                finally:
                    path.unlink(missing_ok=True)

    def add_entries(self, store: stores.DataStore, entries: Mapping[str, bytes]) -> None:
        self.added = replace(self.added, entries={**self.added.entries, store.buckets[0]: entries})

    def keeps(self, store: stores.DataStore) -> bool:
        """Return True if the cluster has had this part, so that all differences are later changes."""
        return self.comparison.has_had(store) and not self.options.revive

    def list_foreign_ids(self) -> list[str]:
        return self.comparison.list_foreign_ids(are_agents_restored=stores.AGENTS.part in self.options.only)

    def note_added(self, what: str, names: Sequence[str] = ()) -> None:
        verb = "would be" if self.is_dry_run else "are"
        self.report.notes.append(f"{what} {verb} restored" + (f": {_join_names(names)}" if names else ""))

    def note_removed(self, what: str, names: Sequence[str]) -> None:
        if names:
            self.report.notes.append(
                f"{len(names)} {what} since the backup, and stay so without --revive: {_join_names(names)}"
            )


def _join_names(names: Sequence[str]) -> str:
    return printable(join_first(names, MAX_NAMED), None)


def _read_takeover(restore: _Restore) -> Takeover:
    parts = restore.archive.parts
    saved = decode_saved_memberships(parts.get(MEMBERSHIPS, b""), MEMBERSHIPS)
    # A backup of 0.5.0 lacks the times of enrollment, so the first trace of each agent stands in. Remove in 0.7.0.
    traces = [
        *saved.member_since.items(),
        *((key, past[0].since_ms / 1000) for key, past in saved.ended.items() if past),
    ]
    for value in restore.saved.entries.get(stores.BLOCKS.buckets[0], {}).values():
        traces += [
            (block.host.agent_id, block.ordered_at) for block in decode(value, BlockPart).blocks.values()
        ]
    added_at = saved.added_at or {agent_id: at for agent_id, at in sorted(traces, reverse=True) if at}
    return Takeover(
        keys=key_file_to_text(parts.get(KEYS, b"")),
        groups=decode_groups_by_agent_id(parts.get(GROUPS, b"{}"), GROUPS),
        memberships=replace(saved, added_at=added_at),
    )


def _restore_shared_files(restore: _Restore) -> None:
    files = {
        path: data
        for path, data in sorted(restore.archive.parts.items())
        if shared_file_kind(path) is not None
    }
    root = restore.root
    compared = [path for path in files if path != AR_CONF and not is_superseded(root, path)]
    absent = [path for path in compared if not (root / path).exists()]
    if restore.keeps(stores.FILES):
        restore.note_removed("files were removed", absent)
        if changed := [
            path for path in compared if (root / path).is_file() and (root / path).read_bytes() != files[path]
        ]:
            restore.report.notes.append(
                f"{len(changed)} files were changed since the backup, and stay: {_join_names(changed)}"
            )
        return
    write_missing_shared_files(root, files, restore.report, is_dry_run=restore.is_dry_run)
    if absent:
        restore.note_added(f"{len(absent)} files", absent)


def _restore_agents(restore: _Restore) -> None:
    takeover, saved, present = _read_takeover(restore), restore.comparison.saved, restore.comparison.present
    live = [entry for entry in saved.values() if not entry.name.startswith("!")]
    absent = [f"{entry.id} {entry.name}" for entry in live if entry.id not in present]
    if restore.keeps(stores.AGENTS):
        gone = [
            f"{entry.id} {entry.name}" for entry in live if entry.id in present and present[entry.id] != entry
        ]
        restore.report.present = len(live) - len(absent) - len(gone)
        restore.note_removed("agents were purged", absent)
        if gone:
            restore.report.notes.append(
                f"{len(gone)} agents were removed or replaced since the backup, and stay so: {_join_names(gone)}"
            )
        return
    if not restore.is_dry_run:
        create_group_folders(restore.root, takeover)
    import_agents(restore.root, takeover, restore.report, is_dry_run=restore.is_dry_run)
    if absent and restore.is_dry_run:
        restore.report.notes.append(
            f"This cluster lacks {len(absent)} agents of the backup: {_join_names(absent)}"
        )


def _restore_users(restore: _Restore) -> None:
    home, report, is_dry_run = Home(restore.root), restore.report, restore.is_dry_run
    verb = "would be" if is_dry_run else "are"
    if USERS not in restore.archive.parts:
        report.notes.append("The backup has no users and roles: it is from a cluster without the API")
    elif not home.api_yaml.is_file():
        report.left.append("users and roles: this node has no API")
    elif restore.comparison.has_had(stores.USERS) and not restore.options.replace_users:
        report.notes.append("Users, roles and named tokens stay as they are, unless you give --replace-users")
    elif not restore.is_running:
        if not is_dry_run:
            write_atomic(home.restored_users, restore.archive.parts[USERS], 0o600)
        report.notes.append(
            f"Users and roles {verb} restored at the first start, with the passwords of the backup"
        )
    else:
        write_atomic(home.restored_users, restore.archive.parts[USERS], 0o600)
        try:
            imported = call_control_socket(
                restore.root, ImportUsers(is_dry_run, restore.options.replace_users), timeout_s=60.0
            )
        finally:
            home.restored_users.unlink(missing_ok=True)
        if imported.users:
            counts = f"{imported.users} users and {imported.roles} roles"
            report.notes.append(f"{counts} {verb} restored, with the passwords of the backup")
        report.notes += [f"The user '{name}' was changed here and stays as it is" for name in imported.kept]
        if imported.users and restore.options.replace_users:
            report.notes.append(
                "Users and named tokens that were removed since the backup are valid again then"
            )
        if imported.differences:
            report.left.append(
                f"users and roles: this cluster has its own, which differ in {', '.join(imported.differences)}; "
                "--replace-users replaces all of them"
            )


def _restore_host_states(restore: _Restore) -> None:
    path, report = Path(restore.options.file), restore.report
    reason = ""
    if restore.had_hosts:
        reason = "this cluster has host states of its own"
    elif foreign_ids := restore.list_foreign_ids():
        reason = f"the ids {_join_names(foreign_ids)} do not name the same agents here"
    if line := restore_host_states(restore.root, path, reason, is_dry_run=restore.is_dry_run):
        report.notes.append(line)


def _restore_incidents(restore: _Restore) -> None:
    home, report, snapshot = Home(restore.root), restore.report, restore.archive.parts.get(INCIDENTS)
    if snapshot is None:
        return
    offer = encode(SavedIncidents(snapshot, restore.list_foreign_ids(), restore.options.revive))
    if not restore.is_running:
        if not restore.is_dry_run:
            write_atomic(home.restored_incidents, offer, 0o600)
        restore.note_added("At the first start, the incidents")
        return
    write_atomic(home.offered_incidents, offer, 0o600)
    try:
        imported = call_control_socket(
            restore.root, ImportIncidents(is_tried=restore.is_dry_run), timeout_s=300.0
        )
    except Refused as error:
        report.left.append(f"incidents: {error}")
        return
    finally:
        home.offered_incidents.unlink(missing_ok=True)
    if imported.is_merged and imported.count:
        restore.note_added(
            f"Beside this cluster's own and perhaps with new ids, {imported.count} incidents with work"
        )
    elif imported.is_merged:
        report.notes.append("The incidents stay as they are, because this cluster has the work of the backup")
    else:
        restore.note_added(f"{imported.count} incidents")
    if imported.foreign_count:
        report.left.append(
            f"{imported.foreign_count} incidents: their agents' ids do not name the same agents here"
        )


def _restore_pushed_config(restore: _Restore) -> None:
    saved, present, report = restore.saved.pushed, restore.present.pushed, restore.report
    if (
        saved is None
        or not (saved.text.strip() or saved.nodes)
        or (present and have_same_config_content(saved, present))
    ):
        return
    if present is not None:
        by_hand = f"to replace it: tar xf {restore.options.file} {PUSHED}, then garrison cluster config push {PUSHED}"
        (report.notes if restore.comparison.has_had(stores.PUSHED) else report.left).append(
            f"the pushed configuration of this cluster differs, and stays; {by_hand}"
        )
        return
    if restore.is_running and saved.text.strip():
        try:
            outcome = call_control_socket(
                restore.root, PushConfig(text=saved.text, dry_run=True), timeout_s=120.0
            )
        except Refused as error:
            report.left.append(f"the pushed configuration, with its settings of <auth>: {error}")
            return
        report.notes += [
            f"Restart {node} afterwards, for <{'>, <'.join(names)}>"
            for node, names in outcome.needs_restart.items()
        ]
    restore.added = replace(restore.added, pushed=saved)
    restore.note_added("The sections of the pushed configuration")


def _restore_enrollment_tokens(restore: _Restore) -> None:
    known = {stored.token.id for stored in restore.present.tokens}
    absent = {
        stored.token.id: stored
        for stored in restore.saved.tokens
        if not (stored.token.id in known or stored.token.is_used_up or stored.token.is_expired(time.time()))
    }
    if revoked := [absent.pop(key) for key in restore.present.revoked_token_ids if key in absent]:
        restore.report.notes.append(
            f"{len(revoked)} enrollment tokens were revoked since the backup, and stay so: "
            + _join_names(_name_tokens(revoked))
        )
    tokens = list(absent.values())
    names = _name_tokens(tokens)
    if restore.keeps(stores.ENROLLMENT_TOKENS):
        restore.note_removed("enrollment tokens were revoked or lost", names)
    elif tokens:
        restore.added = replace(restore.added, tokens=tokens)
        restore.note_added(
            f"With the uses that the backup has counted, {len(tokens)} enrollment tokens", names
        )


def _name_tokens(tokens: Sequence[StoredToken]) -> list[str]:
    return [f"{stored.token.id} {stored.token.name}".strip() for stored in tokens]


def _restore_collector_positions(restore: _Restore) -> None:
    """A position that a new cluster has made itself begins after the lost period, so that of the backup replaces it."""
    positions = restore.saved.entries.get(stores.COLLECTORS.buckets[0])
    if positions and not restore.comparison.has_had(stores.COLLECTORS):
        restore.add_entries(stores.COLLECTORS, positions)
        restore.note_added(f"{len(positions)} positions of cloud collectors")
        restore.report.notes.append(
            "Cloud logs since the backup are collected again, so some events come twice"
        )


def _restore_blocks(restore: _Restore) -> None:
    """The blocks that this cluster has ordered stay, because they are newer."""
    bucket, foreign_ids = stores.BLOCKS.buckets[0], set(restore.list_foreign_ids())
    if restore.comparison.has_had(stores.BLOCKS) or not (entries := restore.saved.entries.get(bucket)):
        return
    parts, present = {}, restore.present.entries.get(bucket, {})
    for key, value in entries.items():
        blocks = decode(value, BlockPart).blocks.items()
        own = {block_id: block for block_id, block in blocks if block.host.agent_id not in foreign_ids}
        parts[key] = merge_encoded_parts(encode(BlockPart(own)), present.get(key, b"{}"))
    restore.add_entries(stores.BLOCKS, parts)
    restore.note_added("the list of blocks")
    restore.report.notes.append(
        "Hosts may hold later blocks, which this list lacks until their timeout ends them"
    )


def _restore_notifications(restore: _Restore) -> None:
    """Notifications that this cluster has set up stay, because they are newer."""
    bucket = stores.NOTIFICATIONS.buckets[0]
    entries = restore.saved.entries.get(bucket, {})
    if restore.comparison.has_had(stores.NOTIFICATIONS) or NOTIFICATIONS_KEY not in entries:
        return
    present = restore.present.entries.get(bucket, {})
    entries = {key: merge_entries(key, value, present.get(key, value)) for key, value in entries.items()}
    restore.add_entries(stores.NOTIFICATIONS, entries)
    restore.note_added("the notifications")


def _restore_upgrade_tasks(restore: _Restore) -> None:
    """An open task ends, because it may have been done or cancelled since the backup."""
    bucket, foreign_ids = stores.UPGRADES.buckets[0], set(restore.list_foreign_ids())
    entries = restore.saved.entries.get(bucket, {})
    tasks = {key: decode(value, Task) for key, value in entries.items() if key.startswith("task/")}
    tasks = {key: task for key, task in tasks.items() if task.agent not in foreign_ids}
    if not tasks or restore.comparison.has_had(stores.UPGRADES):
        return
    if LAST_ID_KEY in restore.present.entries.get(bucket, {}):
        restore.report.notes.append(
            "The upgrade tasks stay as they are, because this cluster has used their ids"
        )
        return
    reason = "It was open in the backup from which the cluster was restored"
    ended = {
        key: encode(end_task(task, "Cancelled", reason) if task.is_open else task)
        for key, task in tasks.items()
    }
    restore.add_entries(
        stores.UPGRADES, ended | {LAST_ID_KEY: encode(max(task.id for task in tasks.values()))}
    )
    restore.note_added(f"{len(tasks)} upgrade tasks, the open ones as cancelled,")


def _restore_histories(restore: _Restore) -> None:
    """With this list, searches name the periods whose alerts were on the former disks."""
    bucket = stores.HISTORIES.buckets[0]
    entries = restore.saved.entries.get(bucket, {})
    entries = {
        key: value for key, value in entries.items() if key not in restore.present.entries.get(bucket, {})
    }
    if entries and not restore.comparison.has_had(stores.HISTORIES):
        restore.add_entries(stores.HISTORIES, entries)
        nodes = sorted({decode(value, ManifestEntry).node for value in entries.values()})
        restore.note_added(
            "So that searches name the alerts that are lost, the periods of former histories", nodes
        )


def _report_skipped_node_config_files(restore: _Restore) -> None:
    if names := [name for name in NOT_RESTORED if name != PUSHED and name in restore.archive.parts]:
        restore.report.notes.append(f"This node keeps its own settings; the backup has {', '.join(names)}")
    with suppress(KeyError, ConfigError):
        text = restore.archive.parts[NODE_CONFIG].decode(errors="replace")
        saved, own = (
            parse_manager_config(text).config.cluster,
            load_manager_config(restore.root).config.cluster,
        )
        if len(saved.nodes) > 1 and saved.engine_port != own.engine_port:
            restore.report.notes.append(
                f"The saved cluster had the engine port {saved.engine_port}, and this node has {own.engine_port}: "
                "check the firewalls between the members"
            )


def _report_skipped_journal(restore: _Restore) -> None:
    if HISTORY in restore.archive.parts:
        restore.report.notes.append(f"The audit log is not restored; the backup has it as {HISTORY}")
        restore.report.notes.append(
            "A backup lacks earlier versions of files, upgrade packages and the cursor of vulnerability alerts: "
            "a new cluster reports each host as after its first scan"
        )


RESTORERS: dict[stores.DataStore, Callable[[_Restore], None]] = {
    stores.FILES: _restore_shared_files,
    stores.AGENTS: _restore_agents,
    stores.USERS: _restore_users,
    stores.PUSHED: _restore_pushed_config,
    stores.ENROLLMENT_TOKENS: _restore_enrollment_tokens,
    stores.COLLECTORS: _restore_collector_positions,
    stores.UPGRADES: _restore_upgrade_tasks,
    stores.BLOCKS: _restore_blocks,
    stores.NOTIFICATIONS: _restore_notifications,
    stores.HISTORIES: _restore_histories,
    stores.HOSTS: _restore_host_states,
    stores.INCIDENTS: _restore_incidents,
    stores.SETTINGS: _report_skipped_node_config_files,
    stores.JOURNAL: _report_skipped_journal,
}


def print_import_report(report: TakeoverReport, *, is_dry_run: bool) -> int:
    """Print how many agents and files were imported, and list the data that was not.

    Return exit status 1 if anything was not imported, otherwise 0.
    """
    for line in report.notes:
        print(line)
    verb = "would be imported" if is_dry_run else "imported"
    if report.is_later:
        later = "would be registered" if is_dry_run else "will be registered"
        print(f"{report.agents} agents {later} at the first start of this node; {report.files} files {verb}")
    else:
        print(
            f"{report.agents} agents {verb}, {report.present} were registered already, "
            f"{report.groups} of them receive groups; "
            f"{report.files} files {verb}"
        )
    for line in report.left:
        print(f"not imported: {line}", file=sys.stderr)
    return 1 if report.left else 0
