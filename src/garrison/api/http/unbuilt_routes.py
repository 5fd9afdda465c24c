"""Operations that this version does not support. They check the token and the right, and then answer 501.

Source: spec/api.md appendix A.
"""

from __future__ import annotations

from garrison.api.http import formats
from garrison.api.http.parameters import Parameter
from garrison.api.http.routes import Route, route

_TABLE = """
PUT /agents/upgrade agent:upgrade
PUT /agents/upgrade_custom agent:upgrade
GET /agents/upgrade_result agent:upgrade
GET /agents/{agent_id}/daemons/stats agent:read
PUT /syscheck syscheck:run
GET /syscheck/{agent_id} syscheck:read
DELETE /syscheck/{agent_id} syscheck:clear
GET /syscheck/{agent_id}/last_scan syscheck:read
PUT /rootcheck rootcheck:run
GET /rootcheck/{agent_id} rootcheck:read
DELETE /rootcheck/{agent_id} rootcheck:clear
GET /rootcheck/{agent_id}/last_scan rootcheck:read
GET /sca/{agent_id} sca:read
GET /sca/{agent_id}/checks/{policy_id} sca:read
GET /ciscat/{agent_id}/results ciscat:read
GET /tasks/status task:status
DELETE /experimental/rootcheck rootcheck:clear
DELETE /experimental/syscheck syscheck:clear
GET /experimental/ciscat/results ciscat:read
"""
_INVENTORY = (
    "browser_extensions groups hardware hotfixes netaddr netiface netproto os packages ports processes services "
    "users"
)
_EXPERIMENTAL = "hardware hotfixes netaddr netiface netproto os packages ports processes"
_MITRE = "groups metadata mitigations references software tactics techniques"

_FORMS = {"agent_id": formats.AGENT_ID, "policy_id": formats.NAMES}


def unbuilt_routes() -> list[Route]:
    """The operations in the order of the appendix."""
    lines = _TABLE.strip().splitlines()
    lines += [f"GET /syscollector/{{agent_id}}/{each} syscollector:read" for each in _INVENTORY.split()]
    lines += [f"GET /experimental/syscollector/{each} syscollector:read" for each in _EXPERIMENTAL.split()]
    lines += [f"GET /mitre/{each} mitre:read" for each in _MITRE.split()]
    return [_route(*line.split()) for line in lines]


def _route(method: str, path: str, action: str) -> Route:
    names = [part[1:-1] for part in path.split("/") if part.startswith("{")]
    declared = [Parameter(name=name, form=_FORMS[name], required=True) for name in names]
    return route(
        f"{method} {path}",
        action,
        "not built yet",
        path=declared,
        is_experimental=path.startswith("/experimental"),
        allows_any_query=True,
    )
