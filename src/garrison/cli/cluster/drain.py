"""`garrison cluster drain` and `undrain`: move all agents off a node for maintenance, and let it accept agents again."""

from __future__ import annotations

import argparse
import sys
import time

from garrison.cli.target.client import CommandTarget
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.confirmation import add_yes_option, require_operator_confirmation
from garrison.cli.terminal.time_options import parse_duration_option
from garrison.cluster.control.client import NotRunning, print_json
from garrison.cluster.rpc.failover import DrainNode, DrainProgress, ShowDrain, UndrainNode
from garrison.core.errors import Refused
from garrison.core.log import printable

POLL_INTERVAL_S = 0.5
DEFAULT_WAIT_S = 900.0
"""How long the command watches a drain by default. The drain continues afterwards."""
ARRIVAL_TIMEOUT_S = 5.0
"""Once the drained node is empty, how long to wait for its last agents to reach other nodes.

Agents that have not arrived by then are listed by name.
"""


def add_drain_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster drain`."""
    parser.add_argument("node", metavar="NODE", help="the node to empty")
    parser.add_argument(
        "--wait",
        type=parse_duration_option,
        default=DEFAULT_WAIT_S,
        metavar="DURATION",
        help=f"wait at most this long until the node is empty: 90, 5m (default {DEFAULT_WAIT_S:g}s); 0: do not wait",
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
    """Move all agents off a node, and print the progress.

    Return exit status 0 if the node can be stopped or `--wait` is 0, otherwise 1.
    """
    target = create_target_node_client(options)
    require_operator_confirmation(options, f"Move all agents off {options.node} (cluster of {target})?")
    response = target.send_request(DrainNode(options.node, options.force), timeout_s=30.0)
    report = _ProgressPrinter(quiet=options.json)
    report(f"{options.node} {'is drained already' if response.was_drained else 'takes no more agents'}")
    try:
        progress = _follow_drain_progress(target, options.node, options.wait, report)
    except KeyboardInterrupt:
        print(f"\nThe drain of {options.node} goes on: run this again to watch", file=sys.stderr)
        return 1
    if progress is None:
        return 1
    if options.json:
        print_json(progress)
    elif progress.state == "drained":
        _print_drain_result(progress)
    elif options.wait:
        print(
            f"{options.node} still has {progress.agents} agents after {options.wait:g} s. The drain goes on: "
            f"run this again to watch, or garrison cluster undrain {options.node} to end it",
            file=sys.stderr,
        )
    return 0 if progress.state == "drained" or not options.wait else 1


class _ProgressPrinter:
    """Prints progress lines and skips consecutive duplicates. In quiet mode it prints nothing."""

    def __init__(self, *, quiet: bool) -> None:
        self._quiet = quiet
        self._last = ""

    def __call__(self, line: str) -> None:
        if not self._quiet and line != self._last:
            print(line, flush=True)
            self._last = line


def _follow_drain_progress(
    target: CommandTarget, node: str, timeout_s: float, print_progress: _ProgressPrinter
) -> DrainProgress | None:
    """Poll and print a node's drain progress for at most `timeout_s`, and return the last progress.

    If the last poll failed, print the error and return None.
    """
    deadline = time.monotonic() + timeout_s
    progress: DrainProgress | None = None
    last_error = ""
    while True:
        try:
            progress = target.send_request(ShowDrain(node))
            last_error = ""
        except (Refused, NotRunning) as error:
            last_error = str(error)
        if progress is not None and not last_error:
            print_progress(
                f"{node}: {progress.agents} agents remain, {progress.moved} moved to other nodes, "
                f"{progress.under_way} on the way"
            )
            if progress.state == "drained":
                if not progress.under_way:
                    return progress
                deadline = min(deadline, time.monotonic() + ARRIVAL_TIMEOUT_S)
        if time.monotonic() >= deadline:
            break
        time.sleep(min(POLL_INTERVAL_S, max(0.0, deadline - time.monotonic())))
    if last_error:
        print(f"ERROR: {last_error}; the node stays marked as drained", file=sys.stderr)
        return None
    return progress


def _print_drain_result(progress: DrainProgress) -> None:
    node = progress.node
    stranded = progress.stranded
    if stranded.count:
        print(
            f"{stranded.count} agents left {node} and have not reached another node: "
            f"{printable(stranded.summary_text, 4000)}. "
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
    """Let a drained node accept agents again, and print its new state. It is not an error if the node was not drained."""
    response = create_target_node_client(options).send_request(UndrainNode(options.node), timeout_s=30.0)
    if not response.was_drained:
        print(f"{options.node} was not drained")
    elif response.is_live:
        print(f"{options.node} takes agents again; garrison cluster rebalance moves some back to it")
    else:
        print(f"{options.node} takes agents again as soon as it runs")
    return 0
