"""`garrison cluster status`: shows the state of every node, problems first. Monitoring can use its exit status."""

from __future__ import annotations

import argparse
import os
import sys
import time

from garrison.cli.cluster.status_text import format_status
from garrison.cli.target.options import add_target_options, find_target
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.status import ShowClusterStatus
from garrison.core.errors import GarrisonError

NO_ANSWER = 3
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
    """Print the status, once or until Ctrl-C; return the exit status of the last one."""
    if not options.watch:
        return _print_status(options, is_live=False)
    count, status = 0, NO_ANSWER
    try:
        while True:
            status = _print_status(options, is_live=sys.stdout.isatty())
            count += 1
            if count == options.times:
                return status
            time.sleep(POLL_INTERVAL_S)
    except KeyboardInterrupt:
        return status


def _print_status(options: argparse.Namespace, *, is_live: bool) -> int:
    try:
        answer = find_target(options).ask(ShowClusterStatus())
    except GarrisonError as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return NO_ANSWER
    if options.json:
        print_json(answer)
    else:
        is_colored = sys.stdout.isatty() and "NO_COLOR" not in os.environ
        clear = "\033[H\033[2J" if is_live else ""
        print(clear + format_status(answer, is_colored=is_colored), flush=True)
    return answer.exit_status
