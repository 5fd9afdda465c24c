"""The operations on several nodes and on the cluster's state. Source: docs/protocol/http-api.md 2.1, 2.4."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, ResultTexts, result_texts
from garrison.api.http.errors import failure, to_api_error
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call, Handler
from garrison.api.nodes.node_views import Answer, format_reload_result, node_facts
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

NODES = result_texts("nodes", "were returned")


RESTART = "cluster:read cluster:restart"
"""The rights for a restart or a reload of a node."""


SHAPE_OF_NODES = build_list_shape(["name", "type", "version", "ip", "node_type", "status"])


def _select_permitted_nodes(call: Call, api: Api, actions: str, failures: Failures) -> list[NodeInfo]:
    """The nodes of `nodes_list`, or all nodes, on which the caller has every right in `actions`; by name."""
    nodes = {node.name: node for node in sorted(api.cluster.nodes(), key=lambda node: node.name)}
    names: Sequence[str] = sorted(call["nodes_list"]) or list(nodes)
    for action in actions.split():
        if call["nodes_list"]:
            names = call.rights.chosen(action, names, node_facts, failures)
        else:
            names = call.rights.visible(action, names, node_facts)
    for name in names:
        if name not in nodes:
            failures.add(name, 1730)
    return [nodes[name] for name in names if name in nodes]


def require_cluster(api: Api) -> None:
    """Error 3013 when there is no cluster."""
    if not api.cluster.is_cluster:
        raise failure(3013)


def make_all_nodes_handler(
    request: Request[A], actions: str, make: Callable[[str, A], Answer], texts: ResultTexts
) -> Handler:
    """An operation that asks several nodes at once and joins their answers. Nodes that do not answer are failures."""

    async def answer(call: Call, api: Api) -> Answer:
        require_cluster(api)
        failures = Failures()
        nodes = _select_permitted_nodes(call, api, actions, failures)
        answers, errors = await api.cluster.call_all([node.name for node in nodes], request)
        for name, error in errors.items():
            fault, is_away = to_api_error(error), isinstance(error, CoordinationError)
            failures.add(name, 3023 if is_away else fault.code or 1000, "" if is_away else fault.detail)
        return envelope.list_result(
            [make(name, response) for name, response in answers.items()], failures, texts
        )

    return answer


async def list_nodes(call: Call, api: Api) -> Answer:
    """The live nodes."""
    require_cluster(api)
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
    return envelope.list_result(page.items, failures, NODES, page.total)


async def get_health(call: Call, api: Api) -> Answer:
    """The synchronization state of each node."""
    require_cluster(api)
    failures = Failures()
    names = [node.name for node in _select_permitted_nodes(call, api, "cluster:read", failures)]
    if not names:
        return envelope.list_result([], failures, NODES)
    reports = (await api.cluster.do(ShowHealth(names), call.who)).nodes
    by_name = sorted(reports, key=lambda report: report.name)
    return envelope.list_result([health_item(node_health) for node_health in by_name], failures, NODES)


NEVER = "n/a"


def health_item(report: NodeHealth) -> Answer:
    """The health of one node. The master's has no synchronization state."""
    info = {
        "name": report.name,
        "type": report.type,
        "version": report.version,
        "ip": report.address,
        "n_active_agents": report.active_agents,
    }
    if report.type == "master":
        return {"info": info}
    check, sync = report.integrity_check, report.integrity_sync
    shared, missing, extra = (sync.shared, sync.missing, sync.extra) if sync else (0, 0, 0)
    never = {"n_synced_chunks": 0}
    return {
        "info": info,
        "status": {
            "last_keep_alive": report.last_keep_alive or NEVER,
            "sync_integrity_free": True,
            "last_check_integrity": _format_period(check, "_master"),
            "last_sync_integrity": {
                **_format_period(sync, "_master"),
                "total_extra_valid": 0,
                "total_files": {"missing": missing, "shared": shared, "extra": extra, "extra_valid": 0},
            },
            "sync_agent_info_free": True,
            "last_sync_agentinfo": {**_format_period(None, "_master"), **never},
            "last_sync_agentgroup": {**_format_period(None, ""), **never},
            "last_sync_full_agentgroup": {**_format_period(None, ""), **never},
        },
    }


