"""The cluster's status as one node sees it. All nodes are asked at once, and `health` finds the problems."""

from __future__ import annotations

import asyncio
import os
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path

from garrison.cluster import roles as membership
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.status import (
    REPORT_WITHIN_S,
    AgentsByNode,
    ClockReading,
    ClusterStatus,
    ReadClock,
    ShowClusterStatus,
    ShownProblem,
    ShowOwnReport,
)
from garrison.cluster.status import health
from garrison.cluster.status.health import ClusterView, MemberView, NodeView
from garrison.cluster.status.lost_agents import find_agent_losses, find_stranded_agents
from garrison.cluster.status.report import NodeReport, truncate_report
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.terms import read_terms
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused
from garrison.registry.statuses.model import AgentStatus

PROBES = 3
"""Questions about a node's clock."""


# Matches the entries of `<nodes>` with the nodes that run as engine members.


def member_views(
    entries: Sequence[str], live: Sequence[NodeInfo], absent: Sequence[NodeInfo], lags: Mapping[str, int]
) -> tuple[MemberView, ...]:
    """Return one view for each entry. `lags` has each node that the engine counts; -1 for one that is away.

    A member announces the entry of its own list, and this node may spell it differently: a name instead of an address,
    or the address of a router. So a member under an unlisted address takes the place of an entry that no member has.
    """
    members = [node for node in (*live, *absent) if node.is_member]
    listed = {node.address: node for node in reversed(members)}
    others = iter(
        node for node in members if node.address not in entries and (len(entries) == 1 or node.name in lags)
    )
    views = []
    for entry in entries:
        node = listed.get(entry) or next(others, None)
        if node is None:
            views.append(MemberView(address=entry, is_up=False))
            continue
        lag = lags.get(node.name)
        is_up = node in live and (lag or 0) >= 0
        views.append(MemberView(address=node.address, node=node.name, is_up=is_up, lag=lag))
    return tuple(views)


class StatusCommands:
    """Returns the cluster's status to tools, and this node's report to other nodes."""

    def __init__(self, deps: CommandDependencies, clock: Clock, own_report: Callable[[], NodeReport]) -> None:
        self._deps = deps
        self._clock = clock
        self._own_report = own_report

    @handler
    async def _report(self, request: ShowOwnReport) -> NodeReport:
        return self._own_report()

    @handler
    async def _read_clock(self, request: ReadClock) -> ClockReading:
        return ClockReading(self._clock.now().timestamp())

    @handler
    async def _show_cluster_status(self, request: ShowClusterStatus) -> ClusterStatus:
        deps = self._deps
        node_infos = membership.in_listing_order(deps.presence.nodes(), deps.lease.holder())
        nodes, members, term = await asyncio.gather(
            asyncio.gather(*(self._build_node_view(node_info) for node_info in node_infos)),
            self._list_members(node_infos),
            self._read_current_term(),
        )
        holder, statuses, absent = deps.lease.holder(), deps.status_table.all(), deps.known_nodes.absent()
        at = self._clock.now().timestamp()
        is_cluster = deps.config.cluster.present and not deps.config.cluster.disabled
        stranded = find_stranded_agents(deps.drains.all(), statuses, deps.registry.agent).values()
        view = ClusterView(
            asked=deps.link.node_name,
            cluster=deps.config.cluster.name if is_cluster else "",
            master=holder,
            master_since=term[1] if term is not None and term[2] == holder else None,
            term=term[0] if term is not None and term[2] == holder else None,
            engine=engine_state(deps.link),
            nodes=(*nodes, *map(_down_node_view, absent)),
            members=members,
            losses=find_agent_losses(
                statuses,
                {node_info.name for node_info in node_infos},
                {absent_node.name: absent_node.left_at for absent_node in absent},
                at,
            ),
            stranded=tuple(agents for agents in stranded if agents.count),
            refusal=deps.link.refusal,
        )
        return build_cluster_status(view, statuses, deps.registry.count(), at)

    async def _read_current_term(self) -> tuple[int, float, str] | None:
        try:
            async with asyncio.timeout(REPORT_WITHIN_S):
                terms = await read_terms(self._deps.link)
        except (CoordinationError, TimeoutError):
            return None
        return (terms[0].number, terms[0].since, terms[0].node) if terms else None

    async def _build_node_view(self, node_info: NodeInfo) -> NodeView:
        is_own = node_info.name == self._deps.link.node_name
        report, offset_s = (self._own_report(), 0.0) if is_own else await self._request_report(node_info.name)
        return NodeView(
            name=node_info.name,
            address=node_info.address,
            type=node_info.type,
            is_member=node_info.is_member,
            report=report,
            offset_s=offset_s,
        )

    async def _request_report(self, node: str) -> tuple[NodeReport | None, float | None]:
        try:
            report = await self._deps.dispatcher.ask(node, ShowOwnReport())
            if report.name != node:
                return None, None
            return truncate_report(report), await measure_clock_offset(
                partial(self._deps.dispatcher.ask, node), self._clock
            )
        except (CoordinationError, Refused):
            return None, None

    async def _list_members(self, node_infos: Sequence[NodeInfo]) -> tuple[MemberView, ...]:
        """Return the configured members, with the state that the engine reports."""
        try:
            async with asyncio.timeout(REPORT_WITHIN_S):
                lags = await self._deps.link.replicas_of("agents")
        except (CoordinationError, TimeoutError):
            lags = {}
        return member_views(self._deps.members(), node_infos, self._deps.known_nodes.absent(), lags)


async def measure_clock_offset(ask: Callable[[ReadClock], Awaitable[ClockReading]], clock: Clock) -> float:
    """Return the clock of the node behind `ask` minus ours, in seconds.

    The fastest of several questions counts, with half of its time for each direction.
    """
    probes = []
    for _ in range(PROBES):
        before, began = clock.now().timestamp(), clock.monotonic()
        reading = await ask(ReadClock())
        took = clock.monotonic() - began
        probes.append((took, reading.at - (before + took / 2)))
    return min(probes)[1]


def build_cluster_status(
    view: ClusterView, statuses: Iterable[AgentStatus], known: int, at: float
) -> ClusterStatus:
    """Return the view with its problems, and the agents of each node by state. `lost` counts agents without a
    connection."""
    problems = health.find_problems(view)
    counts = Counter(
        (status.node, status.state, status.is_live and status.lost_at > 0) for status in statuses
    )
    states: dict[str, dict[str, int]] = {}
    for (node, state, is_lost), count in counts.items():
        of_node = states.setdefault(node, {})
        of_node[state] = of_node.get(state, 0) + count
        if is_lost:
            of_node["lost"] = of_node.get("lost", 0) + count
    return ClusterStatus(
        at=at,
        view=view,
        agents=AgentsByNode(known, states),
        problems=[ShownProblem.of(problem) for problem in problems],
        exit_status=health.exit_status(problems),
    )


def _down_node_view(node: NodeInfo) -> NodeView:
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
