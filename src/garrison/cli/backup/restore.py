"""`garrison restore FILE`: adds the agents, groups and files of a backup to this cluster, or to a new one."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from garrison.cli.backup.archive_store import GROUPS, KEYS, PUSHED, read_archive
from garrison.cli.backup.hosts_store import restore_hosts
from garrison.cli.backup.take_over import TakeoverReport, take_over
from garrison.cluster.control.client import NotRunning, add_home_option, find_home
from garrison.ground.errors import Refused, StoreError
from garrison.hosts.schema import store_path
from garrison.registry.takeover_store import Takeover, decode_groups, keys_text
from garrison.shared.manifest import kind_of


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison restore`."""
    parser.add_argument("file", metavar="FILE", help="a file written by garrison backup")
    parser.add_argument(
        "--dry-run", action="store_true", help="check the file and show what would be restored"
    )
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Restore; return 0 when all is present, 1 when something was not restored. Repeating it changes nothing more."""
    try:
        archive = read_archive(Path(options.file))
        groups = decode_groups(archive.parts.get(GROUPS, b"{}"), GROUPS)
        files = {
            path: data for path, data in archive.parts.items() if path != KEYS and kind_of(path) is not None
        }
        takeover = Takeover(keys=keys_text(archive.parts.get(KEYS, b"")), groups=groups)
        root = find_home(options.home)
        has_states = store_path(root).exists()  # asked first, because restored agents connect at once
        done = take_over(root, takeover, files, is_tried=options.dry_run)
        hosts = restore_hosts(
            root, Path(options.file), has_states or bool(done.left), is_tried=options.dry_run
        )
    except (StoreError, NotRunning, Refused) as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 1
    print(f"Backup of cluster '{archive.cluster}', made {archive.made_at} on {archive.node}")
    if hosts:
        print(hosts)
    if PUSHED in archive.parts:
        print(
            f"The backup also contains the pushed configuration: tar xf {options.file} {PUSHED}, then "
            f"garrison cluster config push {PUSHED}"
        )
    return print_report(done, is_tried=options.dry_run)


def print_report(done: TakeoverReport, *, is_tried: bool) -> int:
    """Print the counts and the data that was not imported; return the exit status."""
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