def _format_period(found: SyncPeriod | None, end: str) -> Answer:
    return {
        f"date_start{end}": found.start if found else NEVER,
        f"date_end{end}": found.end if found else NEVER,
    }


async def status(call: Call, api: Api) -> Answer:
    """Whether there is a cluster; this works without one."""
    call.rights.require("cluster:status")
    word = "yes" if api.cluster.is_cluster else "no"
    return envelope.data_result({"enabled": word, "running": word})


async def get_local_info(call: Call, api: Api) -> Answer:
    """The called node."""
    require_cluster(api)
    call.rights.require("cluster:read", node_facts(api.cluster.name))
    own = next((node.type for node in api.cluster.nodes() if node.name == api.cluster.name), "worker")
    item = {"node": api.cluster.name, "cluster": api.cluster.cluster_name, "type": own}
    return envelope.list_result([item], None, NODES)


async def get_local_config(call: Call, api: Api) -> Answer:
    """The cluster section of the called node."""
    require_cluster(api)
    call.rights.require("cluster:read", node_facts(api.cluster.name))
    cluster_config = await api.cluster.ask(api.cluster.name, ShowLiveConfiguration("com", "cluster"))
    return envelope.list_result([cluster_config], None, result_texts("configurations", "were returned"))


async def restart_nodes(call: Call, api: Api) -> Answer:
    """Restart nodes: the called one is the last, so that it can answer."""
    require_cluster(api)
    texts, failures = result_texts("nodes", "were told to restart"), Failures()
    chosen = [node.name for node in _select_permitted_nodes(call, api, RESTART, failures)]
    if not chosen and not len(failures):
        raise failure(4000, "you may not restart any node")
    ordered = [name for name in chosen if name != api.cluster.name]
    if chosen:
        await api.cluster.note("restart asked", ", ".join(chosen), call.who)
    responses = await api.cluster.call_all(ordered, RestartManager())
    done = list(responses.answers)
    for name in responses.failures:
        failures.add(name, 3023)
    if api.cluster.name in chosen:
        await api.cluster.ask(api.cluster.name, RestartManager())
        done.append(api.cluster.name)
    return envelope.list_result(sorted(done), failures, texts)


reload_nodes = make_all_nodes_handler(
    ReloadManager(),
    RESTART,
    lambda name, said: format_reload_result(name, said.items),
    result_texts("nodes", "were reloaded"),
)


validate_nodes = make_all_nodes_handler(
    ValidateConfiguration(),
    "cluster:read",
    lambda name, said: {"name": name, "status": "OK"},
    result_texts("configurations", "were checked"),
)


api_config_nodes = make_all_nodes_handler(
    ShowApiSettings(),
    "cluster:read_api_config",
    lambda name, said: {"node_name": name, "node_api_config": said},
    result_texts("configurations", "were returned"),
)


async def get_ruleset_sync_status(call: Call, api: Api) -> Answer:
    """Whether the custom rules, decoders and lists of each node equal the master's."""
    require_cluster(api)
    failures = Failures()
    infos = _select_permitted_nodes(call, api, "cluster:read", failures)
    master = next((node.name for node in api.cluster.nodes() if node.type == "master"), None)
    asked = dict.fromkeys([*(node.name for node in infos), *([master] if master else [])])
    digests, errors = await api.cluster.call_all(list(asked), DigestRuleset())
    truth = digests.get(master) if master is not None else None
    items = []
    for node in infos:
        if node.name in errors:
            failures.add(node.name, 3023)
        else:
            items.append({"name": node.name, "synced": digests[node.name] == truth})
    return envelope.list_result(items, failures, NODES)
