"""The check of the rights that a route declares, before its operation runs. Pure.

an action without a resource          allowed, or error 4000
an action on a resource in the path   allowed on this resource, or error 4000
  (`/agents/{agent_id}/key`)
an action on other resources          passes: the operation leaves out resources that the caller may not see,
  (`GET /agents`)                     and refuses a list of which every item is denied
"""

from __future__ import annotations

from garrison.access.rights_table import ACTIONS, NONE
from garrison.api.agents.views import facts_of
from garrison.api.http.routes import Call, Route
from garrison.api.ports import Api

OWN = "/x/"
"""Prefix of our own operations. Their answers cannot express "nothing visible", so the right is needed at once."""

UNKNOWN_NODE = "unknown-node"


def require_declared_rights(call: Call, api: Api, route: Route) -> None:
    """Error 4000 unless the caller has the rights that the route declares."""
    named = {parameter.name for parameter in route.path_values}
    for action in route.actions:
        kinds = ACTIONS[action][1]
        things = [kind for kind in kinds if _get_path_parameter_name(kind) in named]
        if kinds == NONE:
            call.rights.require(action)
        elif route.path.startswith(OWN):
            call.rights.require_on_any_resource(action)
        for kind in things:
            thing = call[_get_path_parameter_name(kind)]
            call.rights.require(action, facts_of(api, thing) if kind == "agent:id" else {kind: (thing,)})


def _get_path_parameter_name(kind: str) -> str:
    """The path parameter for a kind of resource: `agent_id` for `agent:id`, `filename` for each kind of file."""
    return "filename" if kind.endswith(":file") else kind.replace(":", "_")


def find_answering_node(call: Call, api: Api, route: Route) -> str:
    """The node that answers the route, as far as the caller may see it.

    This node answers for itself, the master for everything else.
    """
    cluster = api.cluster
    name = next((node.name for node in cluster.nodes() if node.type == "master"), cluster.name)
    if route.path.startswith(("/manager", "/events")):
        name = cluster.name
    return name if call.rights.allows("cluster:read", {"node:id": (name,)}) else UNKNOWN_NODE
