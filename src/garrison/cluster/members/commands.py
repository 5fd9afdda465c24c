"""Commands that preview and change the cluster engine's member list, and report the progress."""

from __future__ import annotations

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.members import plan as members
from garrison.cluster.members.plan import MemberChange, MemberPlan
from garrison.cluster.members.service import Membership
from garrison.cluster.rpc.members import (
    ChangeMembers,
    DismissNode,
    MemberProgress,
    PlanMembers,
    ShowMembers,
)
from garrison.config.sections.checks import is_ip_or_host_name
from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused, WrongRevision
from garrison.core.log import printable
from garrison.core.rpc import Acknowledged


class MemberCommands:
    """Handles the requests that add or remove NATS JetStream cluster members; these run on the master.

    Also removes permanently stopped nodes from the node list.
    """

    def __init__(self, deps: CommandDependencies, membership: Membership) -> None:
        self._deps = deps
        self._membership = membership

    @handler
    async def _remove_stopped_node_from_list(self, request: DismissNode) -> Acknowledged:
        node, deps = request.node, self._deps
        if deps.presence.is_live(node):
            raise Refused(f"Node {node!r} runs: stop it first", 1000)
        known_node = deps.known_nodes.get_all().get(node)
        if known_node is not None and known_node.address in deps.members():
            raise Refused(
                f"Node {node!r} is a member of the engine and counts for its majority: "
                f"'garrison cluster leave {node}' first",
                1000,
            )
        if not await deps.known_nodes.remove_node(node):
            down = ", ".join(absent_node.name for absent_node in deps.known_nodes.list_absent()) or "none"
            raise Refused(f"Node {node!r} does not belong to the cluster. Nodes that are down: {down}", 1730)
        return Acknowledged()

    @handler
    async def _preview_member_change(self, request: PlanMembers) -> MemberPlan:
        self._deps.dispatcher.require_master()
        return self._build_member_change_plan(request)

    @handler
    async def _change_members(self, request: ChangeMembers) -> MemberPlan:
        self._deps.dispatcher.require_master()
        plan = self._build_member_change_plan(request)
        if plan.missing:
            raise Refused(f"No member runs at {', '.join(plan.missing)}: start it first", 1000)
        if plan.after != plan.before:
            try:
                await self._membership.change_members(plan.after, printable(request.asked_by, 100))
            except WrongRevision as error:
                raise Refused(
                    "The members were changed by another command: see the new list", 1000
                ) from error
        return plan

    @handler
    async def _get_member_change_progress(self, request: ShowMembers) -> MemberProgress:
        self._deps.dispatcher.require_master()
        membership = self._membership
        return MemberProgress(
            members=list(membership.current_members()),
            waits=membership.pending_reason(),
            looks=membership.count_reconcile_checks(),
            fault=membership.describe_member_list_problem(),
        )

    def _build_member_change_plan(self, request: PlanMembers | ChangeMembers) -> MemberPlan:
        config = self._deps.config.cluster
        if not config.present or config.disabled:
            raise Refused("This node is alone: it has no cluster whose members could change", 1000)
        change = MemberChange(join=request.join, leave=request.leave)
        if invalid := [address for address in change.join if not is_ip_or_host_name(address)]:
            raise Refused(f"{', '.join(map(repr, invalid))}: no address of a node", 1000)
        return members.plan_member_change(
            change,
            self._membership.current_members(),
            self._deps.presence.list_live_nodes(),
            self._deps.lease.get_holder(),
        )
