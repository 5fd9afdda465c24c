"""`garrison cluster join` and `leave`: change the members of the cluster engine while all nodes run."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Sequence

from garrison.cli.target.client import CommandTarget
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cluster.control.client import NotRunning
from garrison.cluster.members.plan import MemberPlan
from garrison.cluster.rpc.members import ChangeMembers, PlanMembers, ShowMembers
from garrison.core.errors import Refused

POLL_INTERVAL_S = 0.5
MEMBER_CHANGE_TIMEOUT_S = 180.0
"""How long the command watches a membership change. The change continues afterwards."""

_MEMBERS_TEXT = """\
Members are the nodes under <nodes>. They store the cluster's tables, and changes need a majority of them. All other
nodes serve agents in the same way."""


def add_join_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster join`."""
    parser.description = (
        f"Add members to the cluster engine, or replace some. {_MEMBERS_TEXT} The new members must run already, with "
        "the new list under their <nodes>; otherwise the command shows how to start them. Every node then writes the "
        "new list into its ossec.conf and uses it, and the tables are copied. No agent loses its connection."
    )
    parser.add_argument("addresses", nargs="+", metavar="ADDRESS", help="a new member's address")
    parser.add_argument(
        "--instead-of", nargs="+", default=[], metavar="NODE", help="members to replace: names or addresses"
    )
    _add_dry_run_and_target_options(parser)


def add_leave_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster leave`."""
    parser.description = (
        f"Remove members from the cluster engine. {_MEMBERS_TEXT} A removed member stays in the cluster as a worker "
        "until it is drained and stopped. To replace a member: garrison cluster join ADDRESS --instead-of NODE."
    )
    parser.add_argument(
        "nodes",
        nargs="+",
        metavar="NODE",
        help="a member's name, or the address of one that is down for good",
    )
    _add_dry_run_and_target_options(parser)


def _add_dry_run_and_target_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--dry-run", action="store_true", help="show the plan and change nothing")
    add_target_options(parser)


def run_join(options: argparse.Namespace) -> int:
    """Add or replace members of the cluster engine.

    Return exit status 0 once the engine is ready with the new members. Otherwise print the reason and return 1.
    """
    return _change_cluster_engine_members(options, tuple(options.addresses), tuple(options.instead_of))


def run_leave(options: argparse.Namespace) -> int:
    """Remove members from the cluster engine.

    Return exit status 0 once the engine is ready with the remaining members. Otherwise print the reason and return 1.
    """
    return _change_cluster_engine_members(options, (), tuple(options.nodes))


def _change_cluster_engine_members(
    options: argparse.Namespace, joining: tuple[str, ...], leaving: tuple[str, ...]
) -> int:
    plan = create_target_node_client(options).send_request(PlanMembers(joining, leaving), timeout_s=30.0)
    _print_membership_change_plan(plan)
    if plan.missing:
        _print_members_not_running_error(plan)
        return 1
    if options.dry_run:
        return 0
    create_target_node_client(options).send_request(
        ChangeMembers(join=joining, leave=leaving), timeout_s=30.0
    )
    return _follow_membership_change(create_target_node_client(options), plan)


def _print_membership_change_plan(plan: MemberPlan) -> None:
    if plan.after == plan.before:
        print(
            f"The members are already: {_format_member_names_and_addresses(plan, plan.after)}. Nothing has to change."
        )
        return
    print(
        f"Members now:   {_format_member_names_and_addresses(plan, plan.before)}; {plan.survived} of them may fail"
    )
    print(
        f"Members after: {_format_member_names_and_addresses(plan, plan.after)}; {plan.survives} of them may fail"
    )
    if len(plan.after) % 2 == 0:
        count = len(plan.after)
        print(f"{count} members tolerate no more failures than {count - 1}: add one more, or remove one")
    for address in plan.leaving:
        name = plan.names.get(address)
        print(
            f"{name} becomes a worker; its engine data is kept in queue/engine/data.left"
            if name
            else f"{address} is down: delete its queue/engine before you start it again"
        )


def _print_members_not_running_error(plan: MemberPlan) -> None:
    print(f"Nothing was changed, because no member runs at: {', '.join(plan.missing)}", file=sys.stderr)
    gone = [address for address in plan.missing if address not in plan.joining]
    new = [address for address in plan.missing if address in plan.joining]
    if new:
        entries = ",".join(plan.after)
        print(
            "Start it there with all members under its <nodes>, then repeat this command:\n"
            f"  garrison init manager --home HOME --node-name NAME --node-type master --bind {new[0]} \\\n"
            f"      --nodes {entries} --key KEY\n"
            "  HOME/bin/garrison-control start\n"
            "To make a worker a member: put them under <nodes> in its etc/ossec.conf and restart it.",
            file=sys.stderr,
        )
    if gone:
        print(
            f"Start {', '.join(gone)} again first, or replace it with the same command (--instead-of).",
            file=sys.stderr,
        )


def _format_member_names_and_addresses(plan: MemberPlan, addresses: Sequence[str]) -> str:
    names = plan.names
    return ", ".join(
        f"{names[address]} ({address})" if address in names else address for address in addresses
    )


def _follow_membership_change(target: CommandTarget, plan: MemberPlan) -> int:
    """Print the cluster engine's progress until it works with the new members.

    Return exit status 0, or 1 on a timeout.
    """
    deadline, shown, last_error = time.monotonic() + MEMBER_CHANGE_TIMEOUT_S, "", ""
    while time.monotonic() < deadline:
        try:
            state, last_error = target.send_request(ShowMembers()), ""
        except (Refused, NotRunning) as error:
            state, last_error = None, str(error)
        if state is not None and set(state.members) == set(plan.after) and state.waits is not None:
            if not state.waits:
                count = len(plan.after)
                print(f"Done: {count} members; {plan.survives} of them may fail.")
                return 0
            if state.waits != shown:
                shown = state.waits
                print(f"  {shown}", flush=True)
        time.sleep(POLL_INTERVAL_S)
    print(
        f"The member list is changed, but the engine is not ready after {MEMBER_CHANGE_TIMEOUT_S:g} s: "
        f"{last_error or shown or 'no answer'}. The master continues: repeat this command to "
        "watch, and see garrison cluster "
        "status",
        file=sys.stderr,
    )
    return 1
