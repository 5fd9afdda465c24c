"""Commands that start and end the drain of a node.

The master validates the request and stores a drain mark; the node then moves its agents away.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.drain.plan import find_drain_blocker
from garrison.cluster.drain.service import NodeDrainer
from garrison.cluster.drain.store import DrainMark, DrainMarks
from garrison.cluster.rpc.failover import (
    DrainNode,
    DrainOutcome,
    DrainProgress,
    ShowDrain,
    ShowOwnDrain,
    UndrainNode,
    UndrainOutcome,
)
from garrison.cluster.status.lost_agents import find_stranded_agents
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.clock import Clock
from garrison.core.errors import NodeUnavailable, Refused
from garrison.core.log import ClusterAdapter

NOT_SERVING = "it serves no agents (no <remote> block)"
DRAINED = "it is drained"

log = ClusterAdapter("Drain", "Main")


def _mark_node_closed_if_unavailable(node_info: NodeInfo, drain_marks: Mapping[str, DrainMark]) -> NodeInfo:
    closed = node_info.closed or (DRAINED if node_info.name in drain_marks else "")
    return dataclasses.replace(node_info, closed=closed if node_info.serves_agents else NOT_SERVING)


def list_drain_destination_nodes(
    node_infos: Sequence[NodeInfo], drain_marks: Mapping[str, DrainMark], excluded_node: str
) -> list[NodeInfo]:
    """Return all nodes except `excluded_node`, as possible targets for its agents.

    Drained nodes and nodes without an agent port are marked as closed.
    """
    return [
        _mark_node_closed_if_unavailable(node_info, drain_marks)
        for node_info in node_infos
        if node_info.name != excluded_node
    ]


class DrainCommands:
    """Handles the requests that drain a node, undrain it, and report the progress."""

    def __init__(
        self, deps: CommandDependencies, marks: DrainMarks, draining: NodeDrainer, clock: Clock
    ) -> None:
        self._deps = deps
        self._marks = marks
        self._draining = draining
        self._clock = clock
        self._lock = asyncio.Lock()

    @handler
    async def _drain(self, request: DrainNode) -> DrainOutcome:
        node, is_forced = request.node, request.force
        async with self._lock:
            self._deps.dispatcher.require_master()
            node_infos = {node_info.name: node_info for node_info in self._deps.presence.list_live_nodes()}
            existing_mark = self._marks.get_marks_by_node().get(node)
            if existing_mark is not None and (existing_mark.forced or not is_forced):
                return DrainOutcome(node, was_drained=True)
            node_info = node_infos.get(node)
            if node_info is None:
                live_names = ", ".join(sorted(node_infos))
                raise Refused(f"Node {node!r} is not alive: these are: {live_names}", 1730)
            if not node_info.serves_agents:
                raise Refused(f"{node} {NOT_SERVING.removeprefix('it ')}: there is nothing to drain", 1000)
            blocker = find_drain_blocker(
                node_info.agents,
                list_drain_destination_nodes(
                    tuple(node_infos.values()), self._marks.get_marks_by_node(), node
                ),
            )
            if blocker is not None and not is_forced:
                raise Refused(
                    f"{node} is not drained: {blocker}. Its agents would have no node and would hold their events back. "
                    "Start or undrain another node first; --force drains it all the same",
                    1000,
                )
            await self._marks.mark_drained(
                node, DrainMark(at=self._clock.now().timestamp(), forced=is_forced)
            )
            log.info("%s is drained%s", node, " by force" if is_forced else "")
        return DrainOutcome(node, was_drained=existing_mark is not None)

    @handler
    async def _undrain(self, request: UndrainNode) -> UndrainOutcome:
        node = request.node
        async with self._lock:
            self._deps.dispatcher.require_master()
            was_drained = await self._marks.unmark_drained(node)
            live_names = {node_info.name for node_info in self._deps.presence.list_live_nodes()}
            if not was_drained and node not in live_names:
                raise Refused(f"Node {node!r} is not alive and not drained", 1730)
            if was_drained:
                log.info("%s is no longer drained", node)
        return UndrainOutcome(node, was_drained=was_drained, is_live=node in live_names)

    @handler
    async def _show_progress(self, request: ShowDrain) -> DrainProgress:
        try:
            return await self._deps.dispatcher.send_request(request.node, ShowOwnDrain())
        except NodeUnavailable as error:
            raise Refused(f"Node {request.node!r} does not answer", 1730) from error

    @handler
    async def _show_local_progress(self, request: ShowOwnDrain) -> DrainProgress:
        deps, progress = self._deps, self._draining.progress()
        name = deps.link.node_name
        if progress.state == "drained":
            stranded = find_stranded_agents([name], deps.status_table.list_statuses(), deps.registry.agent)
            progress = replace(progress, stranded=stranded[name])
        return replace(progress, node=name, is_master=deps.lease.get_holder() == name)
