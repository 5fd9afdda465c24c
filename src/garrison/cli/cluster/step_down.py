"""`garrison cluster step-down`: lets another candidate become the master."""

from __future__ import annotations

import argparse

from garrison.cluster.control.client import add_home_option, ask, find_home
from garrison.cluster.questions.failover import StepDown


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster step-down`."""
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Print the new master."""
    answer = ask(find_home(options.home), StepDown())
    print(f"{answer.former} stepped down; {answer.master} is the master now")
    return 0
