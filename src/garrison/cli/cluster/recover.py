"""`garrison cluster recover`: restores agents and shared files after the cluster engine lost its data."""

from __future__ import annotations

import argparse
import sys

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cluster.recovery.plan import Snapshot, has_data_lost_by_engine
from garrison.cluster.recovery.stores import ENROLLMENT_TOKENS, UPGRADES, list_unrecoverable_stores
from garrison.cluster.rpc.recovery import RecoverCluster, RecoveryOutcome
from garrison.core.log import printable

RECOVERY_TIMEOUT_S = 900.0
"""Timeout for the master to write all agents and files back into the cluster engine."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster recover`."""
    parser.description = (
        "Restore agents and shared files after the cluster engine lost its data. Every node keeps its own copy; this "
        "command uses the newest one. It restores agents with ids, keys and groups; group files, rules, decoders, lists, "
        "the enrollment password, the pushed configuration, the users of the API, issued identities, the latest "
        "work on incidents, notifications, blocks, drain marks, keys of feeds, and the positions of collectors and "
        "saved searches. Afterwards all nodes are the same. It can be repeated."
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="show what would be restored, and change nothing"
    )
    parser.add_argument(
        "--accept-loss",
        action="store_true",
        help="restore nothing: every node deletes the agents and files that the engine does not have",
    )
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Restore the cluster engine's lost data from the nodes' copies.

    Return exit status 1 if some node has not applied the result yet, otherwise 0.
    """
    outcome = create_target_node_client(options).send_request(
        RecoverCluster(options.dry_run, options.accept_loss),
        timeout_s=RECOVERY_TIMEOUT_S,
    )
    for name in outcome.silent:
        print(f"WARNING: {name} does not answer: its copy is ignored", file=sys.stderr)
    if not any(map(has_data_lost_by_engine, outcome.snapshots)):
        if lost_tokens := max((snapshot.lost_tokens for snapshot in outcome.snapshots), default=0):
            is_accepted = options.accept_loss and not options.dry_run
            remedy = f"{ENROLLMENT_TOKENS.remedy}; --accept-loss ends the warning"
            print(
                f"{lost_tokens} enrollment tokens are lost: {'they count as revoked' if is_accepted else remedy}"
            )
            return 0
        names = ", ".join(snapshot.node for snapshot in outcome.snapshots)
        print(f"Nothing is missing: the cluster engine has all agents and files of these nodes: {names}")
        print(
            "If a node with a copy is not listed: start it, wait until garrison cluster status shows it, and repeat this"
        )
        return 0
    for snapshot in outcome.snapshots:
        print(f"{snapshot.node}: {_format_local_copy_summary(snapshot)}")
    if options.accept_loss:
        print(f"{'Would delete' if options.dry_run else 'Deleted'} all that the cluster engine does not have")
    else:
        _print_recovery_outcome(outcome, "would be restored" if options.dry_run else "restored")
    for store in () if outcome.is_engine_intact else list_unrecoverable_stores():
        print(f"Not recovered if the engine lost them: the {store.name}; {store.remedy}")
    for name in outcome.late:
        print(f"WARNING: {name} has not applied it yet: see garrison cluster status", file=sys.stderr)
    return 1 if outcome.late else 0


def _format_local_copy_summary(snapshot: Snapshot) -> str:
    """Summarize a node's local copy of the cluster data, such as `keeps 6 agents, has 12 shared files`.

    The verb is "keeps" if the node holds data that the cluster engine has lost, and "has" otherwise.
    """
    agents = f"{'keeps' if snapshot.agents_alarm else 'has'} {snapshot.agents} agents"
    return f"{agents}, {'keeps' if snapshot.files_alarm else 'has'} {snapshot.files} shared files"


def _print_recovery_outcome(outcome: RecoveryOutcome, restored_phrase: str) -> None:
    if (agents := outcome.agents) is not None:
        print(
            f"{agents.restored} agents {restored_phrase} from {outcome.agents_from}, {agents.present} were registered "
            "already"
        )
        if agents.removed:
            print(f"the removal of {agents.removed} agents {restored_phrase} from {outcome.agents_from}")
        for line in agents.left:
            print(f"not restored: {line}", file=sys.stderr)
        if agents.left_count > len(agents.left):
            print(f"not restored: {agents.left_count - len(agents.left)} more", file=sys.stderr)
    if (files := outcome.files) is not None:
        print(f"{files.restored} shared files {restored_phrase} from {outcome.files_from}")
    if outcome.users_from:
        print(f"users, roles and policies of the API {restored_phrase} from {outcome.users_from}")
    for snapshot in outcome.snapshots:
        if snapshot.node == outcome.users_from and snapshot.overwritten_users:
            print(
                "WARNING: users were changed after the engine went back. Deletions hold; repeat the other changes of "
                f"these items: {printable(snapshot.overwritten_users, None)}",
                file=sys.stderr,
            )
    for name in sorted({name for snapshot in outcome.snapshots for name in snapshot.lost}):
        if name == UPGRADES.name:
            print(f"LOST: upgrade tasks or packages; {UPGRADES.remedy}")
        elif any(name in snapshot.lost_positions for snapshot in outcome.snapshots):
            print(f"the {name} {restored_phrase}")  # one entry holds many of them
        else:
            print(
                f"{max(snapshot.lost.get(name, 0) for snapshot in outcome.snapshots)} {name} {restored_phrase}"
            )
    if outcome.pushed:
        print(f"version {outcome.pushed} of the pushed configuration {restored_phrase}")
