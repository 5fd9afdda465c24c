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
from garrison.api.http.openapi import build_openapi_document
from garrison.api.http.parameters import BodyMember, list_parameters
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
from garrison.api.vulnerabilities.former_views import legacy_vulnerability_routes
from garrison.api.vulnerabilities.views import finding_routes


def all_routes() -> tuple[Route, ...]:
    """All operations."""
    routes: list[Route] = []

    def every() -> Iterable[Route]:
        return routes

    routes += security_routes(every)
    routes += node_routes()
    routes += agent_routes()
    routes += upgrade_routes()
    routes += group_routes()
    routes += stock_host_routes()
    routes += mitre_routes()
    routes += ruleset_routes()
    routes += legacy_vulnerability_routes()
    routes += [ingest_route(), otlp_route()]
    routes += _build_extension_routes(every)
    return tuple(routes)


def _build_extension_routes(all_routes: Callable[[], Iterable[Route]]) -> list[Route]:
    """The operations that 4.x does not have."""
    return [
        route(
            "GET /x/v1/openapi.json",
            "",
            "this description",
            _make_openapi_handler(all_routes),
            content_types=(JSON,),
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
            query=[AGENTS, *list_parameters()],
        ),
        *cluster_routes(),
        *authoring_routes(),
        *job_routes(),
        *finding_routes(),
        *decision_routes(),
    ]


def _make_openapi_handler(all_routes: Callable[[], Iterable[Route]]) -> Handler:
    """An operation that returns the OpenAPI description of the routes."""

    async def describe(call: Call, api: Api) -> ApiReply:
        document: dict[str, Any] = build_openapi_document(
            all_routes(), api.settings.get("compat.api_version")
        )
        return envelope.encode_response(document, is_pretty=call["pretty"])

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
            "GET /x/v1/health",
            read,
            "whether the node answers",
            node_views.check_liveness,
            is_open_locally=True,
        ),
        route(
            "GET /x/v1/ready",
            read,
            "whether the node takes agents",
            node_views.check_readiness,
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
        route("POST /x/v1/token", "", "a new token for a valid one", session_views.renew_token),
        route("PUT /x/v1/password", "", "change your password", session_views.change_password, body=password),
    ]
