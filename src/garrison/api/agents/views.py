"""The operations that read agents. Source: docs/protocol/http-api.md 2.2, 2.8."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from garrison.access.rights import Facts
from garrison.api.agents import filters, items
from garrison.api.agents.group_items import build_group_json, make_sum_mask
from garrison.api.agents.index import AgentRowTable
from garrison.api.agents.items import MANAGER_ID, NEVER, SHAPE, AgentRow, build_manager_row
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import build_list_page, build_list_shape, filter_by_query_and_search
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.hosts.schema import find_node_of_host, is_node_host_id
from garrison.registry.source import IS_SOURCE

Answer = dict[str, Any]
FOUND = build_list_response_messages("agents", "were returned")


def all_agent_rows(api: Api, call: Call | None = None) -> AgentRowTable:
    """Return the rows of all agents sorted by id, the manager first. Pass `call` if the caller sees or filters them."""
    index, mask = api.agents.get_listing_index(), make_sum_mask(call, api) if call else str
    return AgentRowTable(
        index, range(len(index.agents)), api.agents.get_status, api.cluster.get_host_name, mask
    )


def find_agent_row(api: Api, agent_id: str) -> AgentRow | None:
    """Return the agent with this id and its status, or None if it does not exist."""
    if agent_id == MANAGER_ID:
        return all_agent_rows(api)[0]
    if is_node_host_id(agent_id):
        return _find_node_host_row(api, agent_id)
    agent = api.agents.get_agent(agent_id)
    if agent is None:
        return None
    status = api.agents.get_status(agent_id) or NEVER
    return AgentRow(agent, status, api.cluster.get_host_name(status.node) if status.node else "")


def _find_node_host_row(api: Api, host_id: str) -> AgentRow | None:
    """Return agent 000 of the node whose own host has this id in the host states."""
    own_row = all_agent_rows(api)[0]
    others = (node.name for node in (*api.cluster.list_live_nodes(), *api.cluster.list_offline_nodes()))
    node = find_node_of_host(host_id, (own_row.status.node, *others))
    if node == own_row.status.node:
        return own_row
    return build_manager_row(api.cluster.get_host_name(node), node) if node else None


def filter_agents_by_permission(call: Call, rows: AgentRowTable, action: str = "agent:read") -> AgentRowTable:
    """Return the agent rows on which the caller may perform the RBAC `action`."""
    if call.rights.allows_on_all_resources(action, "agent:id"):
        return rows
    return rows.filter_by_mask(call.rights.allows(action, row.rbac_attributes()) for row in rows)


def get_agent_rbac_attributes(api: Api, agent_id: str) -> Facts:
    """Return an agent's id and groups for RBAC checks. An unknown agent gets its id and no groups."""
    row = find_agent_row(api, agent_id)
    return row.rbac_attributes() if row is not None else {"agent:id": (agent_id,), "agent:group": ()}


def select_agent_rows(
    call: Call, api: Api, rbac_action: str, agent_ids: Sequence[str], failures: Failures
) -> Sequence[AgentRow]:
    """Return the rows of the requested agents on which the caller may perform `rbac_action`.

    An empty `agent_ids` requests all agents.

    Unknown and forbidden ids are added to `failures`.
    """
    if not agent_ids:
        return filter_agents_by_permission(call, all_agent_rows(api, call), rbac_action)
    selected_rows, mask = [], make_sum_mask(call, api)
    for agent_id in call.rights.filter_allowed_ids(
        rbac_action, agent_ids, lambda requested_id: get_agent_rbac_attributes(api, requested_id), failures
    ):
        row = find_agent_row(api, agent_id)
        if row is None:
            failures.add(agent_id, 1701)
        else:
            selected_rows.append(row._replace(mask_sum=mask))
    return sorted(selected_rows, key=lambda row: int(row.agent.id))


def require_agent_row(call: Call, api: Api, action: str, agent_id: str) -> AgentRow:
    """Return an agent's row. Raises API error 4000 if the caller may not perform the RBAC `action` on the agent.

    Raises API error 1701 if the agent does not exist.
    """
    call.rights.require_permission(action, get_agent_rbac_attributes(api, agent_id))
    row = find_agent_row(api, agent_id)
    if row is None:
        raise build_api_error(1701, f"there is no agent {agent_id}")
    return row


async def list_agents(call: Call, api: Api) -> Answer:
    """Return one page of the agents that the caller may read and that match the request's filter parameters."""
    return await api.thread_pool(lambda: _list_filtered_agents(call, api))


