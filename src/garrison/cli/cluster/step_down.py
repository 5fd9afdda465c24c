"""`garrison cluster step-down`: lets another candidate become the master."""

from __future__ import annotations

import argparse

from garrison.cluster.control.client import add_home_option, answer_named


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster step-down`."""
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Print the new master; return 1 when no candidate could take over or no node answers."""
    answer = answer_named(options.home, "step_down")
    if answer is None:
        return 1
    print(f"{answer['former']} stepped down; {answer['master']} is the master now")
    return 0
