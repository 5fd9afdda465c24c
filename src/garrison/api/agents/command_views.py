"""API endpoints that send commands or requests to agents. Source: docs/protocol/http-api.md 2.2."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from typing import Any

from msgspec.structs import replace

from garrison.api.agents.bulk_changes import audit_changed_agents
from garrison.api.agents.items import MANAGER_ID, AgentRow
from garrison.api.agents.statistics import FIRST, CollectorPages, parse_agent_state
from garrison.api.agents.views import (
    all_agent_rows,
    filter_agents_by_permission,
    get_agent_rbac_attributes,
    require_agent_row,
    select_agent_rows,
)
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.errors import ApiError, build_api_error, malformed_request_error
from garrison.api.http.formats import format_timestamp
from garrison.api.http.routes import Call
from garrison.api.nodes.statistics import DAEMONS, build_agent_daemon_stats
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
from garrison.cluster.rpc.blocks import OrderBlock
from garrison.config.settings import redact_json
from garrison.core.batches import batched
from garrison.core.decoding import load_json
from garrison.core.errors import CoordinationError, Refused
from garrison.query.checks import parse_version

Answer = dict[str, Any]

MAX_AGENTS_PER_COMMAND = 5000
"""Maximum number of agents addressed by one cluster command; longer lists are sent in batches."""

SENT = build_list_response_messages("agents", "were sent the command")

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
CONFIGURATIONS = tuple(dict.fromkeys(section for sections in COMPONENTS.values() for section in sections))

_MODULES = {
    "agent": "agent",
    "com": "com",
    "logcollector": "logcollector",
    "syscheck": "syscheck",
    "wmodules": "wmodules",
}
"""Maps each configuration component to the agent module that serves it. All other components exist only on managers."""

MIN_VERSION_WITH_STATISTICS = (4, 2, 0)


async def restart_agents(call: Call, api: Api) -> Answer:
    """Send a restart command to the agents in the request's `agents_list`, or to all active agents if there is no
    list.
    """
    return await _send_command_to_requested_agents(call, api, RestartAgents(), "agent:restart")


async def reconnect_agents(call: Call, api: Api) -> Answer:
    """Send a reconnect command to the agents in the request's `agents_list`, or to all active agents if there is no
    list.
    """
    return await _send_command_to_requested_agents(call, api, ReconnectAgents(), "agent:reconnect")


async def start_syscheck_and_rootcheck_scan(rbac_action: str, call: Call, api: Api) -> Answer:
    """Start a scan on the agents in the request's `agents_list`, or on all active agents.

    One command starts both the file integrity scan and the rootcheck scan.
    """
    return await _send_command_to_requested_agents(call, api, ScanAgents(), rbac_action)


async def _send_command_to_requested_agents(
    call: Call, api: Api, command: OrderToAgents, rbac_action: str
) -> Answer:
    requested_ids, failures = call["agents_list"], Failures()
    rows = select_agent_rows(call, api, rbac_action, requested_ids, failures)
    done = await send_command_to_active_agents(call, api, command, rows, failures)
    return envelope.build_list_response(done, failures if requested_ids else Failures(), SENT)


async def send_command_to_active_agents(
    call: Call, api: Api, command: OrderToAgents, rows: Sequence[AgentRow], failures: Failures
) -> list[str]:
    """Send the command to the active agents in `rows`, and return the ids of those reached.

    The manager is added to `failures` with code 1703, unless it scans its own host; inactive or unreached agents are
    added with code 1707.
    """
    active = []
    scanned_node = all_agent_rows(api)[0].status.node if isinstance(command, ScanAgents) else None
    # A flooding host is pending while its keepalive waits behind its backlog, and it may need a response most.
    states = ("active", "pending") if isinstance(command, OrderResponse | OrderBlock) else ("active",)
    for row in rows:
        if row.state in states and (not row.is_manager or row.status.node == scanned_node):
            active.append(row.agent.id)
        else:
            failures.add(row.agent.id, row.unreachable_code)
    kind = ORDER_KINDS.get(type(command))  # a scan changes nothing, so the journal has no entry for it
    async with (
        audit_changed_agents(call, api, kind, describe_active_response(command))
        if kind
        else nullcontext(list[str]()) as done
    ):
        for batch in batched(active, MAX_AGENTS_PER_COMMAND):
            response = await api.cluster.run_command(
                replace(command, ids=batch), call.caller_name, is_journaled=False
            )
            reached = set(response.reached)
            done += [identity for identity in batch if identity in reached]
    for identity in set(active).difference(done):
        failures.add(identity, 1703 if identity == MANAGER_ID else 1707)
    return sorted(done, key=int)


async def run_active_response(call: Call, api: Api) -> Answer:
    """Run an active response on several or all agents. Raises API error 1650 or 1652 for a missing or unknown command."""
    requested_ids, failures = call["agents_list"], Failures()
    name, arguments = call.body["command"], call.body.get("arguments", [])
    if not name.removeprefix("!"):
        raise build_api_error(1650)
    if "all" in requested_ids and "ar-all" not in api.settings.get("compat.lenient"):
        raise malformed_request_error(
            "agents_list: 'all' is not of the form 'numbers'; leave the parameter out for all agents"
        )
    rows = select_agent_rows(
        call, api, "active-response:command", () if "all" in requested_ids else requested_ids, failures
    )
    order = OrderResponse(name, arguments, call.body.get("alert", {"data": {}}))
    done = await send_command_to_active_agents(call, api, order, rows, failures)
    return envelope.build_list_response(
        done, failures if requested_ids and "all" not in requested_ids else Failures(), SENT
    )


async def restart_agent(call: Call, api: Api) -> Answer:
    """Restart one agent."""
    identity, failures = call["agent_id"], Failures()
    call.rights.require_permission("agent:restart", get_agent_rbac_attributes(api, identity))
    rows = select_agent_rows(call, api, "agent:restart", [identity], failures)
    return envelope.build_list_response(
        await send_command_to_active_agents(call, api, RestartAgents(), rows, failures), failures, SENT
    )


async def restart_group_agents(call: Call, api: Api) -> Answer:
    """Restart the active agents of a group.

    Members that the caller may see but not restart are reported as failed items.
    """
    group, failures = call["group_id"], Failures()
    call.rights.require_permission("group:read", {"group:id": (group,)})
    if not api.groups.group_exists(group):
        raise build_api_error(1710, f"there is no group '{group}'")
    members = [
        row.agent.id
        for row in filter_agents_by_permission(call, all_agent_rows(api)[1:])
        if group in row.agent.groups
    ]
    rows = select_agent_rows(call, api, "agent:restart", members, failures) if members else []
    return envelope.build_list_response(
        await send_command_to_active_agents(call, api, RestartAgents(), rows, Failures()), failures, SENT
    )


async def restart_node_agents(call: Call, api: Api) -> Answer:
    """Restart the active agents that are connected to the requested cluster node."""
    node, failures = call["node_id"], Failures()
    call.rights.require_permission("cluster:read", {"node:id": (node,)})
    if node not in {live_node.name for live_node in api.cluster.list_live_nodes()}:
        failures.add(node, 1730)
        return envelope.build_list_response([], failures, SENT)
    rows = select_agent_rows(call, api, "agent:restart", (), Failures())
    node_rows = [row for row in rows if row.status.node == node and not row.is_manager]
    return envelope.build_list_response(
        await send_command_to_active_agents(call, api, RestartAgents(), node_rows, Failures()), None, SENT
    )


async def get_uninstall_permission(call: Call, api: Api) -> Answer:
    """Return a success message if the caller has the `agent:uninstall` permission. Raises API error 4000 otherwise."""
    call.rights.require_permission("agent:uninstall")
    return envelope.build_message_response("Uninstalling is permitted")


def require_known_config_section(component: str, configuration: str) -> None:
    """Raise API error 1128 if the component has no configuration section of this name."""
    if configuration not in COMPONENTS[component]:
        raise build_api_error(1128, f"{component} has {', '.join(COMPONENTS[component])}")


async def get_running_config(call: Call, api: Api) -> Answer:
    """Return a section of an agent's running configuration, as the agent reports it.

    Secrets are masked unless the caller may change the configuration of all groups.
    """
    component, configuration = call["component"], call["configuration"]
    row = require_agent_row(call, api, "agent:read", call["agent_id"])
    require_known_config_section(component, configuration)
    if row.is_manager:
        request = ShowLiveConfiguration(component, configuration)
        return envelope.build_data_response(await api.cluster.call_node(api.cluster.name, request))
    if row.state != "active":
        raise build_api_error(1740)
    if component not in _MODULES:
        raise build_api_error(1117, f"an agent has no {component}")
    response = await _query_agent_module_expecting_ok(
        api, call, row.agent.id, _MODULES[component], f"getconfig {configuration}"
    )
    reported = _parse_json_object(response)
    if call.rights.allows_on_all_resources("group:update_config", "group:id"):
        return envelope.build_data_response(reported)
    try:
        return envelope.build_data_response(await api.thread_pool(lambda: redact_json(reported)))
    except RecursionError as error:
        raise build_api_error(1118, "the agent's answer is nested too deeply") from error


async def _query_agent_module(api: Api, call: Call, agent_id: str, module: str, request: str) -> str:
    """Send a request to a module of an agent and return its raw response.

    Raises API error 1117 if the agent does not respond.
    """
    try:
        return (await api.cluster.run_command(AskAgent(agent_id, module, request), call.caller_name)).answer
    except (CoordinationError, Refused) as error:
        raise build_api_error(1117, f"the agent did not answer: {error}") from error


async def _query_agent_module_expecting_ok(
    api: Api, call: Call, agent_id: str, module: str, request: str
) -> str:
    """Send a request to an agent and return its response without the leading `ok`.

    Raises API error 1117 if the agent does not respond, and 1118 if the response does not begin with `ok`.
    """
    response = await _query_agent_module(api, call, agent_id, module, request)
    status, _, rest = response.partition(" ")
    if status != "ok":
        raise build_api_error(1118, f"the agent answered: {response[:200]}")
    return rest


def _parse_json_object(text: str) -> Any:
    try:
        parsed = load_json(text)
    except ValueError as error:
        raise build_api_error(1118, "the agent's answer is not JSON") from error
    if not isinstance(parsed, dict):
        raise build_api_error(1118, "the agent's answer is not an object")
    return parsed


async def get_component_stats(call: Call, api: Api) -> Answer:
    """Return the statistics of an agent's `agent` or `logcollector` component."""
    identity, component, failures = call["agent_id"], call["component"], Failures()
    call.rights.require_permission("agent:read", get_agent_rbac_attributes(api, identity))
    texts = build_list_response_messages("statistics", "were returned")
    rows = select_agent_rows(call, api, "agent:read", [identity], failures)
    if not rows:
        return envelope.build_list_response([], failures, texts)
    if identity == MANAGER_ID and component == "logcollector":
        return envelope.build_list_response([await _get_manager_collector_stats(api)], None, texts)
    agent_version = parse_version(rows[0].status.version or "")
    if identity == MANAGER_ID:
        failures.add(identity, 1310)
    elif rows[0].state != "active":
        failures.add(identity, 1707)
    elif agent_version is None:
        failures.add(identity, 1015)
    elif agent_version < MIN_VERSION_WITH_STATISTICS:
        failures.add(identity, 1735)
    else:
        try:
            return envelope.build_list_response(
                [await _fetch_agent_component_stats(api, call, identity, component)], None, texts
            )
        except ApiError as error:
            failures.add(identity, error.code, error.detail)
    return envelope.build_list_response([], failures, texts)


