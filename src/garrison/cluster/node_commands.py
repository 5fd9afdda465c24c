"""Commands about this node and the list of nodes: roles, health and reload."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.cluster import answers, roles
from garrison.cluster.balance.proxy_conf import BalancedNode
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.nodes import (
    FileHealth,
    HealthReport,
    ListBalancedNodes,
    ListedNode,
    ListNodes,
    NodeRole,
    OwnStatus,
    ReloadNode,
    ReloadOutcome,
    ShowFileHealth,
    ShowHealth,
    ShowOwnStatus,
    ShowRole,
)
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import Refused


class NodeCommands:
    """Answers questions about nodes, and reloads this one."""

    def __init__(self, deps: CommandDependencies) -> None:
        self._deps = deps

    @handler
    async def _show_role(self, request: ShowRole) -> NodeRole:
        deps = self._deps
        holder = deps.lease.holder()
        name = deps.link.node_name
        is_cluster = deps.config.cluster.present and not deps.config.cluster.disabled
        return NodeRole(
            node=name,
            type=roles.effective_type(name, holder) if is_cluster else "master",
            master_address=roles.master_address(deps.presence.nodes(), holder, deps.members()),
            candidates=len(deps.members()) if is_cluster else 1,
            cluster_enabled=is_cluster,
        )

    @handler
    async def _show_status(self, request: ShowOwnStatus) -> OwnStatus:
        return self._deps.status()

    @handler
    async def _reload(self, request: ReloadNode) -> ReloadOutcome:
        return await self._deps.reload()

    @handler
    async def _list_nodes(self, request: ListNodes) -> Sequence[ListedNode]:
        holder = self._deps.lease.holder()
        return [answers.node_row(node, holder) for node in live_nodes(self._deps, request.names)]

    @handler
    async def _list_balancer_backends(self, request: ListBalancedNodes) -> Sequence[BalancedNode]:
        drained = self._deps.drains.all()
        rows = [answers.balanced_node(node, drained, node.closed) for node in self._deps.presence.nodes()]
        rows += [answers.balanced_node(node, drained, None) for node in self._deps.known_nodes.absent()]
        return sorted(rows, key=lambda row: row.name)

    @handler
    async def _show_health(self, request: ShowHealth) -> HealthReport:
        deps = self._deps
        nodes, holder = live_nodes(deps, request.nodes), deps.lease.holder()
        files, _ = await deps.dispatcher.call_all((node.name for node in nodes), ShowFileHealth())
        reports = [
            answers.build_node_health(
                node, holder, files.get(node.name), deps.status_table.count_active_on(node.name)
            )
            for node in nodes
        ]
        return HealthReport(deps.config.cluster.name, reports)

    @handler
    async def _show_local_file_health(self, request: ShowFileHealth) -> FileHealth:
        return answers.file_health(self._deps.shared.report)


def live_nodes(deps: CommandDependencies, names: Sequence[str]) -> list[NodeInfo]:
    """Return the live nodes with these names, or all of them, the master first; `Refused` for an unknown name."""
    node_infos = roles.in_listing_order(deps.presence.nodes(), deps.lease.holder())
    known = {node_info.name for node_info in node_infos}
    if any(name not in known for name in names):
        raise Refused("Node does not exist", 1730)
    return [node_info for node_info in node_infos if not names or node_info.name in names]
