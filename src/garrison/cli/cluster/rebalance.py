"""`garrison cluster rebalance`: moves agents from nodes with more load to nodes with less."""

from __future__ import annotations

import argparse
import sys
import time

from garrison.cli.target.client import CommandTarget
from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.output import format_table
from garrison.cli.terminal.time_options import duration_option
from garrison.cluster.control.client import NotRunning, print_json
from garrison.cluster.rpc.failover import Rebalance, RebalancePreview, RebalanceProgress, ShowRebalance
from garrison.core.errors import Refused
from garrison.core.rpc import to_json_values

POLL_INTERVAL_S = 1.0
WAIT_S = 1800.0
"""Default time to watch the moves, which go on afterwards."""


def _parse_percent(text: str) -> int:
    if not (text.isascii() and text.isdigit() and 1 <= int(text) <= 100):
        raise argparse.ArgumentTypeError(f"'{text}' is not a whole number of percent from 1 to 100")
    return int(text)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster rebalance`."""
    parser.add_argument("--dry-run", action="store_true", help="show the planned moves, and move no agent")
    parser.add_argument(
        "--tolerance",
        type=_parse_percent,
        metavar="P",
        help="allowed distance of a node's load from the mean, in percent (default: <balance> in ossec.conf, or 10)",
    )
    parser.add_argument(
        "--wait",
        type=duration_option,
        default=WAIT_S,
        metavar="DURATION",
        help=f"watch this long: 90, 5m (default {WAIT_S:g}s); the moves continue afterwards",
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the nodes' loads and the moves; return 0 when the nodes are balanced at the end."""
    plan = find_target(options).ask(Rebalance(options.dry_run, options.tolerance))
    if not options.json:
        _print_plan(plan)
    if options.dry_run or plan.balanced:
        if options.json:
            print_json(plan)
        return 0
    try:
        progress = _follow_progress(find_target(options), options.wait, quiet=options.json)
    except KeyboardInterrupt:
        print("\nThe moves continue: run this again to watch", file=sys.stderr)
        return 1
    if progress is None:
        return 1
    if options.json:
        print_json(to_json_values(plan) | to_json_values(progress))
    else:
        _print_outcome(progress)
    return 0 if progress.outcome == "balanced" else 1


def _print_plan(found: RebalancePreview) -> None:
    rows = [
        [
            row.name,
            str(row.agents),
            f"{row.events_per_s:g}",
            f"{row.load:g}",
            str(row.gives or "-"),
        ]
        for row in found.nodes
    ]
    print(format_table(["node", "agents", "events/s", "load", "gives next"], rows))
    tolerance = found.tolerance_percent
    if found.balanced:
        print(f"balanced: every node is within {tolerance} % of the mean, or no move would bring them closer")
    elif found.why_not:
        print(f"no agent is moved now: {found.why_not}")
    elif not any(row.gives for row in found.nodes):
        print("no agent can be moved: the remaining ones were moved recently, or have no other address")
    if found.pinned:
        print(f"{found.pinned} agents are not moved for a day, because they came back after a move")


def _follow_progress(target: CommandTarget, wait_s: float, *, quiet: bool) -> RebalanceProgress | None:
    until, last = time.monotonic() + wait_s, ""
    while True:
        try:
            progress = target.ask(ShowRebalance())
        except (Refused, NotRunning) as error:
            print(f"ERROR: {error}", file=sys.stderr)
            return None
        line = f"{progress.moved} agents moved, {progress.under_way} on the way"
        if line != last and not quiet:
            print(line, flush=True)
            last = line
        if not progress.running or time.monotonic() >= until:
            return progress
        time.sleep(POLL_INTERVAL_S)


def _print_outcome(progress: RebalanceProgress) -> None:
    if progress.running:
        print("the moves continue: run this again to watch")
    elif progress.outcome:
        print(progress.outcome)
    else:
        print(f"{progress.master} has become the master: run this again", file=sys.stderr)
