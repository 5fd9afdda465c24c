"""Builds the answers to tools as plain values. Pure.

Source: spec/cluster.md 7.1 to 7.3 (the output of the tools).
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterable, Sequence
from datetime import UTC, datetime
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import asdict

from garrison.cluster import roles as membership
from garrison.cluster.admission.plan import Reason
from garrison.cluster.status.known_nodes import RememberedNode
from garrison.fabric.presence_store import NodeInfo
from garrison.ground.errors import FabricError, PeerError
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from garrison.shared.sync import RoundReport

MANAGER_ID = "000"


def node_row(node_info: NodeInfo, holder: str | None) -> dict[str, Any]:
    """Return one row of the node list."""
    return {
        "name": node_info.name,
        "type": membership.effective_type(node_info.name, holder),
        "version": node_info.version,
        "address": node_info.address,
    }


def balanced_node(node: RememberedNode, drained: Container[str], closed: str | None) -> dict[str, Any]:
    """Return one row for a load balancer. `closed` says why the node accepts no agents now; None means that it is
    down."""
    is_drained = node.name in drained or Reason.DRAINING.value in (closed or "")
    return {
        "name": node.name,
        "address": node.address,
        "agent_port": node.agent_port,
        "enroll_port": node.enroll_port,
        "can_enroll": node.can_enroll,
        "closed": Reason.DRAINING.value if is_drained else "",
        "note": "it does not run now" if closed is None else "" if is_drained else closed,
        "is_down": closed is None,
    }


def manager_row(host_name: str, version: str, node: str) -> dict[str, Any]:
    """Return the manager itself as agent 000."""
    return {
        "id": MANAGER_ID,
        "name": host_name,
        "ip": "127.0.0.1",
        "status": "active",
        "version": f"Wazuh v{version}",
        "node": node,
    }


def agent_row(agent: Agent, status: AgentStatus | None) -> dict[str, Any]:
    """Return one row of the agent list."""
    return {
        "id": agent.id,
        "name": agent.name,
        "ip": agent.ip,
        "status": status.state if status is not None else "never_connected",
        "version": status.version if status is not None else None,
        "node": (status.node or None) if status is not None else None,
    }


def agent_details(agent: Agent, status: AgentStatus | None) -> dict[str, Any]:
    """Return all known details of one agent."""
    found = status or AgentStatus(id=agent.id)
    return {
        **agent_row(agent, status),
        "os": found.uname,
        "config_sum": found.config_sum,
        "merged_sum": found.merged_sum,
        "last_keep_alive": int(found.last_keepalive) or None,
        "groups": list(agent.groups),
        "synced": found.group_synced,
    }


def wanted(
    rows: Iterable[dict[str, Any]], nodes: Sequence[str], statuses: Sequence[str]
) -> list[dict[str, Any]]:
    """Return the rows on one of `nodes` with one of `statuses`. An empty filter accepts all rows."""
    return [
        row
        for row in rows
        if (not nodes or row["node"] in nodes) and (not statuses or row["status"] in statuses)
    ]


def iso(at: datetime | None) -> str | None:
    """Return `2026-11-25T01:52:05.124616Z`, or None."""
    return None if at is None else at.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def iso_of(seconds: float) -> str | None:
    """Return the same text for seconds since 1970; None for 0."""
    return iso(datetime.fromtimestamp(seconds, UTC)) if seconds else None


def period(begin: datetime | None, end: datetime | None, **more: int) -> dict[str, Any] | None:
    """Return a period of the health report; None before the first one."""
    if begin is None or end is None:
        return None
    return {"start": iso(begin), "end": iso(end), "duration_s": (end - begin).total_seconds(), **more}


def own_health(node_info: NodeInfo, report: RoundReport, active_agents: int) -> dict[str, Any]:
    """Return the health of this node for its own report."""
    checked = period(report.checked_from, report.checked_to)
    synced = period(
        report.synced_from,
        report.synced_to,
        shared=report.updated,
        missing=report.created,
        extra=report.deleted,
    )
    return {
        "name": node_info.name,
        "address": node_info.address,
        "version": node_info.version,
        "active_agents": active_agents,
        "last_keep_alive": iso_of(node_info.refreshed_at),
        "integrity_check": checked,
        "integrity_sync": synced,
        "agents_info": None,
        "agent_groups": None,
        "agent_groups_full": None,
    }


class _Period(Struct):
    """The answer of `period` from another node."""

    start: Annotated[str, Meta(max_length=40)]
    end: Annotated[str, Meta(max_length=40)]
    duration_s: float = 0.0
    shared: int = 0
    missing: int = 0
    extra: int = 0


class _Health(Struct):
    integrity_check: _Period | None = None
    integrity_sync: _Period | None = None


def health_of(node_info: NodeInfo, answer: bytes, active_agents: int) -> dict[str, Any]:
    """Return the health of another node; `PeerError` for an invalid answer. Only its file checks come from the
    answer."""
    try:
        health = msgspec.json.decode(answer, type=_Health)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise PeerError("a health report of another shape") from error
    return {
        **own_health(node_info, RoundReport(), active_agents),
        "integrity_check": _plain(health.integrity_check),
        "integrity_sync": _plain(health.integrity_sync),
    }


def _plain(given: _Period | None) -> dict[str, Any] | None:
    return None if given is None else asdict(given)


def text_of(answer: bytes, name: str) -> str:
    """Return a text of another node's answer; `FabricError` when it has none."""
    try:
        values = json.loads(answer)
    except (ValueError, RecursionError) as error:
        raise FabricError("the other node sent an invalid answer") from error
    text = values.get(name) if isinstance(values, dict) else None
    if not isinstance(text, str):
        raise FabricError("the other node sent an invalid answer")
    return text


def unanswered_health(node_info: NodeInfo) -> dict[str, Any]:
    """Return the known facts about a node that did not answer."""
    return own_health(node_info, RoundReport(), 0)
