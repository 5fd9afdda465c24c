"""Commands that drain a node and end the drain. The master decides and stores the mark; the node itself moves its
agents."""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.drain.plan import find_drain_blocker
from garrison.cluster.drain.service import Draining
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


def _as_neighbor(node_info: NodeInfo, marks: Mapping[str, DrainMark]) -> NodeInfo:
    closed = node_info.closed or (DRAINED if node_info.name in marks else "")
    return dataclasses.replace(node_info, closed=closed if node_info.serves_agents else NOT_SERVING)


def list_neighbors(
    node_infos: Sequence[NodeInfo], marks: Mapping[str, DrainMark], without: str
) -> list[NodeInfo]:
    """Return all nodes except `without`. Drained nodes and nodes without an agent port count as closed."""
    return [_as_neighbor(node_info, marks) for node_info in node_infos if node_info.name != without]


class DrainCommands:
    """Starts, ends and reports drains."""

    def __init__(
        self, deps: CommandDependencies, marks: DrainMarks, draining: Draining, clock: Clock
    ) -> None:
        self._deps = deps
        self._marks = marks
        self._draining = draining
        self._clock = clock
        self._one_at_a_time = asyncio.Lock()

    @handler
    async def _drain(self, request: DrainNode) -> DrainOutcome:
        node, is_forced = request.node, request.force
        async with self._one_at_a_time:
            self._deps.dispatcher.require_master()
            node_infos = {node_info.name: node_info for node_info in self._deps.presence.nodes()}
            before = self._marks.all().get(node)
            if before is not None and (before.forced or not is_forced):
                return DrainOutcome(node, was_drained=True)
            node_info = node_infos.get(node)
            if node_info is None:
                known = ", ".join(sorted(node_infos))
                raise Refused(f"Node {node!r} is not alive: these are: {known}", 1730)
            if not node_info.serves_agents:
                raise Refused(f"{node} {NOT_SERVING.removeprefix('it ')}: there is nothing to drain", 1000)
            why = find_drain_blocker(
                node_info.agents, list_neighbors(tuple(node_infos.values()), self._marks.all(), node)
            )
            if why is not None and not is_forced:
                raise Refused(
                    f"{node} is not drained: {why}. Its agents would have no node and would hold their events back. "
                    "Start or undrain another node first; --force drains it all the same",
                    1000,
                )
            await self._marks.mark(node, DrainMark(at=self._clock.now().timestamp(), forced=is_forced))
            log.info("%s is drained%s", node, " by force" if is_forced else "")
        return DrainOutcome(node, was_drained=before is not None)

    @handler
    async def _undrain(self, request: UndrainNode) -> UndrainOutcome:
        node = request.node
        async with self._one_at_a_time:
            self._deps.dispatcher.require_master()
            was = await self._marks.unmark(node)
            known = {node_info.name for node_info in self._deps.presence.nodes()}
            if not was and node not in known:
                raise Refused(f"Node {node!r} is not alive and not drained", 1730)
            if was:
                log.info("%s is no longer drained", node)
        return UndrainOutcome(node, was_drained=was, is_live=node in known)

    @handler
    async def _show_progress(self, request: ShowDrain) -> DrainProgress:
        try:
            return await self._deps.dispatcher.ask(request.node, ShowOwnDrain())
        except NodeUnavailable as error:
            raise Refused(f"Node {request.node!r} does not answer", 1730) from error

    @handler
    async def _show_local_progress(self, request: ShowOwnDrain) -> DrainProgress:
        deps, progress = self._deps, self._draining.progress()
        name = deps.link.node_name
        if progress.state == "drained":
            stranded = find_stranded_agents([name], deps.status_table.all(), deps.registry.agent)
            progress = replace(progress, stranded=stranded[name])
        return replace(progress, node=name, is_master=deps.lease.holder() == name)
