"""All commands of a node, for tools on this host and for other nodes."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from garrison.cluster.agent_commands import AgentCommands
from garrison.cluster.agent_order_commands import AgentOrderCommands
from garrison.cluster.balance.commands import BalanceCommands
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.drain.commands import DrainCommands
from garrison.cluster.drift.commands import DriftCommands
from garrison.cluster.drift.file_commands import FileCommands
from garrison.cluster.failover_commands import FailoverCommands
from garrison.cluster.group_commands import GroupCommands
from garrison.cluster.keys.identity_commands import IdentityCommands
from garrison.cluster.keys.rotation_commands import RotationCommands
from garrison.cluster.leadership_commands import LeadershipCommands
from garrison.cluster.members.commands import MemberCommands
from garrison.cluster.network.commands import NetworkCommands
from garrison.cluster.network.placement import Placement
from garrison.cluster.node_commands import NodeCommands
from garrison.cluster.recovery.commands import RecoveryCommands
from garrison.cluster.settings.commands import ConfigCommands
from garrison.cluster.status.commands import StatusCommands
from garrison.cluster.status.history_commands import HistoryCommands
from garrison.outputs.commands import OutputCommands

if TYPE_CHECKING:
    from garrison.node.assemble import Node


def command_dependencies(node: Node) -> CommandDependencies:
    """Return the parts of the node that commands use."""
    return CommandDependencies(
        home=node.home,
        config=node.config,
        host_name=node.host_name,
        link=node.link,
        dispatcher=node.dispatcher,
        lease=node.lease,
        presence=node.presence,
        registry=node.registry,
        status_table=node.status_table,
        shared=node.shared,
        drains=node.drains,
        known_nodes=node.known_nodes,
        members=node.membership.current,
        agents=node.agents,
        reload=node.config_reload.reload,
        status=node.status.status,
    )


def make_command_sets(node: Node, deps: CommandDependencies) -> tuple[object, ...]:
    """Return the commands of every topic."""
    clock, entropy = node.clock, node.entropy
    first_groups = node.coordinator.first_groups
    return (
        NodeCommands(deps),
        AgentCommands(deps),
        GroupCommands(deps),
        AgentOrderCommands(deps),
        LeadershipCommands(deps, clock),
        DrainCommands(deps, node.drains, node.draining, clock),
        BalanceCommands(deps, node.balancer),
        FailoverCommands(deps, clock),
        FileCommands(deps),
        OutputCommands(deps, node.outputs),
        HistoryCommands(deps, node.status.history, clock),
        IdentityCommands(deps, node.restricted_nodes, node.cluster_keys, clock, entropy, first_groups),
        node.backup,
        ConfigCommands(deps, node.pushed, clock),
        node.journal,
        DriftCommands(deps, node.pushed, entropy, node.config_reload.unapplied),
        StatusCommands(deps, clock, node.status.report),
        NetworkCommands(deps, partial(_present_placement, node), node.cluster_keys.credentials.files),
        MemberCommands(deps, node.membership),
        node.recovery,
        RotationCommands(deps, node.cluster_keys, node.restricted_nodes, clock, entropy),
    )


def make_recovery(node: Node) -> RecoveryCommands:
    """Return the commands that restore an engine."""
    return RecoveryCommands(
        node.command_deps,
        node.pushed,
        node.restricted_nodes,
        node.clock,
        node.entropy,
        lambda: node.api.store if node.api is not None else None,
        may_write=not node.is_restricted,
    )


def _present_placement(node: Node) -> Placement:
    """The members and the node's address may have changed since its start."""
    placement, members = node.own_entry.placement, node.membership.current()
    own = placement.own if placement.own in members else None
    return replace(placement, members=members, own=own, address=node.presence.node_info().address)
