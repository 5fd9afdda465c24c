"""The operations that send commands or questions to agents. Source: docs/protocol/http-api.md 2.2."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import nullcontext
from typing import Any

from msgspec.structs import replace

from garrison.api.agents.bulk_changes import record_changed_agents
from garrison.api.agents.items import MANAGER_ID, AgentRow
from garrison.api.agents.statistics import FIRST, CollectorPages, agent_item
from garrison.api.agents.views import all_rows, facts_of, required_row, select_rows, visible_rows
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import ApiError, failure, malformed_request_error
from garrison.api.http.formats import format_timestamp
from garrison.api.http.routes import Call
from garrison.api.nodes.statistics import DAEMONS, agent_metrics
from garrison.api.ports import Api
from garrison.api.rpc import ShowDaemonFigures, ShowLiveConfiguration
from garrison.cluster.audit.entries import ORDER_KINDS, describe_active_response
from garrison.cluster.rpc.agents import (
    AskAgent,
    OrderResponse,
    OrderToAgents,
    ReconnectAgents,
    RestartAgents,
    ScanAgents,
    ShowAgentTraffic,
)
from garrison.config.settings import redact_json
from garrison.core.batches import batched
from garrison.core.errors import CoordinationError, Refused
from garrison.query.checks import parse_version

Answer = dict[str, Any]

MAX_AGENTS_PER_COMMAND = 5000
"""Agents in one command."""

SENT = result_texts("agents", "were sent the command")

COMPONENTS: dict[str, tuple[str, ...]] = {
    "agent": ("client", "buffer", "labels", "internal", "anti_tampering"),
    "agentless": ("agentless",),
    "analysis": (
        "global",
        "active_response",
        "alerts",
        "command",
        "rules",
        "decoders",
        "internal",
        "rule_test",
    ),
    "auth": ("auth",),
    "com": ("active-response", "logging", "internal", "cluster"),
    "csyslog": ("csyslog",),
    "integrator": ("integration",),
    "logcollector": ("localfile", "socket", "internal"),
    "mail": ("global", "alerts", "internal"),
    "monitor": ("global", "internal", "reports"),
    "request": ("global", "remote", "internal"),
    "syscheck": ("syscheck", "rootcheck", "internal"),
    "wazuh-db": ("wdb", "internal"),
    "wmodules": ("wmodules",),
}
CONFIGURATIONS = tuple(dict.fromkeys(each for of_one in COMPONENTS.values() for each in of_one))

_MODULES = {
    "agent": "agent",
    "com": "com",
    "logcollector": "logcollector",
    "syscheck": "syscheck",
    "wmodules": "wmodules",
}
"""Component -> the module of an agent that answers for it. All other components exist on managers only."""

FIRST_WITH_STATISTICS = (4, 2, 0)


async def restart_many(call: Call, api: Api) -> Answer:
    """Restart several or all agents."""
    return await _send_to_many(call, api, RestartAgents(), "agent:restart")


async def reconnect_many(call: Call, api: Api) -> Answer:
    """Make several or all agents reconnect."""
    return await _send_to_many(call, api, ReconnectAgents(), "agent:reconnect")


async def start_scan(action: str, call: Call, api: Api) -> Answer:
    """Start a scan on several or all agents. One order starts both file integrity and rootcheck."""
    return await _send_to_many(call, api, ScanAgents(), action)


async def _send_to_many(call: Call, api: Api, order: OrderToAgents, action: str) -> Answer:
    given, failures = call["agents_list"], Failures()
    rows = select_rows(call, api, action, given, failures)
    done = await _send_command(call, api, order, rows, failures)
    return envelope.list_result(done, failures if given else Failures(), SENT)


async def _send_command(
    call: Call, api: Api, order: OrderToAgents, rows: Sequence[AgentRow], failures: Failures
) -> list[str]:
    """Send the command to the active agents and return their ids. Codes 1703, 1707."""
    active = []
    for row in rows:
        if row.state == "active" and not row.is_manager:
            active.append(row.agent.id)
        else:
            failures.add(row.agent.id, 1703 if row.is_manager else 1707)
    kind = ORDER_KINDS.get(type(order))  # a scan changes nothing, so the journal has no entry for it
    async with (
        record_changed_agents(call, api, kind, describe_active_response(order))
        if kind
        else nullcontext(list[str]()) as done
    ):
        for some in batched(active, MAX_AGENTS_PER_COMMAND):
            answer = await api.cluster.do(replace(order, ids=some), call.who, is_noted=False)
            reached = set(answer.reached)
            done += [identity for identity in some if identity in reached]
    for identity in set(active).difference(done):
        failures.add(identity, 1707)
    return sorted(done, key=int)


async def run_active_response(call: Call, api: Api) -> Answer:
    """Run an active response on several or all agents. Errors 1650, 1652."""
    given, failures = call["agents_list"], Failures()
    name, words = call.body["command"], call.body.get("arguments", [])
    if not name.removeprefix("!"):
        raise failure(1650)
    if "all" in given and "ar-all" not in api.settings.get("compat.lenient"):
        raise malformed_request_error(
            "agents_list: 'all' is not of the form 'numbers'; leave the parameter out for all agents"
        )
    rows = select_rows(call, api, "active-response:command", () if "all" in given else given, failures)
    order = OrderResponse(name, words, call.body.get("alert", {"data": {}}))
    done = await _send_command(call, api, order, rows, failures)
    return envelope.list_result(done, failures if given and "all" not in given else Failures(), SENT)


async def restart_one(call: Call, api: Api) -> Answer:
    """Restart one agent."""
    identity, failures = call["agent_id"], Failures()
    call.rights.require("agent:restart", facts_of(api, identity))
    rows = select_rows(call, api, "agent:restart", [identity], failures)
    return envelope.list_result(
        await _send_command(call, api, RestartAgents(), rows, failures), failures, SENT
    )


async def restart_group(call: Call, api: Api) -> Answer:
    """Restart the active agents of a group. Members that the caller may see but not restart are failures."""
    group, failures = call["group_id"], Failures()
    call.rights.require("group:read", {"group:id": (group,)})
    if not api.groups.group_exists(group):
        raise failure(1710, f"there is no group '{group}'")
    members = [row.agent.id for row in visible_rows(call, all_rows(api)[1:]) if group in row.agent.groups]
    rows = select_rows(call, api, "agent:restart", members, failures) if members else []
    return envelope.list_result(
        await _send_command(call, api, RestartAgents(), rows, Failures()), failures, SENT
    )


async def restart_node(call: Call, api: Api) -> Answer:
    """Restart the active agents that report to a node."""
    node, failures = call["node_id"], Failures()
    call.rights.require("cluster:read", {"node:id": (node,)})
    if node not in {live_node.name for live_node in api.cluster.nodes()}:
        failures.add(node, 1730)
        return envelope.list_result([], failures, SENT)
    rows = select_rows(call, api, "agent:restart", (), Failures())
    own = [row for row in rows if row.status.node == node and not row.is_manager]
    return envelope.list_result(await _send_command(call, api, RestartAgents(), own, Failures()), None, SENT)


async def check_uninstall_permission(call: Call, api: Api) -> Answer:
    """Report whether the caller may let agents be uninstalled."""
    call.rights.require("agent:uninstall")
    return envelope.message_result("Uninstalling is permitted")


def require_known_configuration(component: str, configuration: str) -> None:
    """Error 1128 unless the component has this configuration."""
    if configuration not in COMPONENTS[component]:
        raise failure(1128, f"{component} has {', '.join(COMPONENTS[component])}")


async def live_config(call: Call, api: Api) -> Answer:
    """The running configuration, as the agent reports it. Only users who may change all groups see its secrets."""
    component, configuration = call["component"], call["configuration"]
    row = required_row(call, api, "agent:read", call["agent_id"])
    require_known_configuration(component, configuration)
    if row.is_manager:
        question = ShowLiveConfiguration(component, configuration)
        return envelope.data_result(await api.cluster.ask(api.cluster.name, question))
    if row.state != "active":
        raise failure(1740)
    if component not in _MODULES:
        raise failure(1117, f"an agent has no {component}")
    answer = await _call_agent_expect_ok(
        api, call, row.agent.id, _MODULES[component], f"getconfig {configuration}"
    )
    reported = _parse_json_object(answer)
    if call.rights.allows_all("group:update_config", "group:id"):
        return envelope.data_result(reported)
    try:
        return envelope.data_result(await api.thread_pool(lambda: redact_json(reported)))
    except RecursionError as error:
        raise failure(1118, "the agent's answer is nested too deeply") from error


async def _call_agent(api: Api, call: Call, identity: str, target: str, request: str) -> str:
    """The agent's answer unchanged; error 1117 without an answer."""
    try:
        return (await api.cluster.do(AskAgent(identity, target, request), call.who)).answer
    except (CoordinationError, Refused) as error:
        raise failure(1117, f"the agent did not answer: {error}") from error


