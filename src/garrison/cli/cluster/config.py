"""`garrison cluster config`: pushes one configuration to all nodes and keeps its versions."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import format_table
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.configuration import (
    CompareVersions,
    ListConfigVersions,
    PushConfig,
    PushOutcome,
    RollBackConfig,
    ShowConfig,
)
from garrison.config.pushed import MAX_BYTES, SECTIONS
from garrison.core.log import printable
from garrison.core.rpc import Request
from garrison.core.times import format_utc_time

PUSH_TIMEOUT_S = 90.0
"""Timeout for pushing a configuration, which every node validates before the response."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the subcommands of `garrison cluster config`."""
    kinds = parser.add_subparsers(dest="kind", required=True, metavar="COMMAND")
    push = kinds.add_parser(
        "push",
        help="check a configuration on every node, then apply it on every node",
        description="Push FILE to all nodes. FILE contains blocks of ossec.conf: "
        f"{', '.join(f'<{name}>' for name in SECTIONS)} (of <auth> the enrollment rules). Each node reads them after "
        "its own etc/ossec.conf, so they override it. FILE replaces the configuration that was pushed before. Nothing "
        "changes unless every connected node accepts it; other nodes apply it when they return.",
    )
    push.add_argument("file", metavar="FILE", help="blocks of ossec.conf; - reads standard input")
    push.add_argument("-m", "--message", default="", metavar="TEXT", help="reason, shown in the history")
    push.add_argument("--dry-run", action="store_true", help="only check it on every node; change nothing")
    remove = kinds.add_parser(
        "remove", help="remove the pushed configuration: each node uses its own file alone"
    )
    remove.add_argument("-m", "--message", default="", metavar="TEXT", help="reason, shown in the history")
    for kind in (push, remove):
        kind.add_argument(
            "--nodes",
            nargs="+",
            default=[],
            metavar="NODE",
            help="only for these nodes; overrides the part for all nodes",
        )
    history = kinds.add_parser("history", help="list the pushed versions, with author and time")
    history.add_argument("--json", action="store_true", help="print JSON")
    show = kinds.add_parser("show", help="print a version (default: the newest)")
    show.add_argument("version", nargs="?", type=int, help="a number from the history")
    show.add_argument("--node", metavar="NODE", help="print the part that applies only to this node")
    diff = kinds.add_parser("diff", help="show what changed between two versions (default: the newest two)")
    diff.add_argument("old", nargs="?", type=int, help="the earlier version")
    diff.add_argument("new", nargs="?", type=int, help="the later version")
    rollback = kinds.add_parser(
        "rollback",
        help="apply an earlier version again (default: the previous one; 0: remove the configuration)",
    )
    rollback.add_argument("version", nargs="?", type=int, help="a number from the history")
    rollback.add_argument("-m", "--message", default="", metavar="TEXT", help="reason, shown in the history")
    for kind in (push, remove, history, show, diff, rollback):
        add_target_options(kind)


def run(options: argparse.Namespace) -> int:
    """Run a `garrison cluster config` subcommand.

    Return exit status 0 on success, or 1 if it is refused or no node responds.
    """
    kinds = {
        "push": _push_config,
        "remove": _remove_config,
        "history": _print_config_version_history,
        "show": _print_config_version,
        "diff": _print_config_version_diff,
    }
    return {**kinds, "rollback": _roll_back_config}[options.kind](options)


def _push_config(options: argparse.Namespace) -> int:
    try:
        text = _read_config_text(options.file)
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "not UTF-8 text"
        print(f"ERROR: {options.file}: {reason}", file=sys.stderr)
        return 1
    if len(text.encode()) > MAX_BYTES:
        print(f"ERROR: {options.file}: longer than {MAX_BYTES} bytes", file=sys.stderr)
        return 1
    request = PushConfig(text, options.nodes, options.message, dry_run=options.dry_run)
    return _send_config_change(options, request, is_dry_run=options.dry_run)


def _read_config_text(file_name: str) -> str:
    with sys.stdin.buffer if file_name == "-" else Path(file_name).open("rb") as stream:
        return stream.read(MAX_BYTES + 1).decode()


def _remove_config(options: argparse.Namespace) -> int:
    return _send_config_change(options, PushConfig(nodes=options.nodes, message=options.message, remove=True))


def _roll_back_config(options: argparse.Namespace) -> int:
    return _send_config_change(options, RollBackConfig(options.version, options.message))


def _send_config_change(
    options: argparse.Namespace, request: Request[PushOutcome], *, is_dry_run: bool = False
) -> int:
    outcome = create_target_node_client(options).send_request(request, timeout_s=PUSH_TIMEOUT_S)
    if is_dry_run and outcome.changed:
        print("Every node accepts it.")
    elif outcome.changed:
        print(f"Version {outcome.version} is on every node.")
    elif outcome.version:
        print(f"Nothing to do: version {outcome.version} is the same.")
    else:
        print("Nothing to do: no configuration is pushed.")
    for node, sections in sorted(outcome.needs_restart.items()):
        names = ", ".join(f"<{name}>" for name in sections)
        print(f"{node} needs a restart to apply the changes in {names}.")
    return 0


def _print_config_version_history(options: argparse.Namespace) -> int:
    versions = create_target_node_client(options).send_request(ListConfigVersions())
    if options.json:
        print_json(versions)
        return 0
    if not versions:
        print("No configuration was pushed yet: each node uses its own etc/ossec.conf alone.")
        return 0
    rows = [
        [
            str(version.number),
            format_utc_time(version.at),
            printable(version.who, 100),
            "all" + "".join(f", {name}" for name in version.nodes),
            printable(version.message, 200) or "-",
        ]
        for version in versions
    ]
    print(format_table(["version", "pushed", "by", "for", "message"], rows))
    return 0


def _print_config_version(options: argparse.Namespace) -> int:
    version = create_target_node_client(options).send_request(ShowConfig(options.version))
    text = version.nodes.get(options.node, "") if options.node else version.text
    if not text:
        print(
            f"Version {version.number} has no configuration for {options.node or 'all nodes'}.",
            file=sys.stderr,
        )
        return 1
    print(text, end="" if text.endswith("\n") else "\n")
    return 0


def _print_config_version_diff(options: argparse.Namespace) -> int:
    comparison = create_target_node_client(options).send_request(CompareVersions(options.old, options.new))
    print(comparison.text or "The two versions are the same.")
    return 0