async def _fetch_agent_component_stats(api: Api, call: Call, agent_id: str, component: str) -> Answer:
    if component == "agent":
        return parse_agent_state(await _query_agent_module(api, call, agent_id, component, FIRST))
    pages = CollectorPages()
    while pages.next_request is not None:
        pages.add_page(await _query_agent_module(api, call, agent_id, component, pages.next_request))
    return pages.item


async def _get_manager_collector_stats(api: Api) -> Answer:
    """Return the log collector statistics of this manager node.

    The lists of files are always empty, because a manager node collects no log files.
    """
    daemon = (await api.cluster.call_node(api.cluster.name, ShowDaemonFigures(DAEMONS[:1]))).items[0]
    began, now = (daemon[name].replace("+00:00", "Z") for name in ("uptime", "timestamp"))
    return {
        "global": {"start": began, "end": now, "files": []},
        "interval": {"start": now, "end": now, "files": []},
    }


async def get_agent_daemon_stats(call: Call, api: Api) -> Answer:
    """Return the message counters of an agent's current connection, as recorded by the node to which the agent is
    connected.

    An unknown agent (code 1701), the manager (1703) or an inactive agent (1707) is reported as a failed item.
    """
    identity, failures, items = call["agent_id"], Failures(), []
    for row in select_agent_rows(call, api, "agent:read", [identity], failures):
        if row.is_manager or row.state != "active":
            failures.add(identity, 1703 if row.is_manager else 1707)
            continue
        try:
            traffic = await api.cluster.run_command(ShowAgentTraffic(identity), call.caller_name)
        except (CoordinationError, Refused) as error:
            failures.add(identity, 1707, f"node {row.status.node} has no figures of the agent: {error}")
            continue
        for name in dict.fromkeys(call["daemons_list"]):
            agent = {
                "id": int(identity),
                "uptime": format_timestamp(traffic.since),
                "metrics": build_agent_daemon_stats(traffic)[name],
            }
            items.append(
                {"name": name, "timestamp": format_timestamp(call.at.timestamp()), "agents": [agent]}
            )
    return envelope.build_list_response(
        items, failures, build_list_response_messages("statistics", "were returned")
    )
