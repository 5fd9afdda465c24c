"""Finds the agents and periods whose past a caller may read, from the groups that each agent had at the time."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.access.past_rights import PastRights, build_restriction
from garrison.access.rights import Rights
from garrison.api.agents.items import MANAGER_ID
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core.agent_scope import END_MS, AgentPeriod, AgentScope
from garrison.registry.memberships import Past, list_customer_periods, list_memberships, require_customer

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


async def find_scope(
    rights: Rights, api: Api, actions: Sequence[str] = READ, customer: str = ""
) -> AgentScope | None:
    """Return the agents and periods on which these rights allow all actions; None if there is no restriction.

    A `customer` narrows the result to the times in which its hosts belonged to it.
    """
    past, agents = build_past_rights(rights, api, actions), api.agents
    scope = None if past is None else await api.thread_pool(lambda: _build_scope(past, api))
    if not customer:
        return scope
    check_customer(rights, api, customer)

    def narrow() -> AgentScope:
        pasts, settings = dict(agents.get_pasts()), agents.get_group_settings()
        periods = list_customer_periods(customer, agents.snapshot(), pasts, settings)
        return AgentScope((), periods) if scope is None else scope.keep_periods(periods)

    return await api.thread_pool(narrow)


def may_know_customer(rights: Rights, name: str) -> bool:
    """Return True if the caller may learn whether this customer exists."""
    is_provider = rights.allows_on_all_resources("agent:read", "agent:id")
    return is_provider or rights.allows("group:read", {"group:id": (name,)})


def check_customer(rights: Rights, api: Api, name: str) -> None:
    """Refuse an unknown customer, if the caller may know that. An empty name stands for all."""
    if name and may_know_customer(rights, name):
        require_customer(name, api.agents.get_group_settings())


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
