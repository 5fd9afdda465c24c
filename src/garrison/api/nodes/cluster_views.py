"""Our own operations on the cluster as a whole: status, differences, masters, and distribution of agents.

Each one runs a command that the node's tools have too, and returns its answer.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import list_page, shape_of
from garrison.api.http.parameters import list_options
from garrison.api.http.routes import Call, Handler
from garrison.api.nodes.node_views import MakeArguments, arguments_named, no_arguments
from garrison.api.ports import Api
from garrison.ground.errors import Refused
from garrison.shared.manifest import kind_of

Answer = dict[str, Any]

CHANGES = result_texts("changes", "were returned")
SHAPE_OF_CHANGES = shape_of(["at", "who", "kind", "about", "node"], numbers=["at"])
VERSIONS = result_texts("versions", "were returned")
SHAPE_OF_VERSIONS = shape_of(["number", "who", "at", "message", "back_to", "nodes"], numbers=["number", "at"])


def demand_on_all_nodes(call: Call, api: Api, action: str) -> None:
    """Error 4000 unless the action is allowed on every live node."""
    for name in dict.fromkeys([api.cluster.name, *(each.name for each in api.cluster.nodes())]):
        call.rights.demand(action, {"node:id": (name,)})


async def run_command(call: Call, api: Api, command: str, given: Mapping[str, Any]) -> Any:
    """Run a command and return its answer. A refusal without a number becomes status 400, because the caller must
    act."""
    try:
        return await api.cluster.do_named(command, given, call.who)
    except Refused as error:
        if error.code != 1000:
            raise
        raise failure(1000, error.message, status=400) from error


def cluster_command(
    command: str, action: str = "cluster:read", given: MakeArguments = no_arguments
) -> Handler:
    """An operation that runs a command for the whole cluster."""

    async def answer(call: Call, api: Api) -> Answer:
        demand_on_all_nodes(call, api, action)
        return envelope.data_result(await run_command(call, api, command, given(call.values)))

    return answer


def node_command(command: str, given: MakeArguments = no_arguments) -> Handler:
    """An operation that runs a command on the node in the path."""

    async def answer(call: Call, api: Api) -> Answer:
        node = call["node_id"]
        call.rights.demand("cluster:restart", {"node:id": (node,)})
        return envelope.data_result(
            await run_command(call, api, command, {**given(call.values), "node": node}),
            f"{command}: {node}",
        )

    return answer


async def drift(call: Call, api: Api) -> Answer:
    """Differences between nodes; `all` includes the expected ones."""
    demand_on_all_nodes(call, api, "cluster:read")
    found = await run_command(call, api, "drift", {})
    if not call["all"]:
        for kind in ("settings", "files"):
            found = {**found, kind: [each for each in found[kind] if not each["may"]]}
    return envelope.data_result(found)


FILES: dict[str, tuple[str, str]] = {
    "rules": ("rules:read", "rule:file"),
    "decoders": ("decoders:read", "decoder:file"),
    "lists": ("lists:read", "list:file"),
}


async def drift_diff(call: Call, api: Api) -> Answer:
    """The difference between a node's file and the cluster's. It needs the right to read the file."""
    demand_on_all_nodes(call, api, "cluster:read")
    path = call["file"]
    kind, parts = kind_of(path), path.split("/")
    if kind == "groups":
        call.rights.demand("group:read", {"group:id": (parts[2],)})
    elif kind in FILES:
        action, resource = FILES[kind]
        call.rights.demand(action, {resource: (parts[-1],)})
    given = {"node": call["node"], "file": path}
    return envelope.data_result(await run_command(call, api, "drift_diff", given))


async def journal(call: Call, api: Api) -> Answer:
    """The journal of changes, newest first."""
    call.rights.demand("security:read_config")
    found = await run_command(call, api, "journal", {})
    if call["kind"]:
        found = [each for each in found if each["kind"] in call["kind"]]
    page = list_page(found, list_options(call.values), SHAPE_OF_CHANGES, call.at)
    return envelope.list_result(page.items, None, CHANGES, page.total)


async def versions(call: Call, api: Api) -> Answer:
    """The versions of the pushed configuration, newest first, without their texts."""
    demand_on_all_nodes(call, api, "cluster:read")
    rows = await run_command(call, api, "config_history", {})
    found = [{name: value for name, value in row.items() if name != "text"} for row in rows]
    page = list_page(found, list_options(call.values), SHAPE_OF_VERSIONS, call.at)
    return envelope.list_result(page.items, None, VERSIONS, page.total)


async def version_diff(call: Call, api: Api) -> Answer:
    """The changes in one version. It contains no secrets, because they are never pushed."""
    demand_on_all_nodes(call, api, "cluster:read")
    number = int(call["version"])
    found = await run_command(call, api, "config_diff", {"new": number})
    return envelope.data_result({"version": number, "diff": found["text"]})


drain = node_command("drain", arguments_named("force"))
undrain = node_command("undrain")
promote = node_command("promote")
step_down = cluster_command("step_down", "cluster:restart")
rebalance = cluster_command("rebalance", "cluster:restart", arguments_named("dry_run", "tolerance"))
history = cluster_command("history", given=arguments_named("minutes"))
topology = cluster_command("cluster_status")
failover = cluster_command("failover")
