"""Finds the agents and periods whose past a caller may read, from the groups that each agent had at the time."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.access.past_rights import PastRights, build_restriction
from garrison.access.rights import Rights
from garrison.api.agents.items import MANAGER_ID
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core.agent_scope import END_MS, AgentPeriod, AgentScope
from garrison.registry.memberships import Past, list_memberships

READ = ("agent:read",)


def build_past_rights(rights: Rights, api: Api, actions: Sequence[str] = READ) -> PastRights | None:
    """Return the rights on the past of agents, by this node's memberships; None if there is no restriction."""

    def list_memberships_of(agent_id: str) -> Past:
        agent = api.agents.get_agent_including_removed(agent_id)
        return list_memberships(agent, api.agents.get_pasts().get(agent_id, ()))

    restriction = build_restriction(rights, actions)
    return None if restriction is None else PastRights(restriction, list_memberships_of)


async def find_agent_scope(call: Call, api: Api) -> AgentScope | None:
    """Return the agents and periods that the caller may read; None if there is no restriction."""
    return await find_scope(call.rights, api)


async def find_scope(rights: Rights, api: Api, actions: Sequence[str] = READ) -> AgentScope | None:
    """Return the agents and periods on which these rights allow all actions; None if there is no restriction."""
    past = build_past_rights(rights, api, actions)
    return None if past is None else await api.thread_pool(lambda: _build_scope(past, api))


def _build_scope(rights: PastRights, api: Api) -> AgentScope:
    ids, periods = [], []
    for agent_id in {
        MANAGER_ID,
        *(agent.id for agent in api.agents.snapshot()),
        *dict(api.agents.get_pasts()),
    }:
        for span in rights.list_spans(agent_id):
            if span == (0, END_MS):
                ids.append(agent_id)
            else:
                periods.append(AgentPeriod(agent_id, *span))
    return AgentScope(ids, periods)
