"""The cluster's status as one node sees it. All nodes are asked at once, and `health` finds the problems."""

from __future__ import annotations

import asyncio
import json
import math
import os
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from garrison.cluster import roles as membership
from garrison.cluster.commands import CommandDependencies, as_call
from garrison.cluster.control.arguments import Arguments
from garrison.cluster.control.server import Command
from garrison.cluster.status import health
from garrison.cluster.status.health import ClusterView, MemberView, NodeView
from garrison.cluster.status.known_nodes import KnownNode
from garrison.cluster.status.lost_agents import losses_of
from garrison.cluster.status.report import NodeReport, decode_report_text, encode_report
from garrison.fabric.client import EngineLink
from garrison.fabric.presence_store import NodeInfo
from garrison.fabric.terms import read_terms
from garrison.ground.clock import Clock
from garrison.ground.errors import FabricError, PeerError, Refused
from garrison.registry.statuses.model import AgentStatus

ANSWER_WITHIN_S = 2.0
"""Time for a node's report. Halved, busy nodes are shown as silent; doubled, a node that is down delays the status for
longer."""

PROBES = 3
"""Questions about a node's clock. Halved, one slow answer distorts the difference; doubled, the status takes longer."""


class StatusCommands:
    """Returns the cluster's status to tools, and this node's report to other nodes."""

    def __init__(self, deps: CommandDependencies, clock: Clock, own_report: Callable[[], NodeReport]) -> None:
        self._deps = deps
        self._clock = clock
        self._own_report = own_report

    def table(self) -> Mapping[str, Command]:
        """Return the commands for tools on this host, by name."""
        return {"cluster_status": self.cluster_status}

    def serve_nodes(self) -> None:
        """Register the commands that other nodes may call."""
        self._deps.link.serve("own_report", as_call(self._report))
        self._deps.link.serve("clock", as_call(self._time))

    async def _report(self, given: Arguments) -> Any:
        return encode_report(self._own_report())

    async def _time(self, given: Arguments) -> Any:
        return {"at": self._clock.now().timestamp()}

    async def cluster_status(self, given: Arguments) -> Any:
        """Return the view and its problems within a few seconds, even when nodes do not answer."""
        deps = self._deps
        node_infos = membership.in_listing_order(deps.presence.nodes(), deps.lease.holder())
        nodes, members, term = await asyncio.gather(
            asyncio.gather(*(self._node(node_info) for node_info in node_infos)),
            self._members(node_infos),
            self._term(),
        )
        holder, statuses, absent = deps.lease.holder(), deps.status_table.all(), deps.known_nodes.absent()
        at = self._clock.now().timestamp()
        is_cluster = deps.config.cluster.present and not deps.config.cluster.disabled
        view = ClusterView(
            asked=deps.link.node_name,
            cluster=deps.config.cluster.name if is_cluster else "",
            master=holder,
            master_since=term[1] if term is not None and term[2] == holder else None,
            term=term[0] if term is not None and term[2] == holder else None,
            engine=engine_state(deps.link),
            nodes=(*nodes, *map(_down, absent)),
            members=members,
            losses=losses_of(
                statuses,
                {node_info.name for node_info in node_infos},
                {each.name: each.left_at for each in absent},
                at,
            ),
            refusal=deps.link.refusal,
        )
        return status_answer(view, statuses, deps.registry.count(), at)

    async def _term(self) -> tuple[int, float, str] | None:
        try:
            async with asyncio.timeout(ANSWER_WITHIN_S):
                terms = await read_terms(self._deps.link)
        except (FabricError, TimeoutError):
            return None
        return (terms[0].number, terms[0].since, terms[0].node) if terms else None

    async def _node(self, node_info: NodeInfo) -> NodeView:
        is_own = node_info.name == self._deps.link.node_name
        report, offset_s = (self._own_report(), 0.0) if is_own else await self._ask(node_info.name)
        return NodeView(
            name=node_info.name,
            address=node_info.address,
            type=node_info.type,
            is_member=node_info.is_member,
            report=report,
            offset_s=offset_s,
        )

    async def _ask(self, node: str) -> tuple[NodeReport | None, float | None]:
        link = self._deps.link
        try:
            text = await link.call(node, "own_report", b"{}", ANSWER_WITHIN_S)
            report = decode_report_text(text)
            if report.name != node:
                raise PeerError("the report has the name of another node")
            return report, await self._offset(node)
        except (FabricError, PeerError, Refused, ValueError, RecursionError):
            return None, None

    async def _offset(self, node: str) -> float | None:
        """Return the node's clock minus ours. The fastest of several questions counts, with half of its time for each
        direction."""
        best: tuple[float, float] | None = None
        for _ in range(PROBES):
            before, began = self._clock.now().timestamp(), self._clock.monotonic()
            answer = json.loads(await self._deps.link.call(node, "clock", b"{}", ANSWER_WITHIN_S))
            took = self._clock.monotonic() - began
            at = answer.get("at") if isinstance(answer, dict) else None
            if not isinstance(at, int | float) or not math.isfinite(at):
                return None
            if best is None or took < best[0]:
                best = (took, at - (before + took / 2))
        return best[1] if best is not None else None

    async def _members(self, node_infos: Sequence[NodeInfo]) -> tuple[MemberView, ...]:
        """Return the configured members, with the state that the engine reports."""
        addresses = self._deps.members()
        by_address = {node_info.address: node_info.name for node_info in node_infos if node_info.is_member}
        down = {node.address: node.name for node in self._deps.known_nodes.absent()}
        try:
            async with asyncio.timeout(ANSWER_WITHIN_S):
                lags = await self._deps.link.replicas_of("agents")
        except (FabricError, TimeoutError):
            lags = {}
        found = []
        for address in addresses:
            node = by_address.get(address, "")
            found.append(
                MemberView(
                    address=address,
                    node=node or down.get(address, ""),
                    is_up=bool(node) and lags.get(node, 0) >= 0,
                    lag=lags.get(node),
                )
            )
        return tuple(found)


def status_answer(
    view: ClusterView, statuses: Iterable[AgentStatus], known: int, at: float
) -> dict[str, Any]:
    """Return the view with its problems, and the agents of each node by state. `lost` counts agents without a
    connection."""
    found = health.problems(view)
    counts = Counter(
        (status.node, status.state, status.is_live and status.lost_at > 0) for status in statuses
    )
    states: dict[str, dict[str, int]] = {}
    for (node, state, is_lost), count in counts.items():
        of_node = states.setdefault(node, {})
        of_node[state] = of_node.get(state, 0) + count
        if is_lost:
            of_node["lost"] = of_node.get("lost", 0) + count
    return {
        "at": at,
        "view": asdict(view),
        "agents": {"known": known, "by_node": states},
        "problems": [{**asdict(each), "severity": each.severity.name.lower()} for each in found],
        "exit_status": health.exit_status(found),
    }


def _down(node: KnownNode) -> NodeView:
    """Return the view of a node that does not run."""
    return NodeView(
        name=node.name,
        address=node.address,
        type=node.type,
        is_member=node.is_member,
        is_down=True,
        left_at=node.left_at,
    )


def engine_state(link: EngineLink) -> str:
    """Return `connected`, `no majority` or `away`."""
    if not link.is_connected():
        return "away"
    return "connected" if link.takes_writes() else "no majority"


def disk_space(folder: Path) -> tuple[int, int]:
    """Return (free bytes, size) of the folder's disk; zeros when they are unknown."""
    try:
        disk = os.statvfs(folder)
    except OSError:
        return 0, 0
    return disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize
