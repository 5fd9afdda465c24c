"""`garrison cluster step-down`: lets another candidate become the master."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.confirmation import add_yes_option, confirm
from garrison.cluster.rpc.failover import StepDown


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster step-down`."""
    add_yes_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the new master."""
    target = find_target(options)
    confirm(options, f"Hand the master role to another node (cluster of {target})?")
    answer = target.ask(StepDown())
    print(f"{answer.former} stepped down; {answer.master} is the master now")
    return 0
