"""`garrison cluster identities` and `garrison cluster revoke`: list the issued identities, and revoke them."""

from __future__ import annotations

import argparse
import json

from garrison.cli.cluster.tables import table
from garrison.cli.time_text import utc_text
from garrison.cluster.control.client import add_home_option, answer_named


def add_list_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster identities`."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_home_option(parser)


def run_list(options: argparse.Namespace) -> int:
    """Print the identities; return 1 when no node answers."""
    rows = answer_named(options.home, "identities")
    if rows is None:
        return 1
    if options.json:
        print(json.dumps(rows, indent=2))
    elif not rows:
        print("No identity is issued: every node holds the cluster's key.")
    else:
        cells = [[row["node"], row["role"], row["id"], utc_text(row["issued_at"]), row["by"]] for row in rows]
        print(table(["node", "role", "identity", "issued", "by"], cells))
    return 0


def add_revoke_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster revoke`."""
    parser.add_argument("node", metavar="NODE", help="the node whose identities are revoked")
    add_home_option(parser)


def run_revoke(options: argparse.Namespace) -> int:
    """Print the revoked identities; return 1 after a refusal. A node without any is no error."""
    answer = answer_named(options.home, "revoke", {"node": options.node})
    if answer is None:
        return 1
    revoked = answer["revoked"]
    if revoked:
        print(
            f"Revoked {', '.join(revoked)}: {options.node} is disconnected and cannot connect with it again"
        )
    else:
        print(f"{options.node} has no issued identity")
    return 0
