"""`garrison cluster status`: shows the state of every node, problems first. Monitoring can use its exit status."""

from __future__ import annotations

import argparse
import os
import sys
import time

from garrison.cli.cluster.status_text import format_status
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.status import ShowClusterStatus
from garrison.core.errors import GarrisonError

EXIT_NO_RESPONSE = 3
POLL_INTERVAL_S = 2.0

EPILOG = """\
exit status: 0 healthy; 1 an operator must act; 2 the cluster does not work (no master, no majority, or no node that
accepts agents); 3 no node answers here
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster status`."""
    parser.epilog = EPILOG
    parser.add_argument("--json", action="store_true", help="print all data as JSON")
    parser.add_argument(
        "--watch", action="store_true", help=f"repeat every {POLL_INTERVAL_S:g} seconds until Ctrl-C"
    )
    parser.add_argument(
        "--times", type=int, default=0, help="end --watch after this many repetitions (0: never)"
    )
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the cluster status once, or repeatedly with `--watch`.

    Return the exit status for the last report: 0 if healthy, 1 if an operator must act, 2 if the cluster does not work,
    3 if no node responds.
    """
    if not options.watch:
        return _print_status(options, clears_screen=False)
    count, status = 0, EXIT_NO_RESPONSE
    try:
        while True:
            status = _print_status(options, clears_screen=sys.stdout.isatty())
            count += 1
            if count == options.times:
                return status
            time.sleep(POLL_INTERVAL_S)
    except KeyboardInterrupt:
        return status


def _print_status(options: argparse.Namespace, *, clears_screen: bool) -> int:
    try:
        cluster_status = create_target_node_client(options).send_request(ShowClusterStatus())
    except GarrisonError as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return EXIT_NO_RESPONSE
    if options.json:
        print_json(cluster_status)
    else:
        is_colored = sys.stdout.isatty() and "NO_COLOR" not in os.environ
        clear = "\033[H\033[2J" if clears_screen else ""
        print(clear + format_status(cluster_status, is_colored=is_colored), flush=True)
    return cluster_status.exit_status
