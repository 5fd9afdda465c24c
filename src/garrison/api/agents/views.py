"""The operations that read agents. Source: docs/protocol/http-api.md 2.2, 2.8."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from garrison.access.rights import Facts
from garrison.api.agents import filters, items
from garrison.api.agents.group_items import group_item
from garrison.api.agents.index import IndexRows
from garrison.api.agents.items import MANAGER_ID, NEVER, SHAPE, AgentRow
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import build_list_page, build_list_shape, filter_by_query_and_search
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core import version

Answer = dict[str, Any]
FOUND = result_texts("agents", "were returned")


def all_rows(api: Api) -> IndexRows:
    """All agents by id, the manager first."""
    index = api.agents.index()
    return IndexRows(index, range(len(index.agents)), api.agents.status, api.cluster.host_of)


def find_row(api: Api, identity: str) -> AgentRow | None:
    """The agent with that id; None when there is none."""
    if identity == MANAGER_ID:
        return all_rows(api)[0]
    agent = api.agents.agent(identity)
    if agent is None:
        return None
    status = api.agents.status(identity) or NEVER
    return AgentRow(agent, status, api.cluster.host_of(status.node) if status.node else "")


def visible_rows(call: Call, rows: IndexRows, action: str = "agent:read") -> IndexRows:
    """The rows on which the action is allowed."""
    if call.rights.allows_all(action, "agent:id"):
        return rows
    return rows.pick(call.rights.allows(action, row.facts()) for row in rows)


def facts_of(api: Api, identity: str) -> Facts:
    """The properties of the agent that rights refer to, even when no such agent exists."""
    row = find_row(api, identity)
    return row.facts() if row is not None else {"agent:id": (identity,), "agent:group": ()}


def select_rows(
    call: Call, api: Api, action: str, ids: Sequence[str], failures: Failures
) -> Sequence[AgentRow]:
    """The rows of the given ids, or all visible rows. Missing and forbidden agents go into `failures`."""
    if not ids:
        return visible_rows(call, all_rows(api), action)
    selected_rows = []
    for identity in call.rights.chosen(action, ids, lambda each: facts_of(api, each), failures):
        row = find_row(api, identity)
        if row is None:
            failures.add(identity, 1701)
        else:
            selected_rows.append(row)
    return sorted(selected_rows, key=lambda row: int(row.agent.id))


def required_row(call: Call, api: Api, action: str, identity: str) -> AgentRow:
    """The row of one id, after a check that `action` is allowed; error 1701."""
    call.rights.require(action, facts_of(api, identity))
    row = find_row(api, identity)
    if row is None:
        raise failure(1701, f"there is no agent {identity}")
    return row


async def list_agents(call: Call, api: Api) -> Answer:
    """List agents with filters."""
    return await api.thread_pool(lambda: _list_filtered_agents(call, api))


def _list_filtered_agents(call: Call, api: Api) -> Answer:
    failures, given = Failures(), call["agents_list"]
    rows = filters.filtered_rows(select_rows(call, api, "agent:read", given, failures), call.values, call.at)
    page = build_list_page(rows, parse_list_options(call.values), SHAPE, call.at)
    return envelope.list_result(page.items, failures, FOUND, page.total)


def _page_response(call: Call, rows: Sequence[AgentRow]) -> Answer:
    page = build_list_page(rows, parse_list_options(call.values), SHAPE, call.at)
    return envelope.list_result(page.items, None, FOUND, page.total)


async def list_agents_without_group(call: Call, api: Api) -> Answer:
    """Agents without a group."""
    return await api.thread_pool(
        lambda: _page_response(call, visible_agents(call, api).where("group", lambda groups: not groups))
    )


async def list_outdated_agents(call: Call, api: Api) -> Answer:
    """Agents whose version differs from the manager's. Agents that never connected have no version and are left out."""
    own = f"Wazuh v{version.PROTOCOL}"
    return await api.thread_pool(
        lambda: _page_response(
            call, visible_rows(call, all_rows(api)).where("version", lambda found: found not in (None, own))
        )
    )


async def distinct(call: Call, api: Api) -> Answer:
    """Number of agents by combination of fields."""
    return await api.thread_pool(lambda: _count_distinct_values(call, api))


def _count_distinct_values(call: Call, api: Api) -> Answer:
    fields = call["fields"] or tuple(items.FIELDS)
    for name in fields:
        if name not in items.FIELDS:
            raise failure(1724, f"agents have no field '{name[:60]}'; they have {', '.join(items.FIELDS)}")
    rows = filter_by_query_and_search(
        visible_rows(call, all_rows(api)), parse_list_options(call.values), SHAPE, call.at
    )
    assert isinstance(rows, IndexRows)
    shape = replace(build_list_shape(fields, numbers=("count",)), is_database=True)
    page = build_list_page(
        _count_combinations(rows, *fields),
        parse_list_options({**call.values, "q": "", "search": ""}),
        shape,
        call.at,
    )
    return envelope.list_result(page.items, None, FOUND, len(rows))  # the total counts agents, as in 4.x


def visible_agents(call: Call, api: Api) -> IndexRows:
    """The visible agents by id, without the manager."""
    return visible_rows(call, all_rows(api)[1:])