def _list_filtered_agents(call: Call, api: Api) -> Answer:
    failures, requested_ids = Failures(), call["agents_list"]
    rows = filters.filter_agent_rows(
        select_agent_rows(call, api, "agent:read", requested_ids, failures), call.values, call.at
    )
    page = build_list_page(rows, parse_list_options(call.values), SHAPE, call.at)
    return envelope.build_list_response(page.items, failures, FOUND, page.total)


def _build_agent_page_response(call: Call, rows: Sequence[AgentRow]) -> Answer:
    page = build_list_page(rows, parse_list_options(call.values), SHAPE, call.at)
    return envelope.build_list_response(page.items, None, FOUND, page.total)


async def list_agents_without_group(call: Call, api: Api) -> Answer:
    """List the agents that belong to no group."""
    return await api.thread_pool(
        lambda: _build_agent_page_response(
            call, list_readable_agent_rows(call, api).filter_by_predicate("group", lambda groups: not groups)
        )
    )


async def list_outdated_agents(call: Call, api: Api) -> Answer:
    """List the stock agents that are older than the wanted version."""

    def build_page() -> Answer:
        rows = filter_agents_by_permission(call, all_agent_rows(api, call))
        mask = (not row.is_manager and row.status.is_outdated(api.wanted_agent_version) for row in rows)
        return _build_agent_page_response(call, rows.filter_by_mask(mask))

    return await api.thread_pool(build_page)


async def get_distinct_field_values(call: Call, api: Api) -> Answer:
    """Return the number of agents for each distinct combination of values of the requested fields."""
    return await api.thread_pool(lambda: _count_agents_by_requested_fields(call, api))


def _count_agents_by_requested_fields(call: Call, api: Api) -> Answer:
    fields = call["fields"] or tuple(items.FIELDS)
    for name in fields:
        if name not in items.FIELDS:
            raise build_api_error(
                1724, f"agents have no field '{name[:60]}'; they have {', '.join(items.FIELDS)}"
            )
    rows = filter_by_query_and_search(
        filter_agents_by_permission(call, all_agent_rows(api, call)),
        parse_list_options(call.values),
        SHAPE,
        call.at,
    )
    assert isinstance(rows, AgentRowTable)
    shape = replace(build_list_shape(fields, numeric_fields=("count",)), is_database=True)
    page = build_list_page(
        _count_agents_per_value_combination(rows, *fields),
        parse_list_options({**call.values, "q": "", "search": ""}),
        shape,
        call.at,
    )
    return envelope.build_list_response(
        page.items, None, FOUND, len(rows)
    )  # the total counts agents, as in 4.x


def list_readable_agent_rows(call: Call, api: Api) -> AgentRowTable:
    """Return the agents that the caller may read, sorted by id, without the manager."""
    return filter_agents_by_permission(call, all_agent_rows(api, call)[1:])


def _count_agents_per_value_combination(rows: AgentRowTable, *fields: str) -> list[Answer]:
    return items.count_by_fields(rows.count_by_values(fields), fields)


def _count_agents_by_field(rows: AgentRowTable, field_name: str) -> dict[Any, int]:
    """Return the number of agents for each value of one field."""
    return {value: count for (value,), count in rows.count_by_values((field_name,)).items()}


def _build_agent_status_summary(rows: AgentRowTable) -> Answer:
    """Return the number of agents in each connection state, and how many have their group configuration in sync."""
    synced = _count_agents_by_field(rows, "group_config_status").get(items.SYNCED, 0)
    configuration = {"synced": synced, "not_synced": len(rows) - synced, "total": len(rows)}
    return {
        "connection": items.summarize_state_counts(_count_agents_by_field(rows, "status")),
        "configuration": configuration,
    }


def _count_agents_by_platform(rows: AgentRowTable) -> dict[str, int]:
    counts = _count_agents_by_field(rows, "os.platform")
    return {name: counts[name] for name in sorted(filter(None, counts))}


async def get_summary(call: Call, api: Api) -> Answer:
    """Return the number of agents by connection state, platform and group."""
    return await api.thread_pool(lambda: _build_agent_count_summary(call, api))


def _build_agent_count_summary(call: Call, api: Api) -> Answer:
    requested_ids = set(call["agents_list"])
    rows = list_readable_agent_rows(call, api)
    if requested_ids:
        rows = rows.filter_by_predicate("id", requested_ids.__contains__)
    states = items.summarize_state_counts(_count_agents_by_field(rows, "status"))
    del states["total"]
    data = {
        "status": states,
        "os": _count_agents_by_platform(rows),
        "groups": items.count_group_members(rows.count_by_values(("group",))),
    }
    return envelope.build_data_response(data, "The summary was returned")


