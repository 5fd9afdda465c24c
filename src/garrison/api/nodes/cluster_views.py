"""Garrison's cluster-wide API endpoints: status, configuration drift, failover and agent rebalancing.

Each handler runs a node command that the command-line tools use too, and returns its response.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from garrison.api.agents.routes import NODE
from garrison.api.http import formats
from garrison.api.http.envelope import build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import ListOptions, build_list_page, build_list_shape
from garrison.api.http.parameters import build_list_parameters
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.cluster.audit.changes import MAX_JOURNAL_ENTRIES, Kind
from garrison.cluster.rpc.configuration import CompareFile, CompareVersions, ListConfigVersions, ShowDrift
from garrison.cluster.rpc.failover import (
    DrainNode,
    DrainOutcome,
    FailoverReport,
    PromoteNode,
    Rebalance,
    ShowFailover,
    StepDown,
    UndrainNode,
    UndrainOutcome,
)
from garrison.cluster.rpc.status import ClusterStatus, ListChanges, ShowClusterStatus, ShowMinutes
from garrison.cluster.status.history import MAX_MINUTES
from garrison.config.settings import redact_text
from garrison.core.decoding import convert
from garrison.core.errors import Refused
from garrison.core.rpc import A, Acknowledged, Request, decode_request, to_json_values
from garrison.filesync.manifest import shared_file_kind
from garrison.outputs.rpc import QueuedLetters, ResendDeadLetters, SendTestAlert
from garrison.web.answers.cluster import (
    ClusterMinutes,
    ConfigVersionDiff,
    ConfigVersionItem,
    Drift,
    FileDifference,
    JournalItem,
    MasterChange,
    RebalancePreview,
)
from garrison.web.answers.results import Listed

READ, WRITE = "cluster:read", "cluster:restart"
CHANGES = build_list_response_messages("changes", "were returned")
SHAPE_OF_CHANGES = build_list_shape(["at", "who", "kind", "about", "node"], numeric_fields=["at"])
SHAPE_OF_VERSIONS = build_list_shape(
    ["number", "who", "at", "message", "back_to", "nodes"], numeric_fields=["number", "at"]
)
READ_RIGHTS_BY_FILE_KIND: dict[str, tuple[str, str]] = {
    "rules": ("rules:read", "rule:file"),
    "decoders": ("decoders:read", "decoder:file"),
    "lists": ("lists:read", "list:file"),
}

_Node = Annotated[str, NODE]
_Output = Annotated[str, formats.NAMES, Meta(description="the name of an output")]

routes = TypedRoutes()


def require_permission_on_all_nodes(call: Call, api: Api, action: str) -> None:
    """Raise API error 4000 unless the caller may perform the RBAC action on every live node."""
    for name in dict.fromkeys([api.cluster.name, *(node.name for node in api.cluster.list_live_nodes())]):
        call.rights.require_permission(action, {"node:id": (name,)})


async def _run_command(call: Call, api: Api, request: Request[A]) -> A:
    """Check a cluster command against the limits of its type, run it, and return its response.

    If the cluster refuses the command without a specific error code, the response has HTTP status 400 instead of 500,
    because the caller must resolve the problem.
    """
    try:
        request = decode_request(to_json_values(request), type(request))
        return await api.cluster.run_command(request, call.caller_name)
    except Refused as error:
        if error.code != 1000:
            raise
        raise build_api_error(1000, error.message, status=400) from error


async def _run_for_cluster(call: Call, api: Api, action: str, request: Request[A]) -> A:
    require_permission_on_all_nodes(call, api, action)
    return await _run_command(call, api, request)


async def _run_for_node(call: Call, api: Api, node: str, request: Request[A]) -> A:
    call.rights.require_permission(WRITE, {"node:id": (node,)})
    return await _run_command(call, api, request)


@routes.add("GET /x/v1/topology", READ, "nodes, engine members, agents and problems")
async def show_topology(call: Call, api: Api) -> ClusterStatus:
    """Return the cluster's status, even if some nodes do not respond."""
    return await _run_for_cluster(call, api, READ, ShowClusterStatus())


@routes.add("GET /x/v1/history", READ, "events, alerts and agents by minute")
async def show_history(
    call: Call, api: Api, minutes: Annotated[int, Meta(ge=1, le=MAX_MINUTES, description="how far back")] = 60
) -> ClusterMinutes:
    """Return the counts of each node for the last complete minutes."""
    return await _run_for_cluster(call, api, READ, ShowMinutes(minutes))


@routes.add("GET /x/v1/drift", READ, "differences between nodes")
async def get_config_drift(
    call: Call, api: Api, all: Annotated[bool, Meta(description="also expected differences")] = False
) -> Drift:
    """Return the settings and files that differ between nodes."""
    report = await _run_for_cluster(call, api, READ, ShowDrift())
    if all:
        return report
    settings, files = (
        tuple(difference for difference in differences if not difference.may)
        for differences in (report.settings, report.files)
    )
    return replace(report, settings=settings, files=files)


@routes.add("GET /x/v1/drift/diff", READ, "difference between a node's file and the cluster's")
async def get_drift_diff(
    call: Call,
    api: Api,
    node: Annotated[str, formats.NAMES, Meta(description="whose file")],
    file: Annotated[str, formats.PATH, Meta(description="etc/ossec.conf, or a shared file")],
) -> FileDifference:
    """Return the diff between a node's copy of a file and the cluster's version.

    The caller needs permission to read that file.
    """
    require_permission_on_all_nodes(call, api, READ)
    kind, parts = shared_file_kind(file), file.split("/")
    if kind == "groups":
        call.rights.require_permission("group:read", {"group:id": (parts[2],)})
    elif kind == "vulnerabilities" and not call.rights.allows_on_all_resources(
        "syscollector:read", "agent:id"
    ):
        raise build_api_error(4000, "this file needs syscollector:read on all agents")
    elif kind in READ_RIGHTS_BY_FILE_KIND:
        action, resource = READ_RIGHTS_BY_FILE_KIND[kind]
        call.rights.require_permission(action, {resource: (parts[-1],)})
    return await _run_command(call, api, CompareFile(node, file))


