"""`garrison restore FILE`: adds the agents, shared files, API users and host states of a backup to this cluster.

`cluster.recovery.stores` lists the data stores.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from garrison.cli.backup.archive_store import (
    GROUPS,
    HISTORY,
    INCIDENTS,
    KEYS,
    MEMBERSHIPS,
    NODE_CONFIG,
    NOT_RESTORED,
    PUSHED,
    USERS,
    Archive,
    read_archive,
)
from garrison.cli.backup.hosts_store import restore_host_states
from garrison.cli.backup.take_over import (
    TakeoverReport,
    import_agents,
    import_shared_files,
    is_node_running,
    require_master_node,
)
from garrison.cluster.control.client import (
    NotRunning,
    add_home_option,
    call_control_socket,
    find_home_directory,
)
from garrison.cluster.recovery import stores
from garrison.cluster.rpc.recovery import ImportUsers
from garrison.config.home import Home
from garrison.config.parse import parse_manager_config
from garrison.core.errors import ConfigError, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.filesync.manifest import shared_file_kind
from garrison.hosts.schema import store_path
from garrison.incidents.live.rpc import ImportIncidents
from garrison.registry.takeover_store import (
    Takeover,
    decode_groups_by_agent_id,
    decode_saved_memberships,
    key_file_to_text,
)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison restore`."""
    parser.add_argument("file", metavar="FILE", help="a file written by garrison backup")
    parser.add_argument(
        "--dry-run", action="store_true", help="check the file and show what would be restored"
    )
    parser.add_argument(
        "--replace-users",
        action="store_true",
        help="replace the users and roles that this cluster has by those of FILE",
    )
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Restore a backup file. Return exit status 0 if everything was restored, otherwise 1. The restore is idempotent."""
    try:
        archive = read_archive(Path(options.file))
        groups = decode_groups_by_agent_id(archive.parts.get(GROUPS, b"{}"), GROUPS)
        memberships = decode_saved_memberships(archive.parts.get(MEMBERSHIPS, b""), MEMBERSHIPS)
        takeover = Takeover(
            keys=key_file_to_text(archive.parts.get(KEYS, b"")), groups=groups, memberships=memberships
        )
        root = find_home_directory(options.home)
        require_master_node(root)
        restore = _Restore(root, options, archive, takeover, had_hosts=store_path(root).exists())
        for store in stores.STORES:
            if store.is_saved:
                RESTORERS[store](restore)
    except (StoreError, NotRunning, Refused) as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 1
    _report_missing_collector_positions(restore)
    print(f"Backup of cluster '{archive.cluster}', made {archive.made_at} on {archive.node}")
    return print_import_report(restore.report, is_dry_run=options.dry_run)


@dataclass(slots=True)
class _Restore:
    """The state of one `garrison restore` run.

    `had_hosts` is True if the node had a host state database before the restore. It is checked first, because restored
    agents may connect and create one immediately.
    """

    root: Path
    options: argparse.Namespace
    archive: Archive
    takeover: Takeover
    had_hosts: bool
    report: TakeoverReport = field(default_factory=TakeoverReport)


def _restore_shared_files(restore: _Restore) -> None:
    files = {path: data for path, data in restore.archive.parts.items() if shared_file_kind(path) is not None}
    import_shared_files(
        restore.root, restore.takeover, files, restore.report, is_dry_run=restore.options.dry_run
    )


def _restore_agents(restore: _Restore) -> None:
    import_agents(restore.root, restore.takeover, restore.report, is_dry_run=restore.options.dry_run)


def _restore_users(restore: _Restore) -> None:
    home, report, is_dry_run = Home(restore.root), restore.report, restore.options.dry_run
    verb = "would be" if is_dry_run else "are"
    if USERS not in restore.archive.parts:
        report.notes.append("The backup has no users and roles: it is from a cluster without the API")
    elif not home.api_yaml.is_file():
        report.left.append("users and roles: this node has no API")
    elif not is_node_running(restore.root):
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
    elif report.agent_faults:
        reason = "the agents of this cluster differ from those of the backup"
    if line := restore_host_states(restore.root, path, reason, is_dry_run=restore.options.dry_run):
        report.notes.append(line)


def _restore_incidents(restore: _Restore) -> None:
    path, report, is_dry_run = Home(restore.root).offered_incidents, restore.report, restore.options.dry_run
    verb, snapshot = "would be" if is_dry_run else "are", restore.archive.parts.get(INCIDENTS)
    if snapshot is None:
        return
    if report.agent_faults:
        report.left.append("incidents: the agents of this cluster differ from those of the backup")
    elif not is_node_running(restore.root):
        if not is_dry_run:
            write_atomic(Home(restore.root).restored_incidents, snapshot, 0o600)
        report.notes.append(f"Incidents {verb} restored at the first start")
    else:
        write_atomic(path, snapshot, 0o600)
        try:
            imported = call_control_socket(
                restore.root, ImportIncidents(is_tried=is_dry_run), timeout_s=300.0
            )
            report.notes.append(
                f"{imported.count} incidents {verb} restored, with their notes"
                if imported.is_restored
                else "The incidents stay as they are, because analysts have worked on those of this cluster"
            )
        except Refused as error:
            report.left.append(f"incidents: {error}")
        finally:
            path.unlink(missing_ok=True)


def _report_skipped_pushed_config(restore: _Restore) -> None:
    """Add a message to the restore report that explains how to restore the backup's cluster-wide configuration by hand.

    That configuration is not restored automatically, because it may contain addresses and secrets of the former hosts.
    """
    if PUSHED in restore.archive.parts:
        restore.report.notes.append(
            f"The backup also contains the pushed configuration: tar xf {restore.options.file} {PUSHED}, then "
            f"garrison cluster config push {PUSHED}"
        )


def _report_skipped_node_config_files(restore: _Restore) -> None:
    if names := [name for name in NOT_RESTORED if name != PUSHED and name in restore.archive.parts]:
        restore.report.notes.append(f"This node keeps its own settings; the backup has {', '.join(names)}")


def _report_skipped_journal(restore: _Restore) -> None:
    if HISTORY in restore.archive.parts:
        restore.report.notes.append(f"The journal of changes is not restored; the backup has it as {HISTORY}")


def _report_missing_collector_positions(restore: _Restore) -> None:
    """Add a note for a backup of a node that collected cloud logs, because a new cluster skips or repeats some."""
    try:
        config = parse_manager_config(restore.archive.parts[NODE_CONFIG].decode(errors="replace")).config
    except (KeyError, ConfigError):
        return
    if config.collectors:
        restore.report.notes.append(
            "WARNING: The backup has no positions of cloud collectors, so a new cluster skips or repeats logs. "
            "Before it runs their sections, set the start as docs/cloud-logs.md says under 'After a restore'"
        )


RESTORERS: dict[stores.DataStore, Callable[[_Restore], None]] = {
    stores.FILES: _restore_shared_files,
    stores.AGENTS: _restore_agents,
    stores.USERS: _restore_users,
    stores.PUSHED: _report_skipped_pushed_config,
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
