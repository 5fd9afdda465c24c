"""Builds the answers to tools. Pure.

Source: docs/protocol/manager-tools.md 2.1 to 2.3 (the output of the tools).
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from datetime import UTC, datetime

from msgspec.structs import asdict

from garrison.cluster import roles as membership
from garrison.cluster.admission.plan import Reason
from garrison.cluster.balance.proxy_conf import BalancedNode
from garrison.cluster.rpc.agents import AgentDetails, ListedAgent
from garrison.cluster.rpc.nodes import FileHealth, ListedNode, NodeHealth, SyncPeriod
from garrison.coordination.identity.node_info import NodeInfo
from garrison.filesync.sync import RoundReport
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus

MANAGER_ID = "000"


def node_row(node_info: NodeInfo, holder: str | None) -> ListedNode:
    """Return one row of the node list."""
    return ListedNode(
        name=node_info.name,
        type=membership.effective_type(node_info.name, holder),
        version=node_info.version,
        address=node_info.address,
    )


def balanced_node(node: NodeInfo, drained: Container[str], closed: str | None) -> BalancedNode:
    """Return one row for a load balancer. `closed` says why the node accepts no agents now; None means that it is
    down."""
    is_drained = node.name in drained or Reason.DRAINING.value in (closed or "")
    return BalancedNode(
        name=node.name,
        address=node.address,
        agent_port=node.agent_port,
        enroll_port=node.enroll_port,
        can_enroll=node.can_enroll,
        answers_checks=node.answers_checks,
        takes_udp=node.takes_udp,
        closed=Reason.DRAINING.value if is_drained else "",
        note="it does not run now" if closed is None else "" if is_drained else closed,
        is_down=closed is None,
    )


def manager_row(host_name: str, version: str, node: str) -> ListedAgent:
    """Return the manager itself as agent 000."""
    return ListedAgent(
        id=MANAGER_ID, name=host_name, ip="127.0.0.1", status="active", version=f"Wazuh v{version}", node=node
    )


def agent_row(agent: Agent, status: AgentStatus | None) -> ListedAgent:
    """Return one row of the agent list."""
    return ListedAgent(
        id=agent.id,
        name=agent.name,
        ip=agent.ip,
        status=status.state if status is not None else "never_connected",
        version=status.version if status is not None else None,
        node=(status.node or None) if status is not None else None,
    )


def agent_details(agent: Agent, status: AgentStatus | None, *, is_synced: bool) -> AgentDetails:
    """Return all known details of one agent."""
    known_status = status or AgentStatus(id=agent.id)
    return AgentDetails(
        **asdict(agent_row(agent, status)),
        os=known_status.uname,
        config_sum=known_status.config_sum,
        merged_sum=known_status.merged_sum,
        last_keep_alive=int(known_status.last_keepalive) or None,
        groups=list(agent.groups),
        synced=is_synced,
    )


def filter_agents(
    rows: Iterable[ListedAgent], nodes: Sequence[str], statuses: Sequence[str]
) -> list[ListedAgent]:
    """Return the rows on one of `nodes` with one of `statuses`. An empty filter accepts all rows."""
    return [
        row for row in rows if (not nodes or row.node in nodes) and (not statuses or row.status in statuses)
    ]


def _format_iso_time(at: datetime) -> str:
    """Return `2026-11-25T01:52:05.124616Z`."""
    return at.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _build_sync_period(begin: datetime | None, end: datetime | None, *files: int) -> SyncPeriod | None:
    if begin is None or end is None:
        return None
    return SyncPeriod(_format_iso_time(begin), _format_iso_time(end), (end - begin).total_seconds(), *files)


def file_health(report: RoundReport) -> FileHealth:
    """Return this node's last rounds over the shared files."""
    return FileHealth(
        _build_sync_period(report.checked_from, report.checked_to),
        _build_sync_period(
            report.synced_from, report.synced_to, report.updated, report.created, report.deleted
        ),
    )


def build_node_health(
    node_info: NodeInfo, holder: str | None, files: FileHealth | None, agents: int
) -> NodeHealth:
    """Return the health of a node. `files` is its answer; a node without an answer shows no agents."""
    seen = node_info.refreshed_at
    return NodeHealth(
        **asdict(node_row(node_info, holder)),
        **asdict(files or FileHealth()),
        active_agents=agents if files is not None else 0,
        last_keep_alive=_format_iso_time(datetime.fromtimestamp(seen, UTC)) if seen else None,
    )
