"""`garrison restore FILE`: adds the stores of a backup (see `cluster.recovery.stores`) to this cluster."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from garrison.cli.backup.archive_store import (
    GROUPS,
    HISTORY,
    KEYS,
    NOT_RESTORED,
    PUSHED,
    USERS,
    Archive,
    read_archive,
)
from garrison.cli.backup.hosts_store import restore_hosts
from garrison.cli.backup.take_over import (
    TakeoverReport,
    import_agents,
    import_files,
    is_running,
    require_master,
)
from garrison.cluster.control.client import NotRunning, add_home_option, call_control_socket, find_home
from garrison.cluster.recovery import stores
from garrison.cluster.rpc.recovery import ImportUsers
from garrison.config.home import Home
from garrison.core.errors import Refused, StoreError
from garrison.core.files import write_atomic
from garrison.filesync.manifest import shared_file_kind
from garrison.hosts.schema import store_path
from garrison.registry.takeover_store import Takeover, decode_groups, keys_text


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
    """Restore; return 0 when all is present, 1 when something was not restored. Repeating it changes nothing more."""
    try:
        archive = read_archive(Path(options.file))
        groups = decode_groups(archive.parts.get(GROUPS, b"{}"), GROUPS)
        takeover = Takeover(keys=keys_text(archive.parts.get(KEYS, b"")), groups=groups)
        root = find_home(options.home)
        require_master(root)
        restore = _Restore(root, options, archive, takeover, had_hosts=store_path(root).exists())
        for store in stores.STORES:
            if store.is_saved:
                RESTORERS[store](restore)
    except (StoreError, NotRunning, Refused) as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 1
    print(f"Backup of cluster '{archive.cluster}', made {archive.made_at} on {archive.node}")
    return print_report(restore.report, is_tried=options.dry_run)


@dataclass(slots=True)
class _Restore:
    """One run of the command. `had_hosts` is read first, because restored agents connect at once."""

    root: Path
    options: argparse.Namespace
    archive: Archive
    takeover: Takeover
    had_hosts: bool
    report: TakeoverReport = field(default_factory=TakeoverReport)


def _restore_files(restore: _Restore) -> None:
    files = {path: data for path, data in restore.archive.parts.items() if shared_file_kind(path) is not None}
    import_files(restore.root, restore.takeover, files, restore.report, is_tried=restore.options.dry_run)


def _restore_agents(restore: _Restore) -> None:
    import_agents(restore.root, restore.takeover, restore.report, is_tried=restore.options.dry_run)


def _restore_users(restore: _Restore) -> None:
    home, report, is_tried = Home(restore.root), restore.report, restore.options.dry_run
    word = "would be" if is_tried else "are"
    if USERS not in restore.archive.parts:
        report.notes.append(
            "The backup has no users and roles: it is from 0.3.0, or from a cluster without the API"
        )
    elif not home.api_yaml.is_file():
        report.left.append("users and roles: this node has no API")
    elif not is_running(restore.root):
        if not is_tried:
            write_atomic(home.restored_users, restore.archive.parts[USERS], 0o600)
        report.notes.append(
            f"Users and roles {word} restored at the first start, with the passwords of the backup"
        )
    else:
        write_atomic(home.restored_users, restore.archive.parts[USERS], 0o600)
        try:
            imported = call_control_socket(
                restore.root, ImportUsers(is_tried, restore.options.replace_users), timeout_s=60.0
            )
        finally:
            home.restored_users.unlink(missing_ok=True)
        if imported.users:
            counts = f"{imported.users} users and {imported.roles} roles"
            report.notes.append(f"{counts} {word} restored, with the passwords of the backup")
        report.notes += [f"The user '{name}' was changed here and stays as it is" for name in imported.kept]
        if imported.differences:
            report.left.append(
                f"users and roles: this cluster has its own, which differ in {', '.join(imported.differences)}; "
                "--replace-users replaces all of them"
            )


def _restore_hosts(restore: _Restore) -> None:
    path, report = Path(restore.options.file), restore.report
    reason = ""
    if restore.had_hosts:
        reason = "this cluster has host states of its own"
    elif report.agent_faults:
        reason = "the agents of this cluster differ from those of the backup"
    if line := restore_hosts(restore.root, path, reason, is_tried=restore.options.dry_run):
        report.notes.append(line)


def _report_skipped_pushed_config(restore: _Restore) -> None:
    """The operator pushes it, because it may hold addresses and secrets of the former hosts."""
    if PUSHED in restore.archive.parts:
        restore.report.notes.append(
            f"The backup also contains the pushed configuration: tar xf {restore.options.file} {PUSHED}, then "
            f"garrison cluster config push {PUSHED}"
        )


def _report_skipped_settings(restore: _Restore) -> None:
    if names := [name for name in NOT_RESTORED if name != PUSHED and name in restore.archive.parts]:
        restore.report.notes.append(f"This node keeps its own settings; the backup has {', '.join(names)}")


def _report_skipped_journal(restore: _Restore) -> None:
    if HISTORY in restore.archive.parts:
        restore.report.notes.append(f"The journal of changes is not restored; the backup has it as {HISTORY}")


RESTORERS: dict[stores.DataStore, Callable[[_Restore], None]] = {
    stores.FILES: _restore_files,
    stores.AGENTS: _restore_agents,
    stores.USERS: _restore_users,
    stores.PUSHED: _report_skipped_pushed_config,
    stores.HOSTS: _restore_hosts,
    stores.SETTINGS: _report_skipped_settings,
    stores.JOURNAL: _report_skipped_journal,
}


def print_report(done: TakeoverReport, *, is_tried: bool) -> int:
    """Print the counts and the data that was not imported; return the exit status."""
    for line in done.notes:
        print(line)
    word = "would be imported" if is_tried else "imported"
    if done.is_later:
        later = "would be registered" if is_tried else "will be registered"
        print(f"{done.agents} agents {later} at the first start of this node; {done.files} files {word}")
    else:
        print(
            f"{done.agents} agents {word}, {done.present} were registered already, {done.groups} of them receive groups; "
            f"{done.files} files {word}"
        )
    for line in done.left:
        print(f"not imported: {line}", file=sys.stderr)
    return 1 if done.left else 0