async def get_status_summary(call: Call, api: Api) -> Answer:
    """Return the number of agents by connection state, and by whether their group configuration is in sync."""
    status_counts = await api.thread_pool(
        lambda: _build_agent_status_summary(list_readable_agent_rows(call, api))
    )
    return envelope.build_data_response(status_counts, "The summary was returned")


async def list_agent_platforms(call: Call, api: Api) -> Answer:
    """List the distinct OS platforms of the agents that the caller may read."""
    platforms = await api.thread_pool(lambda: _count_agents_by_platform(list_readable_agent_rows(call, api)))
    page = build_list_page(
        [{"os": platform} for platform in sorted(platforms)],
        parse_list_options(call.values),
        _PLATFORMS,
        call.at,
    )
    return envelope.build_list_response(
        [platform["os"] for platform in page.items],
        None,
        build_list_response_messages("platforms", "were returned"),
        page.total,
    )


_PLATFORMS = build_list_shape(["os"], default_sort="os")


def require_key_access(call: Call, api: Api, agent_id: str) -> None:
    """Raise API error 4000 unless the caller may read both the agent and its key."""
    for action in ("agent:read", "agent:read_key"):
        call.rights.require_permission(action, get_agent_rbac_attributes(api, agent_id))


async def get_agent_key(call: Call, api: Api) -> Answer:
    """Return the agent's Base64-encoded key line, for manual enrollment."""
    identity, failures = call["agent_id"], Failures()
    require_key_access(call, api, identity)
    agent = api.agents.get_agent(identity)
    texts = build_list_response_messages("keys", "were returned")
    if agent is None or agent.source is not None:
        failures.add(identity, IS_SOURCE if agent else 1703 if identity == MANAGER_ID else 1701)
        return envelope.build_list_response([], failures, texts)
    return envelope.build_list_response(
        [{"id": agent.id, "key": encode_agent_key(agent.id, agent.name, agent.ip, agent.key)}], None, texts
    )


def encode_agent_key(agent_id: str, name: str, ip: str, secret: str) -> str:
    """Return the agent's key line, `id name ip secret`, encoded in Base64."""
    return base64.b64encode(f"{agent_id} {name} {ip} {secret}".encode()).decode()


async def get_group_sync_status(call: Call, api: Api) -> Answer:
    """Report whether the agent has the current configuration of its groups.

    An unknown agent (1701) or the manager (1703) is a failed item.
    """
    identity, failures = call["agent_id"], Failures()
    rows = select_agent_rows(call, api, "agent:read", [identity], failures)
    if rows and rows[0].is_manager:
        failures.add(identity, 1703)
    sync_states = [
        {"id": row.agent.id, "synced": row.status.group_synced} for row in rows if not row.is_manager
    ]
    return envelope.build_list_response(sync_states, failures, FOUND)


async def get_overview(call: Call, api: Api) -> Answer:
    """Return the agent overview for a dashboard: counts by node, group, OS, status and version, and the last registered
    agent.
    """
    data, members = await api.thread_pool(lambda: _build_overview(call, api))
    mask = make_sum_mask(call, api)
    groups = [
        build_group_json(api, name, members.get(name, 0), "md5", mask)
        for name in _list_readable_group_names(call, api)
    ]
    return envelope.build_data_response({**data, "groups": groups}, "The overview was returned")


def _build_overview(call: Call, api: Api) -> tuple[Answer, dict[str, int]]:
    """Return the dashboard overview of agents, and the number of agents in each group.

    The caller fills the overview's empty `groups` list from these numbers.
    """
    rows = list_readable_agent_rows(call, api)
    newest = rows.sort_by_field("dateAdd", is_descending=False)[-1] if len(rows) else None
    data = {
        "nodes": _count_agents_per_value_combination(rows, "node_name"),
        "groups": [],
        "agent_os": _count_agents_per_value_combination(rows, "os.name", "os.platform", "os.version"),
        "agent_status": _build_agent_status_summary(rows),
        "agent_version": _count_agents_per_value_combination(rows, "version"),
        "last_registered_agent": [items.build_agent_json(newest)] if newest is not None else [],
    }
    return data, items.count_group_members(rows.count_by_values(("group",)))


def _list_readable_group_names(call: Call, api: Api) -> Iterable[str]:
    if not call.rights.allows_on_any_resource("group:read"):
        return ()
    return call.rights.filter_allowed_resources(
        "group:read", api.groups.list_groups(), lambda name: {"group:id": (name,)}
    )