async def _call_agent_expect_ok(api: Api, call: Call, identity: str, target: str, request: str) -> str:
    """The agent's answer after its `ok`; errors 1117, 1118."""
    answer = await _call_agent(api, call, identity, target, request)
    word, _, rest = answer.partition(" ")
    if word != "ok":
        raise failure(1118, f"the agent answered: {answer[:200]}")
    return rest


def _parse_json_object(text: str) -> Any:
    try:
        parsed = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise failure(1118, "the agent's answer is not JSON") from error
    if not isinstance(parsed, dict):
        raise failure(1118, "the agent's answer is not an object")
    return parsed


async def component_stats(call: Call, api: Api) -> Answer:
    """Statistics of an agent's client or log collector."""
    identity, component, failures = call["agent_id"], call["component"], Failures()
    call.rights.require("agent:read", facts_of(api, identity))
    texts = result_texts("statistics", "were returned")
    rows = select_rows(call, api, "agent:read", [identity], failures)
    if not rows:
        return envelope.list_result([], failures, texts)
    if identity == MANAGER_ID and component == "logcollector":
        return envelope.list_result([await _own_collector_statistics(api)], None, texts)
    agent_version = parse_version(rows[0].status.version or "")
    if identity == MANAGER_ID:
        failures.add(identity, 1310)
    elif rows[0].state != "active":
        failures.add(identity, 1707)
    elif agent_version is None:
        failures.add(identity, 1015)
    elif agent_version < FIRST_WITH_STATISTICS:
        failures.add(identity, 1735)
    else:
        try:
            return envelope.list_result(
                [await _fetch_statistics(api, call, identity, component)], None, texts
            )
        except ApiError as error:
            failures.add(identity, error.code, error.detail)
    return envelope.list_result([], failures, texts)


