"""Agents whose connection broke off but that are not `disconnected` yet; 4.x has no state for them."""

from __future__ import annotations

from typing import Any

from garrison.api.agents.views import select_rows
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.status.lost_agents import lost_since

FOUND = result_texts("agents", "were returned")
SHAPE = build_list_shape(
    ["id", "name", "node_name", "lost_at", "last_keepalive"], numbers=["id", "lost_at", "last_keepalive"]
)


async def lost_agents(call: Call, api: Api) -> dict[str, Any]:
    """Agents without a connection that are not `disconnected` yet, the latest loss first."""
    return await api.thread_pool(lambda: _list_lost_agents(call, api))


def _list_lost_agents(call: Call, api: Api) -> dict[str, Any]:
    failures = Failures()
    live = {node.name for node in api.cluster.nodes()}
    left = {node.name: node.left_at for node in api.cluster.absent()}
    lost: list[dict[str, Any]] = []
    for row in select_rows(call, api, "agent:read", call["agents_list"], failures):
        since = 0.0 if row.is_manager else lost_since(row.status, live, left, call.at.timestamp())
        if since:
            lost.append(
                {
                    "id": row.agent.id,
                    "name": row.agent.name,
                    "node_name": row.status.node,
                    "lost_at": since,
                    "last_keepalive": row.status.last_keepalive,
                }
            )
    lost.sort(key=lambda each: -each["lost_at"])
    page = build_list_page(lost, parse_list_options(call.values), SHAPE, call.at)
    return envelope.list_result(page.items, failures, FOUND, page.total)
