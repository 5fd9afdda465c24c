"""`garrison cluster step-down`: lets another candidate become the master."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.confirmation import add_yes_option, require_operator_confirmation
from garrison.cluster.rpc.failover import StepDown


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster step-down`."""
    add_yes_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Make the master hand its role to another node, and print the new master."""
    target = create_target_node_client(options)
    require_operator_confirmation(options, f"Hand the master role to another node (cluster of {target})?")
    response = target.send_request(StepDown())
    print(f"{response.former} stepped down; {response.master} is the master now")
    return 0
