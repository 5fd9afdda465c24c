"""`garrison cluster recover`: restores agents and shared files after the cluster engine lost its data."""

from __future__ import annotations

import argparse
import sys

from garrison.cli.target.options import add_target_options, find_target
from garrison.cluster.recovery.plan import Snapshot, has_data_lost_by_engine
from garrison.cluster.recovery.stores import list_unrecoverable_stores
from garrison.cluster.rpc.recovery import RecoverCluster, RecoveryOutcome

RECOVERY_TIMEOUT_S = 900.0
"""Time for the master to write all agents and files again."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster recover`."""
    parser.description = (
        "Restore agents and shared files after the cluster engine lost its data. Every node keeps its own copy; this "
        "command uses the newest one. It restores agents with ids, keys and groups; group files, rules, decoders, lists, "
        "the enrollment password, the pushed configuration, and the users of the API. Afterwards all nodes are the "
        "same. It can be repeated."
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
    """Return 0 when nothing is missing any more, or after a dry run; 1 otherwise."""
    answer = find_target(options).ask(
        RecoverCluster(options.dry_run, options.accept_loss),
        timeout_s=RECOVERY_TIMEOUT_S,
    )
    for name in answer.silent:
        print(f"WARNING: {name} does not answer: its copy is ignored", file=sys.stderr)
    if not any(map(has_data_lost_by_engine, answer.snapshots)):
        names = ", ".join(snapshot.node for snapshot in answer.snapshots)
        print(f"Nothing is missing: the cluster engine has all agents and files of these nodes: {names}")
        print(
            "If a node with a copy is not listed: start it, wait until garrison cluster status shows it, and repeat this"
        )
        return 0
    for snapshot in answer.snapshots:
        print(f"{snapshot.node}: {_format_snapshot(snapshot)}")
    if options.accept_loss:
        print(f"{'Would delete' if options.dry_run else 'Deleted'} all that the cluster engine does not have")
    else:
        _print_restored(answer, "would be restored" if options.dry_run else "restored")
    for store in list_unrecoverable_stores():
        print(f"Not recovered if the engine lost them: the {store.name}; {store.remedy}")
    for name in answer.late:
        print(f"WARNING: {name} has not applied it yet: see garrison cluster status", file=sys.stderr)
    return 1 if answer.late else 0


def _format_snapshot(each: Snapshot) -> str:
    """Return `keeps 6 agents, keeps 12 files`; "keeps" marks data that the engine does not have."""
    agents = f"{'keeps' if each.agents_alarm else 'has'} {each.agents} agents"
    return f"{agents}, {'keeps' if each.files_alarm else 'has'} {each.files} shared files"


def _print_restored(answer: RecoveryOutcome, word: str) -> None:
    if (agents := answer.agents) is not None:
        print(
            f"{agents.restored} agents {word} from {answer.agents_from}, {agents.present} were registered "
            "already"
        )
        if agents.removed:
            print(f"the removal of {agents.removed} agents {word} from {answer.agents_from}")
        for line in agents.left:
            print(f"not restored: {line}", file=sys.stderr)
        if agents.left_count > len(agents.left):
            print(f"not restored: {agents.left_count - len(agents.left)} more", file=sys.stderr)
    if (files := answer.files) is not None:
        print(f"{files.restored} shared files {word} from {answer.files_from}")
    if answer.users_from:
        print(f"users, roles and policies of the API {word} from {answer.users_from}")
    if answer.pushed:
        print(f"version {answer.pushed} of the pushed configuration {word}")
