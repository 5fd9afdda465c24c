"""`garrison cluster dismiss`: removes a node that will not come back."""

from __future__ import annotations

import argparse

from garrison.cluster.control.client import add_home_option, answer_named


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster dismiss`."""
    parser.add_argument("node", metavar="NODE", help="a node that is down and will not come back")
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Return 1 when the node runs, is an engine member or is unknown, and when no node answers here."""
    answer = answer_named(options.home, "dismiss", {"node": options.node})
    if answer is None:
        return 1
    print(f"{answer['node']} is removed from the cluster. If it starts again, it joins again.")
    return 0
