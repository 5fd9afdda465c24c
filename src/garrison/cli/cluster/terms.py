"""`garrison cluster terms`: lists the masters, with the start of each term and its reason."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import format_table
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.failover import ListTerms
from garrison.core.times import format_utc_time

REASONS = {
    "free": "the lease was free",
    "silence": "the previous master was silent",
    "handed over": "handed over",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster terms`."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the recent master terms (which node was master, since when and why), newest first."""
    terms = create_target_node_client(options).send_request(ListTerms())
    if options.json:
        print_json(terms)
        return 0
    rows = [
        [
            str(term.number),
            term.node,
            format_utc_time(term.since),
            REASONS[term.how],
            term.former or "-",
        ]
        for term in terms
    ]
    print(format_table(["term", "master", "since", "reason", "previous"], rows))
    return 0