def _count_combinations(rows: IndexRows, *fields: str) -> list[Answer]:
    return items.count_by_fields(rows.tally(fields), fields)


def _count_by_field(rows: IndexRows, name: str) -> dict[Any, int]:
    """Number of agents by the value of one field."""
    return {value: count for (value,), count in rows.tally((name,)).items()}


def _status_summary(rows: IndexRows) -> Answer:
    """Connection states and configuration states of agents, without the manager."""
    synced = _count_by_field(rows, "group_config_status").get(items.SYNCED, 0)
    configuration = {"synced": synced, "not_synced": len(rows) - synced, "total": len(rows)}
    return {"connection": items.counts(_count_by_field(rows, "status")), "configuration": configuration}


def _count_platforms(rows: IndexRows) -> dict[str, int]:
    counts = _count_by_field(rows, "os.platform")
    return {name: counts[name] for name in sorted(filter(None, counts))}


async def get_summary(call: Call, api: Api) -> Answer:
    """Number of agents by state, platform and group."""
    return await api.thread_pool(lambda: _build_summary(call, api))


def _build_summary(call: Call, api: Api) -> Answer:
    wanted = set(call["agents_list"])
    rows = visible_agents(call, api)
    if wanted:
        rows = rows.where("id", wanted.__contains__)
    states = items.counts(_count_by_field(rows, "status"))
    del states["total"]
    data = {
        "status": states,
        "os": _count_platforms(rows),
        "groups": items.count_group_members(rows.tally(("group",))),
    }
    return envelope.data_result(data, "The summary was returned")


async def summary_status(call: Call, api: Api) -> Answer:
    """Number of agents by state, and by whether they have their groups' configuration."""
    status_counts = await api.thread_pool(lambda: _status_summary(visible_agents(call, api)))
    return envelope.data_result(status_counts, "The summary was returned")


async def summary_os(call: Call, api: Api) -> Answer:
    """The platforms of all agents."""
    platforms = await api.thread_pool(lambda: _count_platforms(visible_agents(call, api)))
    page = build_list_page(
        [{"os": platform} for platform in sorted(platforms)],
        parse_list_options(call.values),
        _PLATFORMS,
        call.at,
    )
    return envelope.list_result(
        [platform["os"] for platform in page.items],
        None,
        result_texts("platforms", "were returned"),
        page.total,
    )


_PLATFORMS = build_list_shape(["os"], order="os")


def require_key_access(call: Call, api: Api, identity: str) -> None:
    """Error 4000 unless the caller may see the agent and its key."""
    for action in ("agent:read", "agent:read_key"):
        call.rights.require(action, facts_of(api, identity))


async def key(call: Call, api: Api) -> Answer:
    """The agent's key line in Base64, for manual enrollment."""
    identity, failures = call["agent_id"], Failures()
    require_key_access(call, api, identity)
    agent = api.agents.agent(identity)
    texts = result_texts("keys", "were returned")
    if agent is None:
        failures.add(identity, 1703 if identity == MANAGER_ID else 1701)
        return envelope.list_result([], failures, texts)
    return envelope.list_result(
        [{"id": agent.id, "key": encode_agent_key(agent.id, agent.name, agent.ip, agent.key)}], None, texts
    )


def encode_agent_key(identity: str, name: str, ip: str, secret: str) -> str:
    """Base64 of `id name ip secret`."""
    return base64.b64encode(f"{identity} {name} {ip} {secret}".encode()).decode()


async def is_synced(call: Call, api: Api) -> Answer:
    """Whether the agent has its groups' configuration. Failures 1701, 1703."""
    identity, failures = call["agent_id"], Failures()
    rows = select_rows(call, api, "agent:read", [identity], failures)
    if rows and rows[0].is_manager:
        failures.add(identity, 1703)
    sync_states = [
        {"id": row.agent.id, "synced": row.status.group_synced} for row in rows if not row.is_manager
    ]
    return envelope.list_result(sync_states, failures, FOUND)


async def get_overview(call: Call, api: Api) -> Answer:
    """The data of a dashboard's first page."""
    data, members = await api.thread_pool(lambda: _build_overview(call, api))
    groups = [group_item(api, name, members.get(name, 0), "md5") for name in _visible_groups(call, api)]
    return envelope.data_result({**data, "groups": groups}, "The overview was returned")


def _build_overview(call: Call, api: Api) -> tuple[Answer, dict[str, int]]:
    """The overview without its groups, and the number of agents in each group."""
    rows = visible_agents(call, api)
    newest = rows.by("dateAdd", is_down=False)[-1] if len(rows) else None
    data = {
        "nodes": _count_combinations(rows, "node_name"),
        "groups": [],
        "agent_os": _count_combinations(rows, "os.name", "os.platform", "os.version"),
        "agent_status": _status_summary(rows),
        "agent_version": _count_combinations(rows, "version"),
        "last_registered_agent": [items.agent_object(newest)] if newest is not None else [],
    }
    return data, items.count_group_members(rows.tally(("group",)))


def _visible_groups(call: Call, api: Api) -> Iterable[str]:
    if not call.rights.allows_any("group:read"):
        return ()
    return call.rights.visible("group:read", api.groups.groups(), lambda name: {"group:id": (name,)})
