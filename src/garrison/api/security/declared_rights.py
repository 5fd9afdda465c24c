"""The check of the rights that a route declares, before its operation runs. Pure.

an action without a resource          allowed, or error 4000
an action on a resource in the path   allowed on this resource, or error 4000
  (`/agents/{agent_id}/key`)
an action on other resources          passes: the operation leaves out resources that the caller may not see,
  (`GET /agents`)                     and refuses a list of which every item is denied
"""

from __future__ import annotations

from garrison.access.rights_table import ACTIONS, NONE
from garrison.api.agents.views import get_agent_rbac_attributes
from garrison.api.http.routes import Call, Route
from garrison.api.ports import Api

EXTENSION_PATH_PREFIX = "/x/"
"""The path prefix of the endpoints that Garrison adds to Wazuh's API.

These endpoints cannot report that RBAC hid every result, so the permission is checked before the handler runs.
"""

UNKNOWN_NODE = "unknown-node"


def require_route_permissions(call: Call, api: Api, route: Route) -> None:
    """Raise API error 4000 unless the caller may perform the RBAC actions that the route declares."""
    path_parameter_names = {parameter.name for parameter in route.path_values}
    for action in route.actions:
        kinds = ACTIONS[action][1]
        path_kinds = [kind for kind in kinds if _get_path_parameter_name(kind) in path_parameter_names]
        if kinds == NONE:
            call.rights.require_permission(action)
        elif route.path.startswith(EXTENSION_PATH_PREFIX):
            call.rights.require_permission_on_any_resource(action)
        for kind in path_kinds:
            resource_id = call[_get_path_parameter_name(kind)]
            call.rights.require_permission(
                action,
                get_agent_rbac_attributes(api, resource_id) if kind == "agent:id" else {kind: (resource_id,)},
            )


def _get_path_parameter_name(resource_type: str) -> str:
    """Return the name of the path parameter for an RBAC resource type: `agent_id` for `agent:id`, and `filename` for
    every file type.
    """
    return "filename" if resource_type.endswith(":file") else resource_type.replace(":", "_")


def get_node_name_for_error_response(call: Call, api: Api, route: Route) -> str:
    """Return the node name to report in an error response, or `unknown-node` if the caller may not see that node.

    Paths under /manager and /events report the local node. All other paths report the master.
    """
    cluster = api.cluster
    name = next((node.name for node in cluster.list_live_nodes() if node.type == "master"), cluster.name)
    if route.path.startswith(("/manager", "/events")):
        name = cluster.name
    return name if call.rights.allows("cluster:read", {"node:id": (name,)}) else UNKNOWN_NODE