@routes.add("GET /x/v1/journal", "security:read_config", "audit log", message=CHANGES)
async def list_cluster_change_journal(
    call: Call,
    api: Api,
    options: Annotated[ListOptions, build_list_parameters(max_limit=MAX_JOURNAL_ENTRIES)],
    kind: Annotated[tuple[Kind, ...], Meta(description="only changes of this kind")] = (),
) -> Listed[JournalItem]:
    """Return a page of the cluster's audit log, newest entry first."""
    call.rights.require_permission("security:read_config")
    changes = await _run_command(call, api, ListChanges())
    if kind:
        changes = [change for change in changes if change.kind in kind]
    page = build_list_page(to_json_values(changes), options, SHAPE_OF_CHANGES, call.at)
    return Listed(convert(page.items, list[JournalItem]), page.total)


@routes.add("GET /x/v1/config/versions", READ, "pushed configuration")
async def list_config_versions(call: Call, api: Api, options: ListOptions) -> Listed[ConfigVersionItem]:
    """Return one page of the configuration versions that were pushed to the nodes, newest first."""
    versions = await _run_for_cluster(call, api, READ, ListConfigVersions())
    page = build_list_page(to_json_values(versions), options, SHAPE_OF_VERSIONS, call.at)
    return Listed(convert(page.items, list[ConfigVersionItem]), page.total)


@routes.add("GET /x/v1/config/versions/{version}/diff", READ, "changes in a version")
async def get_config_version_diff(
    call: Call, api: Api, version: Annotated[int, Meta(ge=1, le=10**9 - 1)]
) -> ConfigVersionDiff:
    """Return the changes in one version of the configuration that was pushed to the nodes, as a diff with secrets
    masked.

    Masking is needed because command arguments may contain secrets, although secret options are never pushed.
    """
    comparison = await _run_for_cluster(call, api, READ, CompareVersions(new=version))
    return ConfigVersionDiff(version, redact_text(comparison.text))


@routes.add(
    "PUT /x/v1/nodes/{node_id}/test-output",
    WRITE,
    "send a test alert through an output",
    message="test_output: {node_id}",
)
async def send_test_alert(call: Call, api: Api, node_id: _Node, output: _Output) -> Acknowledged:
    """Send a test alert through an output of a node. An error gives the reason for a failure."""
    return await _run_for_node(call, api, node_id, SendTestAlert(output, node_id))


@routes.add(
    "PUT /x/v1/nodes/{node_id}/resend-dead-letters",
    WRITE,
    "send the dead letters of an output again",
    message="resend_dead_letters: {node_id}",
)
async def resend_dead_letters(call: Call, api: Api, node_id: _Node, output: _Output) -> QueuedLetters:
    """Queue the dead letters of an output of a node again, and return their number."""
    return await _run_for_node(call, api, node_id, ResendDeadLetters(output, node_id))


@routes.add("GET /x/v1/failover", READ, "past masters, drained nodes and balance")
async def show_failover(call: Call, api: Api) -> FailoverReport:
    """Return the master terms, drains, balance and node events, even while a node is down."""
    return await _run_for_cluster(call, api, READ, ShowFailover())


@routes.add(
    "PUT /x/v1/nodes/{node_id}/drain",
    WRITE,
    "move the agents of a node to other nodes",
    message="drain: {node_id}",
)
async def drain(
    call: Call,
    api: Api,
    node_id: _Node,
    force: Annotated[bool, Meta(description="even when no other node can take them")] = False,
) -> DrainOutcome:
    """Close a node to new agents, and begin to move its agents away."""
    return await _run_for_node(call, api, node_id, DrainNode(node_id, force))


@routes.add(
    "PUT /x/v1/nodes/{node_id}/undrain", WRITE, "let a node take agents again", message="undrain: {node_id}"
)
async def undrain(call: Call, api: Api, node_id: _Node) -> UndrainOutcome:
    """End the drain of a node."""
    return await _run_for_node(call, api, node_id, UndrainNode(node_id))


@routes.add(
    "PUT /x/v1/nodes/{node_id}/promote", WRITE, "make a node the master", message="promote: {node_id}"
)
async def promote(call: Call, api: Api, node_id: _Node) -> MasterChange:
    """Make a candidate the master. Nothing changes if it is the master already."""
    return await _run_for_node(call, api, node_id, PromoteNode(node_id))


@routes.add("PUT /x/v1/step-down", WRITE, "hand the master role to another node")
async def step_down(call: Call, api: Api) -> MasterChange:
    """Make the master step down, and respond when another node has become master."""
    return await _run_for_cluster(call, api, WRITE, StepDown())


@routes.add("PUT /x/v1/rebalance", WRITE, "spread agents evenly")
async def rebalance(
    call: Call,
    api: Api,
    dry_run: Annotated[bool, Meta(description="only report the planned moves")] = False,
    tolerance: Annotated[
        int | None, Meta(ge=1, le=100, description="allowed difference between the nodes in percent")
    ] = None,
) -> RebalancePreview:
    """Begin to move agents until the loads of the nodes are balanced, and return the plan."""
    return await _run_for_cluster(call, api, WRITE, Rebalance(dry_run, tolerance))
