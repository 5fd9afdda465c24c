"""`garrison cluster rotate-key`: replaces the cluster key on every node while all of them run."""

from __future__ import annotations

import argparse

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cluster.rpc.members import RotateKey

ROTATION_TIMEOUT_S = 180.0
"""Timeout for a key rotation: every node stores the new key and connects with it before the response."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster rotate-key`."""
    parser.add_argument("--key", help="the new key: 32 letters and digits (default: a random one)")
    parser.add_argument(
        "--finish",
        action="store_true",
        help="reject issued identities that were signed with the former key",
    )
    parser.add_argument(
        "--force",
        action="store_true",
        help="rotate even if a member is down: write the new key into its configuration by hand",
    )
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Rotate the cluster key, and print the nodes that use the new key.

    If some nodes still have identities signed with the former key, print the next steps.
    """
    request = RotateKey(options.key or "", options.finish, options.force)
    response = create_target_node_client(options).send_request(request, timeout_s=ROTATION_TIMEOUT_S)
    print(
        f"The new key is in use on: {', '.join(sorted(response.nodes))} (see <key> in their etc/ossec.conf)"
    )
    if response.finished:
        print("The former key is no longer accepted.")
        return 0
    print(f"These nodes use identities that were signed with the former key: {', '.join(response.waiting)}")
    print(
        "The former key is accepted for them until you issue new ones (garrison cluster issue NODE --replace)"
    )
    print("and copy them there; then run: garrison cluster rotate-key --finish")
    return 0
