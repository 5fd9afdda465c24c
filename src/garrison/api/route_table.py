"""Every operation of the API. Source: docs/protocol/http-api.md 2.15, 3."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from garrison.api.agents.lost_views import lost_agents
from garrison.api.agents.routes import AGENTS, agent_routes, group_routes
from garrison.api.agents.upgrade_views import upgrade_routes
from garrison.api.alerts.ingest_views import ingest_route, otlp_route
from garrison.api.alerts.routes import alert_routes
from garrison.api.hosts.stock_routes import stock_host_routes
from garrison.api.hosts.views import host_routes
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply
from garrison.api.http.openapi import description
from garrison.api.http.parameters import BodyMember, listing
from garrison.api.http.routes import JSON, TEXT, Body, Call, Handler, Route, route
from garrison.api.mitre.views import mitre_routes
from garrison.api.nodes import node_views
from garrison.api.nodes.cluster_routes import cluster_routes
from garrison.api.nodes.node_routes import node_routes
from garrison.api.ports import Api
from garrison.api.ruleset.authoring_routes import authoring_routes
from garrison.api.ruleset.job_views import job_routes
from garrison.api.ruleset.routes import ruleset_routes
from garrison.api.security import session_views
from garrison.api.security.routes import security_routes
from garrison.api.vulnerabilities.decision_views import decision_routes
from garrison.api.vulnerabilities.former_views import former_routes
from garrison.api.vulnerabilities.views import finding_routes


def all_routes() -> tuple[Route, ...]:
    """All operations."""
    found: list[Route] = []

    def every() -> Iterable[Route]:
        return found

    found += security_routes(every)
    found += node_routes()
    found += agent_routes()
    found += upgrade_routes()
    found += group_routes()
    found += stock_host_routes()
    found += mitre_routes()
    found += ruleset_routes()
    found += former_routes()
    found += [ingest_route(), otlp_route()]
    found += _own_routes(every)
    return tuple(found)


def _own_routes(all_routes: Callable[[], Iterable[Route]]) -> list[Route]:
    """The operations that 4.x does not have."""
    return [
        route(
            "GET /x/v1/openapi.json", "", "this description", _describer(all_routes), content_types=(JSON,)
        ),
        *alert_routes(),
        *host_routes(),
        *_monitoring_routes(),
        *_account_routes(),
        route(
            "GET /x/v1/lost-agents",
            "agent:read",
            "agents whose connection broke off",
            lost_agents,
            query=[AGENTS, *listing()],
        ),
        *cluster_routes(),
        *authoring_routes(),
        *job_routes(),
        *finding_routes(),
        *decision_routes(),
    ]


def _describer(all_routes: Callable[[], Iterable[Route]]) -> Handler:
    """An operation that returns the OpenAPI description of the routes."""

    async def describe(call: Call, api: Api) -> ApiReply:
        found: dict[str, Any] = description(all_routes(), api.settings.get("compat.api_version"))
        return envelope.answer(found, is_pretty=call["pretty"])

    return describe


def _monitoring_routes() -> list[Route]:
    read = "manager:read"
    metrics: dict[str, Any] = {
        "is_open_locally": True,
        "has_time_limit": False,
        "content_types": (TEXT,),
    }
    return [
        route("GET /metrics", read, "metrics for Prometheus", **metrics),
        route("GET /x/v1/metrics", read, "metrics for Prometheus", **metrics),
        route(
            "GET /x/v1/health", read, "whether the node answers", node_views.liveness, is_open_locally=True
        ),
        route(
            "GET /x/v1/ready",
            read,
            "whether the node takes agents",
            node_views.readiness,
            is_open_locally=True,
        ),
    ]


def _account_routes() -> list[Route]:
    password = Body(
        members=(
            BodyMember(name="current", maximum=256, required=True),
            BodyMember(name="password", maximum=256, required=True),
        )
    )
    return [
        route("POST /x/v1/token", "", "a new token for a valid one", session_views.renew),
        route("PUT /x/v1/password", "", "change your password", session_views.change_password, body=password),
    ]
