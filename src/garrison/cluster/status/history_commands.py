"""Commands that return the last minutes of all nodes; see `history`."""

from __future__ import annotations

import asyncio

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.status import ShowMinutes, ShowOwnMinutes
from garrison.cluster.status.history import (
    STEP_S,
    ClusterMinutes,
    History,
    MinuteSeries,
    decode_running,
    decode_series,
    merge_node_series,
)
from garrison.coordination.dispatcher import handler
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.rpc import Document


class HistoryCommands:
    """Joins the series of all nodes for tools, and returns this node's series to other nodes."""

    def __init__(self, deps: CommandDependencies, own: History, clock: Clock) -> None:
        self._deps = deps
        self._own = own
        self._clock = clock

    @handler
    async def _show_cluster_history(self, request: ShowMinutes) -> ClusterMinutes:
        count = request.minutes
        first = int(self._clock.now().timestamp() // STEP_S) - count
        own = self._deps.link.node_name
        names = [
            own,
            *sorted(node_info.name for node_info in self._deps.presence.nodes() if node_info.name != own),
        ]
        answers = await asyncio.gather(*(self._request_node_history(name, first, count) for name in names))
        by_node = {name: series for name, (series, _) in zip(names, answers, strict=True)}
        down = {node.name: node.left_at for node in self._deps.known_nodes.absent()}
        return merge_node_series(
            first, count, by_node | dict.fromkeys(down), down, [running for _, running in answers]
        )

    async def _request_node_history(
        self, node: str, first: int, count: int
    ) -> tuple[MinuteSeries | None, dict[str, int]]:
        try:
            answer = await self._deps.dispatcher.ask(node, ShowOwnMinutes(first, count))
            return decode_series(answer, count), decode_running(answer)
        except (CoordinationError, Refused, PeerError):
            return None, {}  # this node is shown with a gap, and the others are complete

    @handler
    async def _show_own_history(self, request: ShowOwnMinutes) -> Document:
        return {**self._own.series(request.first, request.count), "running": self._own.running()}
