"""`garrison cluster identities` and `garrison cluster revoke`: list the issued identities, and revoke them."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.output import format_table
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.members import ListIdentities, RevokeIdentities
from garrison.core.times import utc_text


def add_list_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster identities`."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_target_options(parser)


def run_list(options: argparse.Namespace) -> int:
    """Print the identities."""
    rows = find_target(options).ask(ListIdentities())
    if options.json:
        print_json(rows)
    elif not rows:
        print("No identity is issued: every node holds the cluster's key.")
    else:
        cells = [[row.node, row.role, row.id, utc_text(row.issued_at), row.by] for row in rows]
        print(format_table(["node", "role", "identity", "issued", "by"], cells))
    return 0


def add_revoke_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster revoke`."""
    parser.add_argument("node", metavar="NODE", help="the node whose identities are revoked")
    add_target_options(parser)


def run_revoke(options: argparse.Namespace) -> int:
    """Print the revoked identities. A node without any is no error."""
    answer = find_target(options).ask(RevokeIdentities(options.node))
    revoked = answer.revoked
    if revoked:
        print(
            f"Revoked {', '.join(revoked)}: {options.node} is disconnected and cannot connect with it again"
        )
    else:
        print(f"{options.node} has no issued identity")
    return 0
