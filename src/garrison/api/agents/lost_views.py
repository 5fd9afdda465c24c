"""API endpoint that lists agents whose connection was lost, but that are not yet marked `disconnected`.

Wazuh 4.x has no such state.
"""

from __future__ import annotations

from typing import Annotated, Any

from garrison.api.agents.routes import AGENTS
from garrison.api.agents.views import select_agent_rows
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.listing import ListOptions, build_list_page, build_list_shape
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.cluster.status.lost_agents import find_connection_loss_time
from garrison.core.decoding import convert
from garrison.web.answers.lost_agents import LOST_AGENTS, LostAgent
from garrison.web.answers.results import Listed

FOUND = build_list_response_messages("agents", "were returned")
SHAPE = build_list_shape(
    ["id", "name", "node_name", "lost_at", "last_keepalive"],
    numeric_fields=["id", "lost_at", "last_keepalive"],
)

routes = TypedRoutes()


@routes.add(f"GET {LOST_AGENTS}", "agent:read", "agents whose connection broke off", message=FOUND)
async def get_lost_agents(
    call: Call, api: Api, agents_list: Annotated[tuple[str, ...], AGENTS], options: ListOptions
) -> Listed[LostAgent]:
    """List the agents that lost their connection but are not yet marked `disconnected`, most recent first."""
    return await api.thread_pool(lambda: _list_lost_agents(call, api, agents_list, options))


def _list_lost_agents(call: Call, api: Api, ids: tuple[str, ...], options: ListOptions) -> Listed[LostAgent]:
    failures = Failures()
    live = {node.name for node in api.cluster.list_live_nodes()}
    left = {node.name: node.left_at for node in api.cluster.list_offline_nodes()}
    lost: list[dict[str, Any]] = []
    for row in select_agent_rows(call, api, "agent:read", ids, failures):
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
    page = build_list_page(lost, options, SHAPE, call.at)
    return Listed(convert(page.items, list[LostAgent]), page.total, failures.describe())
