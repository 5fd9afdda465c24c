"""Builds the node and agent records that a node returns to CLI tools. Pure.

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


def build_node_row(node_info: NodeInfo, master_name: str | None) -> ListedNode:
    """Build a node's row (name, type, version, address) for the cluster's node list."""
    return ListedNode(
        name=node_info.name,
        type=membership.get_current_role(node_info.name, master_name),
        version=node_info.version,
        address=node_info.address,
    )


def build_balancer_backend(
    node: NodeInfo, drained_nodes: Container[str], closed_reason: str | None
) -> BalancedNode:
    """Describe a node as a load balancer backend.

    `closed_reason` says why it refuses agents; it is empty for an open node, and None for a node that is down.
    """
    is_drained = node.name in drained_nodes or Reason.DRAINING.value in (closed_reason or "")
    return BalancedNode(
        name=node.name,
        address=node.address,
        agent_port=node.agent_port,
        enroll_port=node.enroll_port,
        can_enroll=node.can_enroll,
        answers_checks=node.answers_checks,
        takes_udp=node.takes_udp,
        closed=Reason.DRAINING.value if is_drained else "",
        note="it does not run now" if closed_reason is None else "" if is_drained else closed_reason,
        is_down=closed_reason is None,
    )


def build_agent_000_row(host_name: str, version: str, node: str) -> ListedAgent:
    """Build the agent list row that represents the manager itself, as agent 000."""
    return ListedAgent(
        id=MANAGER_ID, name=host_name, ip="127.0.0.1", status="active", version=f"Wazuh v{version}", node=node
    )


def build_agent_row(agent: Agent, status: AgentStatus | None) -> ListedAgent:
    """Build an agent's row for the agent list from its registration and connection status."""
    return ListedAgent(
        id=agent.id,
        name=agent.name,
        ip=agent.ip,
        status=status.state if status is not None else "never_connected",
        version=status.version if status is not None else None,
        node=(status.node or None) if status is not None else None,
    )


def build_agent_details(agent: Agent, status: AgentStatus | None, *, is_synced: bool) -> AgentDetails:
    """Return all known details of one agent."""
    known_status = status or AgentStatus(id=agent.id)
    return AgentDetails(
        **asdict(build_agent_row(agent, status)),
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
    """Return the agent rows that match one of `nodes` and one of `statuses`. An empty filter accepts all rows."""
    return [
        row for row in rows if (not nodes or row.node in nodes) and (not statuses or row.status in statuses)
    ]


def _format_iso_time(moment: datetime) -> str:
    """Format a time in UTC as `2026-11-25T01:52:05.124616Z`."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _build_file_sync_period(
    begin: datetime | None, end: datetime | None, *file_counts: int
) -> SyncPeriod | None:
    if begin is None or end is None:
        return None
    return SyncPeriod(
        _format_iso_time(begin), _format_iso_time(end), (end - begin).total_seconds(), *file_counts
    )


def build_file_sync_health(report: RoundReport) -> FileHealth:
    """Summarize this node's last integrity check and last synchronization of the shared files."""
    return FileHealth(
        _build_file_sync_period(report.checked_from, report.checked_to),
        _build_file_sync_period(
            report.synced_from, report.synced_to, report.updated, report.created, report.deleted
        ),
    )


def build_node_health(
    node_info: NodeInfo, master_name: str | None, file_sync_health: FileHealth | None, agent_count: int
) -> NodeHealth:
    """Build a node's health record.

    `file_sync_health` is the file sync status that the node reported; if it is None, the node is shown with 0 agents.
    """
    seen = node_info.refreshed_at
    return NodeHealth(
        **asdict(build_node_row(node_info, master_name)),
        **asdict(file_sync_health or FileHealth()),
        active_agents=agent_count if file_sync_health is not None else 0,
        last_keep_alive=_format_iso_time(datetime.fromtimestamp(seen, UTC)) if seen else None,
    )
