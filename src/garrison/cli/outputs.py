"""`garrison outputs`: lists the outputs of all nodes, and sends a test alert."""

from __future__ import annotations

import argparse
import sys

from garrison.cli.cluster.status_text import outputs_table
from garrison.cluster.control.client import NotRunning, add_home_option, ask, find_home
from garrison.cluster.questions.status import ShowClusterStatus
from garrison.ground.errors import Refused
from garrison.outputs.questions import SendTestAlert


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the commands of `garrison outputs`."""
    actions = parser.add_subparsers(dest="action", required=True)
    add_home_option(actions.add_parser("list", help="show state, lag and counts of each output"))
    test = actions.add_parser("test", help="send a test alert through one output")
    test.add_argument("name", metavar="NAME", help="the output, as the list names it")
    test.add_argument("--node", default="", help="the node that sends (default: this one)")
    add_home_option(test)


def run(options: argparse.Namespace) -> int:
    """Return 0 after success, else 1."""
    try:
        if options.action == "test":
            ask(find_home(options.home), SendTestAlert(options.name, options.node))
            print(f"Output '{options.name}' delivered the test alert.")
            return 0
        nodes = ask(find_home(options.home), ShowClusterStatus()).view.nodes
    except (Refused, NotRunning) as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 1
    print(outputs_table(nodes) or "No node reports an output.")
    for node in nodes:
        if node.report is None:
            print(f"{node.name}: no answer")
        for output in node.report.outputs if node.report else ():
            if output.problem:
                print(f"{node.name}, {output.name}: {output.problem}")
    return 0
