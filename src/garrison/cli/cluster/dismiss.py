"""`garrison cluster dismiss`: removes a node that will not come back."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, find_target
from garrison.cluster.rpc.members import DismissNode


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster dismiss`."""
    parser.add_argument("node", metavar="NODE", help="a node that is down and will not come back")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Remove the node; `Refused` when it runs, is an engine member or is unknown."""
    find_target(options).ask(DismissNode(options.node))
    print(f"{options.node} is removed from the cluster. If it starts again, it joins again.")
    return 0
