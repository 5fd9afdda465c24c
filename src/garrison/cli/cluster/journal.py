"""`garrison cluster journal`: lists changes to configuration, groups and agents, with author and time."""

from __future__ import annotations

import argparse
import sys

from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.output import format_table
from garrison.cluster.audit.changes import MAX_KEPT
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.status import ListChanges
from garrison.core.log import printable
from garrison.core.times import utc_text


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster journal`."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the recorded changes, the newest first."""
    changes = find_target(options).ask(ListChanges())
    if len(changes) >= MAX_KEPT:
        print(
            f"The journal keeps the last {MAX_KEPT} changes; older ones are in the nodes' logs/ossec.log",
            file=sys.stderr,
        )
    if options.json:
        print_json(changes)
        return 0
    if not changes:
        print("No changes to configuration, groups or agents are recorded yet.")
        return 0
    rows = [
        [
            utc_text(change.at),
            printable(f"{change.who}@{change.node}"),
            change.kind,
            printable(change.about, 300),
        ]
        for change in changes
    ]
    print(format_table(["when", "who", "what", "which"], rows))
    return 0
