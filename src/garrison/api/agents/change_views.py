"""The operations that add and delete agents and change their groups. Source: docs/protocol/http-api.md 2.2."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable
from typing import Any

from garrison.access.rights import Facts
from garrison.api.agents import filters, items
from garrison.api.agents.bulk_changes import change_each, record_changed_agents
from garrison.api.agents.items import AgentRow
from garrison.api.agents.views import encode_agent_key, facts_of, find_row, select_rows
from garrison.api.http import envelope
from garrison.api.http.codes import REGISTRY_CODES
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import failure, malformed_request_error
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.rpc.agents import AddAgent, RemoveAgent
from garrison.cluster.rpc.groups import AssignGroup, UnassignGroup
from garrison.core.errors import Refused
from garrison.query import list_filter
from garrison.query.evaluator import make_item_predicate
from garrison.query.syntax import DATABASE_LIST

Answer = dict[str, Any]

MAX_NAME = 128
"""The registry's limit on names."""

IN_GROUP = result_texts("agents", "were assigned")
OUT_OF_GROUP = result_texts("agents", "were removed from the group")


# -- adding and deleting ----------------------------------------------------------------------------------------


async def add_agent(call: Call, api: Api) -> Answer:
    """Add an agent. It replaces an existing one only when `force` allows it."""
    force = items.parse_force_option(call.body) if "force" in call.body else None
    return await _register_agent(
        call, api, AddAgent(call.body["name"], call.body.get("ip", "any"), force=force)
    )


async def add_agent_quick(call: Call, api: Api) -> Answer:
    """Add an agent that may connect from any address."""
    return await _register_agent(call, api, AddAgent(call["agent_name"]))


async def insert_agent(call: Call, api: Api) -> Answer:
    """Add an agent with a given id and key. It may replace an existing one."""
    body, force = call.body, items.parse_force_option(call.body)
    if (key := body.get("key")) is not None and len(key) < 64:
        raise failure(1709)
    return await _register_agent(
        call, api, AddAgent(body["name"], body.get("ip", "any"), body.get("id"), key, force)
    )


async def _register_agent(call: Call, api: Api, request: AddAgent) -> Answer:
    name, ip = request.name, request.ip
    call.rights.require("agent:create")
    if len(name) > MAX_NAME:
        raise failure(1738, f"the name has {len(name)} characters; {MAX_NAME} are allowed")
    if ip != "any" and not _is_address(ip):
        raise failure(1706, f"'{ip[:60]}' is neither an address nor a network nor any")
    try:
        made = await api.cluster.do(request, call.who)
    except Refused as error:
        code = REGISTRY_CODES.get(error.code, error.code)
        if error.code == 9005:
            code = 1705 if name == api.cluster.host_name else 0
        raise (
            failure(code, error.message) if code else malformed_request_error(f"name: {error.message}")
        ) from error
    agent = api.agents.agent(made.id)
    address = agent.ip if agent is not None else ip
    return envelope.data_result({"id": made.id, "key": encode_agent_key(made.id, name, address, made.key)})


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_network(text, strict=False)
    except ValueError:
        return False
    return "%" not in text


async def delete_agents(call: Call, api: Api) -> Answer:
    """Delete the agents that meet all conditions. Agents named by the caller that do not meet them are failures."""
    given, texts = call["agents_list"], result_texts("agents", "were deleted")
    is_all, failures = "all" in given, Failures()
    rows = select_rows(call, api, "agent:delete", () if is_all else given, failures)
    is_wanted = _build_delete_filter(call)
    async with record_changed_agents(call, api, "agent removed", "purged" if call["purge"] else "") as gone:

        async def remove(row: AgentRow) -> None:
            identity = row.agent.id
            if row.is_manager:
                failures.add(identity, 1703)
            elif is_wanted is not None and not is_wanted(row):
                failures.add(
                    identity,
                    1731,
                    "the agent does not have one of the states, the age or the properties asked for",
                )
            else:
                try:
                    await api.cluster.do(RemoveAgent(identity, call["purge"]), call.who, is_noted=False)
                    gone.append(identity)
                except Refused as error:
                    failures.add(identity, REGISTRY_CODES.get(error.code, 1757))

        await change_each(rows, remove)
    return envelope.list_result(sorted(gone, key=int), Failures() if is_all else failures, texts)


def _build_delete_filter(call: Call) -> Callable[[AgentRow], bool] | None:
    is_wanted = filters.row_filter(call.values, call.at)
    if not call["q"]:
        return is_wanted
    check_of = list_filter.make_clause_compiler(items.FIELDS, DATABASE_LIST, call.at)
    test = make_item_predicate(list_filter.parse(call["q"], DATABASE_LIST), check_of, items.SHAPE.get)
    return lambda row: (is_wanted is None or is_wanted(row)) and test(row)


# -- groups -----------------------------------------------------------------------------------------------------


def require_group_access(call: Call, api: Api, group: str, action: str = "group:modify_assignments") -> None:
    """Error 1710 unless the group exists; 4000 unless the action is allowed on it."""
    call.rights.require(action, {"group:id": (group,)})
    if not api.groups.group_exists(group):
        raise failure(1710, f"there is no group '{group}'")


