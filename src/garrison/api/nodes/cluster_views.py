"""Our own operations on the cluster as a whole: status, differences, masters, and distribution of agents.

Each one runs a command that the node's tools have too, and returns its answer.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call, Handler
from garrison.api.nodes.node_views import build_request
from garrison.api.ports import Api
from garrison.cluster.rpc.configuration import (
    CompareFile,
    CompareVersions,
    ListConfigVersions,
    ShowDrift,
)
from garrison.cluster.rpc.failover import (
    DrainNode,
    PromoteNode,
    Rebalance,
    ShowFailover,
    StepDown,
    UndrainNode,
)
from garrison.cluster.rpc.status import ListChanges, ShowClusterStatus, ShowMinutes
from garrison.config.settings import without_secrets
from garrison.core.errors import Refused
from garrison.core.rpc import TABLE, A, Request, to_json_values
from garrison.filesync.manifest import shared_file_kind
from garrison.outputs.rpc import ResendDeadLetters, SendTestAlert

Answer = dict[str, Any]

CHANGES = result_texts("changes", "were returned")
SHAPE_OF_CHANGES = build_list_shape(["at", "who", "kind", "about", "node"], numbers=["at"])
VERSIONS = result_texts("versions", "were returned")
SHAPE_OF_VERSIONS = build_list_shape(
    ["number", "who", "at", "message", "back_to", "nodes"], numbers=["number", "at"]
)


def require_on_all_nodes(call: Call, api: Api, action: str) -> None:
    """Error 4000 unless the action is allowed on every live node."""
    for name in dict.fromkeys([api.cluster.name, *(node.name for node in api.cluster.nodes())]):
        call.rights.require(action, {"node:id": (name,)})


async def run_command(call: Call, api: Api, kind: type[Request[A]], **more: object) -> A:
    """Return the answer to a command whose members are the call's parameters and `more`.

    A refusal without a number becomes status 400, because the caller must act.
    """
    try:
        return await api.cluster.do(build_request(kind, call, **more), call.who)
    except Refused as error:
        if error.code != 1000:
            raise
        raise failure(1000, error.message, status=400) from error


def make_cluster_command_handler(kind: type[Request[object]], action: str = "cluster:read") -> Handler:
    """An operation that runs a command for the whole cluster."""

    async def answer(call: Call, api: Api) -> Answer:
        require_on_all_nodes(call, api, action)
        return envelope.data_result(to_json_values(await run_command(call, api, kind)))

    return answer


def make_node_command_handler(kind: type[Request[object]]) -> Handler:
    """An operation that runs a command on the node in the path."""

    async def answer(call: Call, api: Api) -> Answer:
        node = call["node_id"]
        call.rights.require("cluster:restart", {"node:id": (node,)})
        response = await run_command(call, api, kind, node=node)
        return envelope.data_result(to_json_values(response), f"{TABLE[kind].name}: {node}")

    return answer


async def get_drift(call: Call, api: Api) -> Answer:
    """Differences between nodes; `all` includes the expected ones."""
    require_on_all_nodes(call, api, "cluster:read")
    report = await run_command(call, api, ShowDrift)
    if not call["all"]:
        settings, files = (
            tuple(difference for difference in some if not difference.may)
            for some in (report.settings, report.files)
        )
        report = replace(report, settings=settings, files=files)
    return envelope.data_result(to_json_values(report))


FILES: dict[str, tuple[str, str]] = {
    "rules": ("rules:read", "rule:file"),
    "decoders": ("decoders:read", "decoder:file"),
    "lists": ("lists:read", "list:file"),
}


async def get_drift_diff(call: Call, api: Api) -> Answer:
    """The difference between a node's file and the cluster's. It needs the right to read the file."""
    require_on_all_nodes(call, api, "cluster:read")
    path = call["file"]
    kind, parts = shared_file_kind(path), path.split("/")
    if kind == "groups":
        call.rights.require("group:read", {"group:id": (parts[2],)})
    elif kind == "vulnerabilities" and not call.rights.allows_all("syscollector:read", "agent:id"):
        raise failure(4000, "this file needs syscollector:read on all agents")
    elif kind in FILES:
        action, resource = FILES[kind]
        call.rights.require(action, {resource: (parts[-1],)})
    return envelope.data_result(to_json_values(await run_command(call, api, CompareFile)))


async def list_journal(call: Call, api: Api) -> Answer:
    """The journal of changes, newest first."""
    call.rights.require("security:read_config")
    changes = await run_command(call, api, ListChanges)
    if call["kind"]:
        changes = [change for change in changes if change.kind in call["kind"]]
    page = build_list_page(
        to_json_values(changes), parse_list_options(call.values), SHAPE_OF_CHANGES, call.at
    )
    return envelope.list_result(page.items, None, CHANGES, page.total)


async def list_config_versions(call: Call, api: Api) -> Answer:
    """The versions of the pushed configuration, newest first, without their texts."""
    require_on_all_nodes(call, api, "cluster:read")
    rows = to_json_values(await run_command(call, api, ListConfigVersions))
    summaries = [{name: value for name, value in row.items() if name != "text"} for row in rows]
    page = build_list_page(summaries, parse_list_options(call.values), SHAPE_OF_VERSIONS, call.at)
    return envelope.list_result(page.items, None, VERSIONS, page.total)


async def get_version_diff(call: Call, api: Api) -> Answer:
    """The changes in one version. Secret options are never pushed, but arguments of commands may hold secrets."""
    require_on_all_nodes(call, api, "cluster:read")
    number = int(call["version"])
    comparison = await run_command(call, api, CompareVersions, new=number)
    return envelope.data_result({"version": number, "diff": without_secrets(comparison.text)})


drain = make_node_command_handler(DrainNode)
undrain = make_node_command_handler(UndrainNode)
resend_dead_letters = make_node_command_handler(ResendDeadLetters)
test_output = make_node_command_handler(SendTestAlert)
promote = make_node_command_handler(PromoteNode)
step_down = make_cluster_command_handler(StepDown, "cluster:restart")
rebalance = make_cluster_command_handler(Rebalance, "cluster:restart")
history = make_cluster_command_handler(ShowMinutes)
topology = make_cluster_command_handler(ShowClusterStatus)
failover = make_cluster_command_handler(ShowFailover)
