"""`garrison cluster drain` and `undrain`: move all agents off a node for maintenance, and let it accept agents again."""

from __future__ import annotations

import argparse
import sys
import time

from garrison.cli.target.client import CommandTarget
from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.confirmation import add_yes_option, confirm
from garrison.cli.terminal.time_options import duration_option
from garrison.cluster.control.client import NotRunning, print_json
from garrison.cluster.rpc.failover import DrainNode, DrainProgress, ShowDrain, UndrainNode
from garrison.cluster.status.lost_agents import StrandedAgents
from garrison.core.errors import Refused
from garrison.core.log import printable

POLL_INTERVAL_S = 0.5
WAIT_S = 900.0
"""Default time to watch the drain, which goes on afterwards."""
ARRIVALS_WITHIN_S = 5.0
"""Time that the command waits for the last agents to arrive once the node is empty. It names those that take longer."""


def add_drain_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster drain`."""
    parser.add_argument("node", metavar="NODE", help="the node to empty")
    parser.add_argument(
        "--wait",
        type=duration_option,
        default=WAIT_S,
        metavar="DURATION",
        help=f"wait at most this long until the node is empty: 90, 5m (default {WAIT_S:g}s); 0: do not wait",
    )
    parser.add_argument(
        "--force",
        action="store_true",
        help="drain even if no other node can take the agents: they keep their log lines until one can",
    )
    parser.add_argument("--json", action="store_true", help="print only the final progress, as JSON")
    add_yes_option(parser)
    add_target_options(parser)


def run_drain(options: argparse.Namespace) -> int:
    """Print the progress; return 0 when the node can be stopped (or without waiting), 1 otherwise."""
    target = find_target(options)
    confirm(options, f"Move all agents off {options.node} (cluster of {target})?")
    answer = target.ask(DrainNode(options.node, options.force), timeout_s=30.0)
    report = _ProgressPrinter(quiet=options.json)
    report(f"{options.node} {'is drained already' if answer.was_drained else 'takes no more agents'}")
    try:
        progress = _follow_progress(target, options.node, options.wait, report)
    except KeyboardInterrupt:
        print(f"\nThe drain of {options.node} goes on: run this again to watch", file=sys.stderr)
        return 1
    if progress is None:
        return 1
    if options.json:
        print_json(progress)
    elif progress.state == "drained":
        _print_result(progress)
    elif options.wait:
        print(
            f"{options.node} still has {progress.agents} agents after {options.wait:g} s. The drain goes on: "
            f"run this again to watch, or garrison cluster undrain {options.node} to end it",
            file=sys.stderr,
        )
    return 0 if progress.state == "drained" or not options.wait else 1


class _ProgressPrinter:
    """Prints a line unless it is quiet or equals the previous line."""

    def __init__(self, *, quiet: bool) -> None:
        self._quiet = quiet
        self._last = ""

    def __call__(self, line: str) -> None:
        if not self._quiet and line != self._last:
            print(line, flush=True)
            self._last = line


def _follow_progress(
    target: CommandTarget, node: str, wait_s: float, report: _ProgressPrinter
) -> DrainProgress | None:
    """Return the last progress within `wait_s`; None when the node did not answer, after printing the error."""
    until = time.monotonic() + wait_s
    progress: DrainProgress | None = None
    fault = ""
    while True:
        try:
            progress = target.ask(ShowDrain(node))
            fault = ""
        except (Refused, NotRunning) as error:
            fault = str(error)
        if progress is not None and not fault:
            report(
                f"{node}: {progress.agents} agents remain, {progress.moved} moved to other nodes, "
                f"{progress.under_way} on the way"
            )
            if progress.state == "drained":
                if not progress.under_way:
                    return progress
                until = min(until, time.monotonic() + ARRIVALS_WITHIN_S)
        if time.monotonic() >= until:
            break
        time.sleep(min(POLL_INTERVAL_S, max(0.0, until - time.monotonic())))
    if fault:
        print(f"ERROR: {fault}; the node stays marked as drained", file=sys.stderr)
        return None
    return progress


def _print_result(progress: DrainProgress) -> None:
    node = progress.node
    stranded = progress.stranded
    if not stranded.count:  # a node of 0.3.0 names only the agents that it has given up
        stranded = StrandedAgents(count=progress.strayed_count, named=progress.strayed)
    if stranded.count:
        print(
            f"{stranded.count} agents left {node} and have not reached another node: {printable(stranded.text, 4000)}. "
            "They count as disconnected and keep their log lines. An agent with several servers can need a minute; "
            "garrison cluster status names those that stay away"
        )
    elif progress.under_way:
        print(f"{progress.under_way} agents are on the way to another node")
    if progress.is_master:
        print(f"{node} is the master: run garrison cluster step-down before you stop it")
    print(f"{node} may be stopped without losing an event. Afterwards: garrison cluster undrain {node}")


def add_undrain_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster undrain`."""
    parser.add_argument("node", metavar="NODE", help="the node that takes agents again")
    add_target_options(parser)


def run_undrain(options: argparse.Namespace) -> int:
    """Print the new state. A node that was not drained is no error."""
    answer = find_target(options).ask(UndrainNode(options.node), timeout_s=30.0)
    if not answer.was_drained:
        print(f"{options.node} was not drained")
    elif answer.is_live:
        print(f"{options.node} takes agents again; garrison cluster rebalance moves some back to it")
    else:
        print(f"{options.node} takes agents again as soon as it runs")
    return 0