async def _assign(
    call: Call, api: Api, row: AgentRow, group: str, failures: Failures, *, is_noted: bool = True
) -> bool:
    if row.is_manager:
        failures.add(row.agent.id, 1703)
        return False
    question = AssignGroup(row.agent.id, group, call["force_single_group"])
    try:
        await api.cluster.do(question, call.who, is_noted=is_noted)
    except Refused as error:
        failures.add(row.agent.id, error.code if error.code in (1701, 1737, 1751, 1752) else 1752)
        return False
    return True


async def assign_one(call: Call, api: Api) -> Answer:
    """Add one agent to a group."""
    identity, group, failures = call["agent_id"], call["group_id"], Failures()
    call.rights.require("agent:modify_group", facts_of(api, identity))
    require_group_access(call, api, group)
    row = find_row(api, identity)
    if row is None:
        failures.add(identity, 1701)
    elif await _assign(call, api, row, group, failures):
        return envelope.list_result([identity], None, IN_GROUP)
    return envelope.list_result([], failures, IN_GROUP)


async def assign_many(call: Call, api: Api) -> Answer:
    """Add several or all agents to a group."""
    given, group, failures = call["agents_list"], call["group_id"], Failures()
    require_group_access(call, api, group)
    rows = select_rows(call, api, "agent:modify_group", given, failures)
    async with record_changed_agents(call, api, "group assigned", group) as done:

        async def add_to_group(row: AgentRow) -> None:
            if await _assign(call, api, row, group, failures, is_noted=False):
                done.append(row.agent.id)

        await change_each(rows, add_to_group)
    return envelope.list_result(sorted(done, key=int), failures if given else Failures(), IN_GROUP)


async def _unassign(call: Call, api: Api, row: AgentRow, group: str, *, is_noted: bool = True) -> int:
    """Remove the agent from the group. Return 0, or the error code."""
    if row.is_manager:
        return 1703
    groups = row.agent.groups or ("default",)
    if group not in groups:
        return 1734
    if groups == ("default",):
        return 1745
    try:
        await api.cluster.do(UnassignGroup(row.agent.id, group), call.who, is_noted=is_noted)
    except Refused as error:
        return error.code if error.code in (1701, 1734) else 1734
    return 0


async def unassign_one(call: Call, api: Api) -> Answer:
    """Remove one agent from one group; every fault ends the call."""
    identity, group = call["agent_id"], call["group_id"]
    call.rights.require("agent:modify_group", facts_of(api, identity))
    require_group_access(call, api, group)
    row = find_row(api, identity)
    code = 1701 if row is None else await _unassign(call, api, row, group)
    if code:
        raise failure(code)
    is_last = row is not None and row.agent.groups == (group,)
    more = "; it is in default now, because it was in no other group" if is_last else ""
    return envelope.message_result(f"Agent {identity} left the group {group}{more}")


def _facts_of_group(name: str) -> Facts:
    return {"group:id": (name,)}


async def unassign_all_of(call: Call, api: Api) -> Answer:
    """Remove one agent from several or all of its groups."""
    identity, given, failures = call["agent_id"], call["groups_list"], Failures()
    call.rights.require("agent:modify_group", facts_of(api, identity))
    row = find_row(api, identity)
    if row is None or row.is_manager:
        raise failure(1703 if row is not None else 1701)
    action = "group:modify_assignments"
    if given:
        allowed = call.rights.chosen(action, given, _facts_of_group, failures)
    else:
        allowed = list(call.rights.visible(action, row.agent.groups or ("default",), _facts_of_group))
        if len(allowed) == len(row.agent.groups) > 1 and "default" in allowed:
            allowed.remove("default")  # an agent that leaves all groups stays in this one
    done = []
    for group in allowed:
        now = find_row(api, identity)
        if not api.groups.group_exists(group):
            failures.add(group, 1710)
        elif now is None:
            failures.add(group, 1701)
        elif code := await _unassign(call, api, now, group):
            failures.add(group, code)
        else:
            done.append(group)
    return envelope.list_result(sorted(done), failures, result_texts("groups", "were left"))


async def unassign_many(call: Call, api: Api) -> Answer:
    """Remove several or all members from a group."""
    given, group, failures = call["agents_list"], call["group_id"], Failures()
    require_group_access(call, api, group)
    is_all = "all" in given
    rows = select_rows(call, api, "agent:modify_group", () if is_all else given, failures)
    if is_all:
        rows = [row for row in rows if group in row.agent.groups]
    async with record_changed_agents(call, api, "group unassigned", group) as done:

        async def take_from_group(row: AgentRow) -> None:
            if code := await _unassign(call, api, row, group, is_noted=False):
                failures.add(row.agent.id, code)
            else:
                done.append(row.agent.id)

        await change_each(rows, take_from_group)
    return envelope.list_result(sorted(done, key=int), Failures() if is_all else failures, OUT_OF_GROUP)
