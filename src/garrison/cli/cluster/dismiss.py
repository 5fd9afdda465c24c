"""`garrison cluster dismiss`: removes a node that will not come back."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cluster.rpc.members import DismissNode


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster dismiss`."""
    parser.add_argument("node", metavar="NODE", help="a node that is down and will not come back")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Remove a dead node from the cluster.

    Raise `Refused` if the node is running, is a member of the cluster engine, or is unknown.
    """
    create_target_node_client(options).send_request(DismissNode(options.node))
    print(f"{options.node} is removed from the cluster. If it starts again, it joins again.")
    return 0
