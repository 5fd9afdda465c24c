"""`garrison cluster promote`: makes the named candidate the master."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.confirmation import add_yes_option, confirm
from garrison.cluster.rpc.failover import PromoteNode


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster promote`."""
    parser.add_argument("node", metavar="NODE", help="a live node with <node_type>master</node_type>")
    add_yes_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the master; return 0 when it is the named node, 1 otherwise."""
    target = find_target(options)
    confirm(options, f"Make {options.node} the master (cluster of {target})?")
    answer = target.ask(PromoteNode(options.node))
    if answer.former == answer.master:
        print(f"{answer.master} is the master already")
    else:
        print(f"{answer.former} handed over; {answer.master} is the master now")
    return 0 if answer.master == options.node else 1
