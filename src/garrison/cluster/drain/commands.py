"""Commands that drain a node and end the drain. The master decides and stores the mark; the node itself moves its
agents."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from garrison.cluster.commands import CommandDependencies, as_call
from garrison.cluster.control import arguments
from garrison.cluster.control.arguments import Arguments
from garrison.cluster.control.master_only import MasterOnly
from garrison.cluster.control.server import Command
from garrison.cluster.drain.plan import NeighborNode, blocker
from garrison.cluster.drain.serve import Draining
from garrison.cluster.drain.store import DrainMark, DrainMarks
from garrison.fabric.link import NodeAway
from garrison.fabric.presence_store import NodeInfo
from garrison.ground.clock import Clock
from garrison.ground.errors import FabricError, Refused
from garrison.ground.log import ClusterAdapter

PASSED_ON_WITHIN_S = 15.0
"""Time for the master's answer. Halved, a drain seems to fail on a busy master; doubled, a tool waits for longer when
the master is down."""

PROGRESS_WITHIN_S = 5.0
"""Time for the drained node's answer. Halved, a busy node shows no progress; doubled, a tool waits for longer when the
node is down."""

UNKNOWN_ROOM = 10_000
"""Free places that a node of an earlier release is assumed to have, because it does not report them."""

NOT_SERVING = "it serves no agents (no <remote> block)"
DRAINED = "it is drained"

log = ClusterAdapter("Drain", "Main")


def neighbor_of(node_info: NodeInfo, marks: Mapping[str, DrainMark]) -> NeighborNode:
    """Return the free places of a node, and why it is closed."""
    closed = node_info.closed or (DRAINED if node_info.name in marks else "")
    if node_info.most_agents == 0:
        closed = NOT_SERVING
    room = UNKNOWN_ROOM if node_info.most_agents < 0 else max(0, node_info.most_agents - node_info.agents)
    return NeighborNode(name=node_info.name, closed=closed, room=room)


def neighbors(
    node_infos: Sequence[NodeInfo], marks: Mapping[str, DrainMark], without: str
) -> list[NeighborNode]:
    """Return all nodes except `without`."""
    return [neighbor_of(node_info, marks) for node_info in node_infos if node_info.name != without]


class DrainCommands:
    """Starts, ends and reports drains."""

    def __init__(
        self, deps: CommandDependencies, marks: DrainMarks, draining: Draining, clock: Clock
    ) -> None:
        self._deps = deps
        self._marks = marks
        self._draining = draining
        self._clock = clock
        self._master = MasterOnly(deps.link, deps.lease, clock)
        self._one_at_a_time = asyncio.Lock()

    def table(self) -> Mapping[str, Command]:
        """Return the commands for tools on this host, by name."""
        return {"drain": self.drain, "undrain": self.undrain, "drain_progress": self.progress}

    def serve_nodes(self) -> None:
        """Register the commands that other nodes may call."""
        link = self._deps.link
        link.serve("drain", as_call(self._drain_here))
        link.serve("undrain", as_call(self._undrain_here))
        link.serve("drain_progress", as_call(self._own_progress))

    async def drain(self, given: Arguments) -> Any:
        """Close a node to new agents and move its own away; refused while the other nodes have no room for them."""
        return await self._master.do("drain", given, self._drain_here, PASSED_ON_WITHIN_S)

    async def undrain(self, given: Arguments) -> Any:
        """Open the node to agents again."""
        return await self._master.do("undrain", given, self._undrain_here, PASSED_ON_WITHIN_S)

    async def _drain_here(self, given: Arguments) -> dict[str, Any]:
        node = arguments.text(given, "node", most=128)
        is_forced = arguments.flag(given, "force")
        async with self._one_at_a_time:
            self._master.require_master()
            node_infos = {node_info.name: node_info for node_info in self._deps.presence.nodes()}
            before = self._marks.all().get(node)
            if before is not None and (before.forced or not is_forced):
                return {"node": node, "was_drained": True}
            node_info = node_infos.get(node)
            if node_info is None:
                known = ", ".join(sorted(node_infos))
                raise Refused(f"Node {node!r} is not alive: these are: {known}", 1730)
            if node_info.most_agents == 0:
                raise Refused(f"{node} {NOT_SERVING.removeprefix('it ')}: there is nothing to drain", 1000)
            why = blocker(node_info.agents, neighbors(tuple(node_infos.values()), self._marks.all(), node))
            if why is not None and not is_forced:
                raise Refused(
                    f"{node} is not drained: {why}. Its agents would have no node and would hold their events back. "
                    "Start or undrain another node first; --force drains it all the same",
                    1000,
                )
            await self._marks.mark(node, DrainMark(at=self._clock.now().timestamp(), forced=is_forced))
            log.info("%s is drained%s", node, " by force" if is_forced else "")
        return {"node": node, "was_drained": before is not None}

    async def _undrain_here(self, given: Arguments) -> dict[str, Any]:
        node = arguments.text(given, "node", most=128)
        async with self._one_at_a_time:
            self._master.require_master()
            was = await self._marks.unmark(node)
            known = {node_info.name for node_info in self._deps.presence.nodes()}
            if not was and node not in known:
                raise Refused(f"Node {node!r} is not alive and not drained", 1730)
            if was:
                log.info("%s is no longer drained", node)
        return {"node": node, "was_drained": was, "is_live": node in known}

    async def progress(self, given: Arguments) -> Any:
        """Return the progress of a drain, as the drained node reports it."""
        node = arguments.text(given, "node", most=128)
        if node == self._deps.link.node_name:
            return await self._own_progress({})
        try:
            answer = await self._deps.link.call(node, "drain_progress", b"{}", PROGRESS_WITHIN_S)
        except NodeAway as error:
            raise Refused(f"Node {node!r} does not answer", 1730) from error
        try:
            return json.loads(answer)
        except (ValueError, RecursionError) as error:
            raise FabricError(f"node {node} sent an invalid answer") from error

    async def _own_progress(self, given: Arguments) -> dict[str, Any]:
        name = self._deps.link.node_name
        values = asdict(self._draining.progress())
        return {"node": name, **values, "is_master": self._deps.lease.holder() == name}
