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
    """Handles the requests for node roles, status and health, and reloads this node's configuration."""

    def __init__(self, deps: CommandDependencies) -> None:
        self._deps = deps

    @handler
    async def _show_role(self, request: ShowRole) -> NodeRole:
        deps = self._deps
        holder = deps.lease.get_holder()
        name = deps.link.node_name
        is_cluster = deps.config.cluster.present and not deps.config.cluster.disabled
        return NodeRole(
            node=name,
            type=roles.get_current_role(name, holder) if is_cluster else "master",
            master_address=roles.find_master_address(deps.presence.list_live_nodes(), holder, deps.members()),
            candidates=len(deps.members()) if is_cluster else 1,
            cluster_enabled=is_cluster,
        )

    @handler
    async def _show_status(self, request: ShowOwnStatus) -> OwnStatus:
        return self._deps.status()

    @handler
    async def _reload_node_configuration(self, request: ReloadNode) -> ReloadOutcome:
        return await self._deps.reload()

    @handler
    async def _list_nodes(self, request: ListNodes) -> Sequence[ListedNode]:
        holder = self._deps.lease.get_holder()
        return [answers.build_node_row(node, holder) for node in list_live_nodes(self._deps, request.names)]

    @handler
    async def _list_balancer_backends(self, request: ListBalancedNodes) -> Sequence[BalancedNode]:
        drained = self._deps.drains.get_marks_by_node()
        rows = [
            answers.build_balancer_backend(node, drained, node.closed)
            for node in self._deps.presence.list_live_nodes()
        ]
        rows += [
            answers.build_balancer_backend(node, drained, None)
            for node in self._deps.known_nodes.list_absent()
        ]
        return sorted(rows, key=lambda row: row.name)

    @handler
    async def _build_cluster_health_report(self, request: ShowHealth) -> HealthReport:
        deps = self._deps
        nodes, holder = list_live_nodes(deps, request.nodes), deps.lease.get_holder()
        files, _ = await deps.dispatcher.call_nodes_concurrently(
            (node.name for node in nodes), ShowFileHealth()
        )
        reports = [
            answers.build_node_health(
                node, holder, files.get(node.name), deps.status_table.count_active_agents_on_node(node.name)
            )
            for node in nodes
        ]
        return HealthReport(deps.config.cluster.name, reports)

    @handler
    async def _get_local_file_sync_health(self, request: ShowFileHealth) -> FileHealth:
        return answers.build_file_sync_health(self._deps.shared.report)


def list_live_nodes(deps: CommandDependencies, names: Sequence[str]) -> list[NodeInfo]:
    """Return the live nodes with these names (all if `names` is empty), master first.

    Raises `Refused` for an unknown name.
    """
    node_infos = roles.sort_master_first(deps.presence.list_live_nodes(), deps.lease.get_holder())
    live_names = {node_info.name for node_info in node_infos}
    if any(name not in live_names for name in names):
        raise Refused("Node does not exist", 1730)
    return [node_info for node_info in node_infos if not names or node_info.name in names]
