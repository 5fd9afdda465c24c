"""Commands about this node and the list of nodes: roles, health, stop and reload."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from garrison.cluster import answers, roles
from garrison.cluster.commands import CommandDependencies, as_call
from garrison.cluster.control import arguments
from garrison.cluster.control.arguments import Arguments
from garrison.cluster.control.server import Command
from garrison.fabric.presence_store import NodeInfo
from garrison.ground.errors import FabricError, PeerError, Refused

ANSWER_WITHIN_S = 5.0
"""Time for a node's answer about its health. Halved, a busy node is shown without its health; doubled, one node that
does not answer delays the whole report for longer."""


class NodeCommands:
    """Answers questions about nodes, and stops or reloads this one."""

    def __init__(self, deps: CommandDependencies) -> None:
        self._deps = deps

    def table(self) -> Mapping[str, Command]:
        """Return the commands for tools on this host, by name."""
        return {
            "role": self.role,
            "status": self.status,
            "stop": self.stop,
            "reload": self.reload,
            "nodes": self.nodes,
            "balanced_nodes": self.balanced_nodes,
            "health": self.health,
        }

    def serve_nodes(self) -> None:
        """Register the commands that other nodes may call."""
        self._deps.link.serve("own_health", as_call(self._own_health))

    async def role(self, given: Arguments) -> Any:
        """Return this node's name and type, and the address of the master."""
        deps = self._deps
        holder = deps.lease.holder()
        name = deps.link.node_name
        is_cluster = deps.config.cluster.present and not deps.config.cluster.disabled
        return {
            "node": name,
            "type": roles.effective_type(name, holder) if is_cluster else "master",
            "master_address": roles.master_address(deps.presence.nodes(), holder, deps.members()),
            "candidates": len(deps.members()) if is_cluster else 1,
            "cluster_enabled": is_cluster,
        }

    async def status(self, given: Arguments) -> Any:
        """Return the status of each part of this node."""
        return self._deps.status()

    async def stop(self, given: Arguments) -> Any:
        """Begin to stop this node."""
        self._deps.end()
        return {}

    async def reload(self, given: Arguments) -> Any:
        """Apply the changed configuration; the answer names the sections that need a restart."""
        return await self._deps.reload()

    async def nodes(self, given: Arguments) -> Any:
        """Return one row for each live node, or for each of `names`."""
        holder = self._deps.lease.holder()
        return [
            answers.node_row(each, holder) for each in live_nodes(self._deps, arguments.names(given, "names"))
        ]

    async def balanced_nodes(self, given: Arguments) -> Any:
        """Return the nodes for a load balancer: workers first, nodes that are down last."""
        drained = self._deps.drains.all()
        return [
            *(
                answers.balanced_node(each, drained, each.closed)
                for each in reversed(live_nodes(self._deps, []))
            ),
            *(answers.balanced_node(node, drained, None) for node in self._deps.known_nodes.absent()),
        ]

    async def health(self, given: Arguments) -> Any:
        """Return the health of all live nodes, or of `nodes`."""
        node_infos = live_nodes(self._deps, arguments.names(given, "nodes"))
        holder = self._deps.lease.holder()
        reports = await asyncio.gather(*(self._health_of(node_info) for node_info in node_infos))
        for node_info, report in zip(node_infos, reports, strict=True):
            report["type"] = roles.effective_type(node_info.name, holder)
        return {"cluster": self._deps.config.cluster.name, "nodes": list(reports)}

    async def _health_of(self, node_info: NodeInfo) -> dict[str, Any]:
        deps = self._deps
        if node_info.name == deps.link.node_name:
            return await self._own_health({})
        try:
            answer = await deps.link.call(node_info.name, "own_health", b"{}", ANSWER_WITHIN_S)
            return answers.health_of(node_info, answer, deps.status_table.live_on(node_info.name))
        except (FabricError, Refused, PeerError):
            return answers.unanswered_health(node_info)

    async def _own_health(self, given: Arguments) -> dict[str, Any]:
        deps = self._deps
        active = deps.status_table.live_on(deps.link.node_name)
        return answers.own_health(deps.presence.node_info(), deps.shared.report, active)


def live_nodes(deps: CommandDependencies, names: list[str]) -> list[NodeInfo]:
    """Return the live nodes with these names, or all of them, the master first; `Refused` for an unknown name."""
    node_infos = roles.in_listing_order(deps.presence.nodes(), deps.lease.holder())
    known = {node_info.name for node_info in node_infos}
    if any(name not in known for name in names):
        raise Refused("Node does not exist", 1730)
    return [node_info for node_info in node_infos if not names or node_info.name in names]
