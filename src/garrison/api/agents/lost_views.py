"""API endpoint that lists agents whose connection was lost, but that are not yet marked `disconnected`.

Wazuh 4.x has no such state.
"""

from __future__ import annotations

from typing import Any

from garrison.api.agents.views import select_agent_rows
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.status.lost_agents import find_connection_loss_time

FOUND = build_list_response_messages("agents", "were returned")
SHAPE = build_list_shape(
    ["id", "name", "node_name", "lost_at", "last_keepalive"],
    numeric_fields=["id", "lost_at", "last_keepalive"],
)


async def get_lost_agents(call: Call, api: Api) -> dict[str, Any]:
    """List the agents that lost their connection but are not yet marked `disconnected`, most recent first."""
    return await api.thread_pool(lambda: _list_lost_agents(call, api))


def _list_lost_agents(call: Call, api: Api) -> dict[str, Any]:
    failures = Failures()
    live = {node.name for node in api.cluster.list_live_nodes()}
    left = {node.name: node.left_at for node in api.cluster.list_offline_nodes()}
    lost: list[dict[str, Any]] = []
    for row in select_agent_rows(call, api, "agent:read", call["agents_list"], failures):
        since = (
            0.0 if row.is_manager else find_connection_loss_time(row.status, live, left, call.at.timestamp())
        )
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
    lost.sort(key=lambda agent: -agent["lost_at"])
    page = build_list_page(lost, parse_list_options(call.values), SHAPE, call.at)
    return envelope.build_list_response(page.items, failures, FOUND, page.total)
