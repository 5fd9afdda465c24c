"""`garrison cluster promote`: makes the named candidate the master."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.confirmation import add_yes_option, require_operator_confirmation
from garrison.cluster.rpc.failover import PromoteNode


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster promote`."""
    parser.add_argument("node", metavar="NODE", help="a live node with <node_type>master</node_type>")
    add_yes_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Promote the named node to master, and print the outcome.

    Return exit status 0 if that node is the master now, otherwise 1.
    """
    target = create_target_node_client(options)
    require_operator_confirmation(options, f"Make {options.node} the master (cluster of {target})?")
    response = target.send_request(PromoteNode(options.node))
    if response.former == response.master:
        print(f"{response.master} is the master already")
    else:
        print(f"{response.former} handed over; {response.master} is the master now")
    return 0 if response.master == options.node else 1
