"""`garrison cluster identities` and `garrison cluster revoke`: list and revoke the credentials that were issued to
nodes in place of the cluster key.
"""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import format_table
from garrison.cluster.control.client import print_json
from garrison.cluster.rpc.members import ListIdentities, RevokeIdentities
from garrison.core.times import format_utc_time


def add_list_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster identities`."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_target_options(parser)


def run_list_identities(options: argparse.Namespace) -> int:
    """Print the node identities: the credentials that were issued to individual nodes in place of the cluster key."""
    rows = create_target_node_client(options).send_request(ListIdentities())
    if options.json:
        print_json(rows)
    elif not rows:
        print("No identity is issued: every node holds the cluster's key.")
    else:
        cells = [[row.node, row.role, row.id, format_utc_time(row.issued_at), row.by] for row in rows]
        print(format_table(["node", "role", "identity", "issued", "by"], cells))
    return 0


def add_revoke_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster revoke`."""
    parser.add_argument("node", metavar="NODE", help="the node whose identities are revoked")
    add_target_options(parser)


def run_revoke_identities(options: argparse.Namespace) -> int:
    """Revoke the credentials that were issued to a node in place of the cluster key, and print their ids.

    It is not an error if the node has none.
    """
    response = create_target_node_client(options).send_request(RevokeIdentities(options.node))
    revoked = response.revoked
    if revoked:
        print(
            f"Revoked {', '.join(revoked)}: {options.node} is disconnected and cannot connect with it again"
        )
    else:
        print(f"{options.node} has no issued identity")
    return 0
