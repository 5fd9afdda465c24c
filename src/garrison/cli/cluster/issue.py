"""`garrison cluster issue`: creates a credential file (an identity) for a node that must not hold the cluster key."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cluster.rpc.members import IssueIdentity
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster issue`."""
    parser.add_argument("node", metavar="NODE", help="the node's name, as in its <node_name>")
    parser.add_argument(
        "--role",
        default="worker",
        choices=("worker", "master"),
        help="worker (default): serves agents but cannot change the cluster; master: has all rights of the key",
    )
    parser.add_argument(
        "--address", action="append", default=[], help="address of a master for the other nodes; repeatable"
    )
    parser.add_argument(
        "--out", metavar="FILE", help="file to write the identity to (default: NODE.identity)"
    )
    parser.add_argument("--replace", action="store_true", help="revoke the node's earlier identities")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Issue a credential (identity) that a node uses in place of the cluster key.

    Write it to a file, and print how to install it. Return exit status 1 on failure.
    """
    path = Path(options.out or f"{options.node}.identity")
    if path.exists():
        print(f"ERROR: {path} exists already: move it away, or give another --out", file=sys.stderr)
        return 1
    issued = create_target_node_client(options).send_request(
        IssueIdentity(options.node, options.role, options.address, options.replace)
    )
    try:
        write_atomic(path, issued.bundle.encode(), 0o600)
    except StoreError as error:
        print(
            f"ERROR: {error}; revoke the identity with: garrison cluster revoke {options.node}",
            file=sys.stderr,
        )
        return 1
    print(f"Issued the identity {issued.id} to {options.node} ({options.role}): {path}")
    print(
        f"Copy it to the node and run there: garrison init manager --identity {path.name} --node-name {options.node} ..."
    )
    print("Keep it secret: anybody with the file can act as that node. It replaces <key> there.")
    return 0
