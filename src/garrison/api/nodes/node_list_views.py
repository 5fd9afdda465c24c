"""The handlers of the API endpoints that cover several nodes or the cluster's state.

Source: docs/protocol/http-api.md 2.1, 2.4.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, ResultTexts, build_list_response_messages
from garrison.api.http.errors import build_api_error, to_api_error
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call, Handler
from garrison.api.nodes.node_views import Answer, build_node_rbac_resources, format_reload_result
from garrison.api.ports import Api
from garrison.api.rpc import (
    DigestRuleset,
    ReloadManager,
    RestartManager,
    ShowApiSettings,
    ShowLiveConfiguration,
    ValidateConfiguration,
)
from garrison.cluster.rpc.nodes import NodeHealth, ShowHealth, SyncPeriod
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import CoordinationError
from garrison.core.rpc import A, Request

NODES = build_list_response_messages("nodes", "were returned")


RESTART_ACTIONS = "cluster:read cluster:restart"
"""The RBAC actions that are required to restart or reload a node."""


SHAPE_OF_NODES = build_list_shape(["name", "type", "version", "ip", "node_type", "status"])


def _select_permitted_nodes(call: Call, api: Api, actions: str, failures: Failures) -> list[NodeInfo]:
    """Return the nodes on which the caller may perform all RBAC `actions`, sorted by name.

    The `nodes_list` parameter, if given, limits the selection.
    """
    nodes = {node.name: node for node in sorted(api.cluster.list_live_nodes(), key=lambda node: node.name)}
    names: Sequence[str] = sorted(call["nodes_list"]) or list(nodes)
    for action in actions.split():
        if call["nodes_list"]:
            names = call.rights.filter_allowed_ids(action, names, build_node_rbac_resources, failures)
        else:
            names = call.rights.filter_allowed_resources(action, names, build_node_rbac_resources)
    for name in names:
        if name not in nodes:
            failures.add(name, 1730)
    return [nodes[name] for name in names if name in nodes]


def require_cluster_enabled(api: Api) -> None:
    """Raise API error 3013 if clustering is disabled."""
    if not api.cluster.is_cluster:
        raise build_api_error(3013)


def make_all_nodes_handler(
    request: Request[A],
    rbac_actions: str,
    build_result_item: Callable[[str, A], Answer],
    result_messages: ResultTexts,
) -> Handler:
    """Return an API handler that sends `request` to the selected nodes concurrently and lists their responses.

    Nodes that do not respond become failed items.
    """

    async def query_selected_nodes(call: Call, api: Api) -> Answer:
        require_cluster_enabled(api)
        failures = Failures()
        nodes = _select_permitted_nodes(call, api, rbac_actions, failures)
        responses, errors = await api.cluster.call_all([node.name for node in nodes], request)
        for name, error in errors.items():
            api_error, is_unreachable = to_api_error(error), isinstance(error, CoordinationError)
            failures.add(
                name,
                3023 if is_unreachable else api_error.code or 1000,
                "" if is_unreachable else api_error.detail,
            )
        return envelope.build_list_response(
            [build_result_item(name, response) for name, response in responses.items()],
            failures,
            result_messages,
        )

    return query_selected_nodes


async def list_nodes(call: Call, api: Api) -> Answer:
    """Return a page of the live cluster nodes that the caller may read."""
    require_cluster_enabled(api)
    failures = Failures()
    node_items = [
        {
            "name": node.name,
            "type": node.type,
            "version": node.version,
            "ip": node.address,
            "node_type": node.type,
            "status": "connected",
        }
        for node in _select_permitted_nodes(call, api, "cluster:read", failures)
        if call["type"] in (None, node.type)
    ]
    page = build_list_page(node_items, parse_list_options(call.values), SHAPE_OF_NODES, call.at)
    return envelope.build_list_response(page.items, failures, NODES, page.total)


async def get_cluster_node_health(call: Call, api: Api) -> Answer:
    """Return the health and synchronization state of each selected cluster node."""
    require_cluster_enabled(api)
    failures = Failures()
    names = [node.name for node in _select_permitted_nodes(call, api, "cluster:read", failures)]
    if not names:
        return envelope.build_list_response([], failures, NODES)
    reports = (await api.cluster.run_command(ShowHealth(names), call.caller_name)).nodes
    by_name = sorted(reports, key=lambda report: report.name)
    return envelope.build_list_response(
        [build_healthcheck_json(node_health) for node_health in by_name], failures, NODES
    )


NEVER = "n/a"


def build_healthcheck_json(node_health: NodeHealth) -> Answer:
    """Format one node's health as an item of `GET /cluster/healthcheck`.

    The master's item has no synchronization state.
    """
    info = {
        "name": node_health.name,
        "type": node_health.type,
        "version": node_health.version,
        "ip": node_health.address,
        "n_active_agents": node_health.active_agents,
    }
    if node_health.type == "master":
        return {"info": info}
    check, sync = node_health.integrity_check, node_health.integrity_sync
    shared, missing, extra = (sync.shared, sync.missing, sync.extra) if sync else (0, 0, 0)
    never = {"n_synced_chunks": 0}
    return {
        "info": info,
        "status": {
            "last_keep_alive": node_health.last_keep_alive or NEVER,
            "sync_integrity_free": True,
            "last_check_integrity": _format_sync_period(check, "_master"),
            "last_sync_integrity": {
                **_format_sync_period(sync, "_master"),
                "total_extra_valid": 0,
                "total_files": {"missing": missing, "shared": shared, "extra": extra, "extra_valid": 0},
            },
            "sync_agent_info_free": True,
            "last_sync_agentinfo": {**_format_sync_period(None, "_master"), **never},
            "last_sync_agentgroup": {**_format_sync_period(None, ""), **never},
            "last_sync_full_agentgroup": {**_format_sync_period(None, ""), **never},
        },
    }


def _format_sync_period(period: SyncPeriod | None, key_suffix: str) -> Answer:
    return {
        f"date_start{key_suffix}": period.start if period else NEVER,
        f"date_end{key_suffix}": period.end if period else NEVER,
    }


async def get_cluster_status(call: Call, api: Api) -> Answer:
    """Return whether clustering is enabled and running. This endpoint also works on a standalone node."""
    call.rights.require_permission("cluster:status")
    yes_or_no = "yes" if api.cluster.is_cluster else "no"
    return envelope.build_data_response({"enabled": yes_or_no, "running": yes_or_no})


async def get_local_node_info(call: Call, api: Api) -> Answer:
    """Return the name, cluster name and type (master or worker) of the node that received the request."""
    require_cluster_enabled(api)
    call.rights.require_permission("cluster:read", build_node_rbac_resources(api.cluster.name))
    node_type = next(
        (node.type for node in api.cluster.list_live_nodes() if node.name == api.cluster.name), "worker"
    )
    item = {"node": api.cluster.name, "cluster": api.cluster.cluster_name, "type": node_type}
    return envelope.build_list_response([item], None, NODES)


async def get_local_cluster_config(call: Call, api: Api) -> Answer:
    """Return the `<cluster>` configuration section of the node that received the request."""
    require_cluster_enabled(api)
    call.rights.require_permission("cluster:read", build_node_rbac_resources(api.cluster.name))
    cluster_config = await api.cluster.call_node(api.cluster.name, ShowLiveConfiguration("com", "cluster"))
    return envelope.build_list_response(
        [cluster_config], None, build_list_response_messages("configurations", "were returned")
    )


async def restart_nodes(call: Call, api: Api) -> Answer:
    """Restart the selected nodes. The node that received the request restarts last, so that it can still respond."""
    require_cluster_enabled(api)
    texts, failures = build_list_response_messages("nodes", "were told to restart"), Failures()
    selected = [node.name for node in _select_permitted_nodes(call, api, RESTART_ACTIONS, failures)]
    if not selected and not len(failures):
        raise build_api_error(4000, "you may not restart any node")
    other_nodes = [name for name in selected if name != api.cluster.name]
    if selected:
        await api.cluster.record_change("restart asked", ", ".join(selected), call.caller_name)
    responses = await api.cluster.call_all(other_nodes, RestartManager())
    restarted = list(responses.answers)
    for name in responses.failures:
        failures.add(name, 3023)
    if api.cluster.name in selected:
        await api.cluster.call_node(api.cluster.name, RestartManager())
        restarted.append(api.cluster.name)
    return envelope.build_list_response(sorted(restarted), failures, texts)


reload_nodes = make_all_nodes_handler(
    ReloadManager(),
    RESTART_ACTIONS,
    lambda name, said: format_reload_result(name, said.items),
    build_list_response_messages("nodes", "were reloaded"),
)


validate_nodes = make_all_nodes_handler(
    ValidateConfiguration(),
    "cluster:read",
    lambda name, said: {"name": name, "status": "OK"},
    build_list_response_messages("configurations", "were checked"),
)


api_config_nodes = make_all_nodes_handler(
    ShowApiSettings(),
    "cluster:read_api_config",
    lambda name, said: {"node_name": name, "node_api_config": said},
    build_list_response_messages("configurations", "were returned"),
)


async def get_ruleset_sync_status(call: Call, api: Api) -> Answer:
    """Return for each node whether its custom rules, decoders and lists equal the master's."""
    require_cluster_enabled(api)
    failures = Failures()
    infos = _select_permitted_nodes(call, api, "cluster:read", failures)
    master = next((node.name for node in api.cluster.list_live_nodes() if node.type == "master"), None)
    node_names = dict.fromkeys([*(node.name for node in infos), *([master] if master else [])])
    digests, errors = await api.cluster.call_all(list(node_names), DigestRuleset())
    master_digest = digests.get(master) if master is not None else None
    items = []
    for node in infos:
        if node.name in errors:
            failures.add(node.name, 3023)
        else:
            items.append({"name": node.name, "synced": digests[node.name] == master_digest})
    return envelope.build_list_response(items, failures, NODES)
