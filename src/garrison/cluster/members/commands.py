"""Commands that plan and change the engine's members, and report the progress."""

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
from garrison.config.sections.checks import is_host
from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused, WrongRevision
from garrison.core.log import printable
from garrison.core.rpc import Acknowledged


class MemberCommands:
    """Changes the members on the master, and removes nodes that are gone for good."""

    def __init__(self, deps: CommandDependencies, membership: Membership) -> None:
        self._deps = deps
        self._membership = membership

    @handler
    async def _dismiss_node(self, request: DismissNode) -> Acknowledged:
        node, deps = request.node, self._deps
        if deps.presence.is_live(node):
            raise Refused(f"Node {node!r} runs: stop it first", 1000)
        known = deps.known_nodes.all().get(node)
        if known is not None and known.address in deps.members():
            raise Refused(
                f"Node {node!r} is a member of the engine and counts for its majority: "
                f"'garrison cluster leave {node}' first",
                1000,
            )
        if not await deps.known_nodes.dismiss(node):
            down = ", ".join(absent_node.name for absent_node in deps.known_nodes.absent()) or "none"
            raise Refused(f"Node {node!r} does not belong to the cluster. Nodes that are down: {down}", 1730)
        return Acknowledged()

    @handler
    async def _preview_member_change(self, request: PlanMembers) -> MemberPlan:
        self._deps.dispatcher.require_master()
        return self._build_plan(request)

    @handler
    async def _change_members(self, request: ChangeMembers) -> MemberPlan:
        self._deps.dispatcher.require_master()
        plan = self._build_plan(request)
        if plan.missing:
            raise Refused(f"No member runs at {', '.join(plan.missing)}: start it first", 1000)
        if plan.after != plan.before:
            try:
                await self._membership.change(plan.after, printable(request.asked_by, 100))
            except WrongRevision as error:
                raise Refused(
                    "The members were changed by another command: see the new list", 1000
                ) from error
        return plan

    @handler
    async def _show_progress(self, request: ShowMembers) -> MemberProgress:
        self._deps.dispatcher.require_master()
        membership = self._membership
        return MemberProgress(
            members=list(membership.current()),
            waits=membership.pending_reason(),
            looks=membership.checks(),
            fault=membership.fault(),
        )

    def _build_plan(self, request: PlanMembers | ChangeMembers) -> MemberPlan:
        config = self._deps.config.cluster
        if not config.present or config.disabled:
            raise Refused("This node is alone: it has no cluster whose members could change", 1000)
        change = MemberChange(join=request.join, leave=request.leave)
        if wrong := [address for address in change.join if not is_host(address)]:
            raise Refused(f"{', '.join(map(repr, wrong))}: no address of a node", 1000)
        return members.plan_change(
            change, self._membership.current(), self._deps.presence.nodes(), self._deps.lease.holder()
        )