async def _fetch_statistics(api: Api, call: Call, identity: str, component: str) -> Answer:
    if component == "agent":
        return agent_item(await _call_agent(api, call, identity, component, FIRST))
    pages = CollectorPages()
    while pages.question is not None:
        pages.receive(await _call_agent(api, call, identity, component, pages.question))
    return pages.item


async def _own_collector_statistics(api: Api) -> Answer:
    """The statistics of this node's log collector, which reads no files."""
    daemon = (await api.cluster.ask(api.cluster.name, ShowDaemonFigures(DAEMONS[:1]))).items[0]
    began, now = (daemon[name].replace("+00:00", "Z") for name in ("uptime", "timestamp"))
    return {
        "global": {"start": began, "end": now, "files": []},
        "interval": {"start": now, "end": now, "files": []},
    }


async def daemon_stats(call: Call, api: Api) -> Answer:
    """The numbers of messages that the agent's node has received on its present connection. Codes 1701, 1703, 1707."""
    identity, failures, items = call["agent_id"], Failures(), []
    for row in select_rows(call, api, "agent:read", [identity], failures):
        if row.is_manager or row.state != "active":
            failures.add(identity, 1703 if row.is_manager else 1707)
            continue
        try:
            traffic = await api.cluster.do(ShowAgentTraffic(identity), call.who)
        except (CoordinationError, Refused) as error:
            failures.add(identity, 1707, f"node {row.status.node} has no figures of the agent: {error}")
            continue
        for name in dict.fromkeys(call["daemons_list"]):
            agent = {
                "id": int(identity),
                "uptime": format_timestamp(traffic.since),
                "metrics": agent_metrics(traffic)[name],
            }
            items.append(
                {"name": name, "timestamp": format_timestamp(call.at.timestamp()), "agents": [agent]}
            )
    return envelope.list_result(items, failures, result_texts("statistics", "were returned"))
