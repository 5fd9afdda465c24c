"""The operations under /, /cluster and /manager. Source: docs/protocol/http-api.md 2.1, 2.4, 2.5, 3."""

from __future__ import annotations

from garrison.api.agents.routes import COMPONENT, CONFIGURATION, NODE, RAW
from garrison.api.http import formats
from garrison.api.http.parameters import Parameter, flag_parameter, list_parameters
from garrison.api.http.routes import OCTETS, RESULT, XML, Body, Handler, Route, route
from garrison.api.nodes import log_lines, node_list_views
from garrison.api.nodes import node_views as views
from garrison.api.nodes.node_views import local_node_view, named_node_view
from garrison.api.nodes.statistics import DAEMONS
from garrison.api.rpc import (
    DescribeManager,
    ItemList,
    ListDaemons,
    ReadConfiguration,
    ReadLog,
    ShowAnalysisFigures,
    ShowChannelFigures,
    ShowDaemonFigures,
    ShowDayFigures,
    ShowHourlyMeans,
    ShowWeeklyMeans,
    SummarizeLog,
    ValidateConfiguration,
)
from garrison.core.rpc import Request

# Sections of `ossec.conf` that the API accepts. Source: docs/protocol/http-api.md 2.4.

SECTIONS = tuple(
    "active-response agentless alerts auth client client_buffer cluster command email_alerts global integration "
    "labels localfile logging remote reports rootcheck ruleset sca socket syscheck syslog_output "
    "vulnerability-detection indexer aws-s3 azure-logs cis-cat docker-listener open-scap osquery syscollector "
    "rule_test".split()
)


NODES = Parameter(name="nodes_list", form=formats.NAMES, is_list=True, default=(), about="only these nodes")
SECTION = Parameter(name="section", choices=SECTIONS)
FIELD = Parameter(name="field", form=formats.NAMES)
DATE = Parameter(name="date", form=formats.DATE)
SOME_DAEMONS = Parameter(name="daemons_list", choices=DAEMONS, is_list=True, default=())
LOGS = (
    Parameter(name="tag", form=formats.SYMBOLS),
    Parameter(name="level", choices=log_lines.LEVELS),
    *list_parameters(maximum=log_lines.MAX_LIMIT),
)
UPLOAD = Body(content_type=OCTETS)

_NODE_QUERIES: tuple[tuple[str, type[Request[ItemList]], tuple[Parameter, ...], str, bool], ...] = (
    ("status", ListDaemons, (), "states", False),
    ("info", DescribeManager, (), "particulars", False),
    ("configuration", ReadConfiguration, (SECTION, FIELD, RAW), "configurations", False),
    ("daemons/stats", ShowDaemonFigures, (SOME_DAEMONS,), "statistics", False),
    ("stats", ShowDayFigures, (DATE,), "statistics", False),
    ("stats/hourly", ShowHourlyMeans, (), "statistics", False),
    ("stats/weekly", ShowWeeklyMeans, (), "statistics", False),
    ("stats/analysisd", ShowAnalysisFigures, (), "statistics", True),
    ("stats/remoted", ShowChannelFigures, (), "statistics", True),
    ("logs", ReadLog, LOGS, "lines", False),
    ("logs/summary", SummarizeLog, (), "lines", False),
)
"""(end of the path, question, parameters, name of the result, deprecated)."""


def node_routes() -> list[Route]:
    """All operations on nodes."""
    routes = [route("GET /", "", "who answers", views.get_api_info, has_time_limit=False)]
    for end, question, query, what, is_old in _NODE_QUERIES:
        more = [flag_parameter("distinct")] if end == "configuration" else []
        types = (RESULT, XML) if RAW in query else (RESULT,)
        routes.append(
            route(
                f"GET /manager/{end}",
                "manager:read",
                f"{what} of this node",
                local_node_view(question, what),
                query=[*query, *more],
                content_types=types,
                is_deprecated=is_old,
            )
        )
        routes.append(
            route(
                f"GET /cluster/{{node_id}}/{end}",
                "cluster:read",
                f"{what} of a node",
                named_node_view(question, what),
                path=[NODE],
                query=query,
                content_types=types,
                is_deprecated=is_old,
            )
        )
    return [*routes, *_build_manager_routes(), *_build_cluster_routes()]


def _build_live_config_route(where: str, action: str, handler: Handler, path: list[Parameter]) -> Route:
    line = f"GET {where}/configuration/{{component}}/{{configuration}}"
    return route(
        line, action, "running configuration of its services", handler, path=[*path, COMPONENT, CONFIGURATION]
    )


def _build_manager_routes() -> list[Route]:
    both = "manager:read manager:restart"
    return [
        _build_live_config_route("/manager", "manager:read", views.make_live_config_handler(True), []),
        route(
            "PUT /manager/configuration",
            "manager:update_config",
            "another ossec.conf",
            views.make_config_upload_handler(True),
            body=UPLOAD,
        ),
        route(
            "GET /manager/configuration/validation",
            "manager:read",
            "faults of its configuration",
            local_node_view(ValidateConfiguration, "configurations"),
        ),
        route(
            "PUT /manager/restart",
            both,
            "restart this node",
            views.restart_local_node,
            status=202,
            has_time_limit=False,
        ),
        route("PUT /manager/analysisd/reload", both, "load changed rules", views.make_local_reload_handler()),
        route("GET /manager/api/config", "manager:read_api_config", "its api.yaml", views.get_api_config),
        route(
            "GET /manager/version/check",
            "",
            "updates are never checked",
            views.get_version_check,
            query=[flag_parameter("force_query")],
        ),
    ]


def _build_cluster_routes() -> list[Route]:
    read, both, some = "cluster:read", "cluster:read cluster:restart", [NODES]
    kind = Parameter(name="type", choices=("master", "worker"))
    return [
        route("GET /cluster/status", "cluster:status", "whether there is a cluster", node_list_views.status),
        route("GET /cluster/local/info", read, "this node", node_list_views.get_local_info),
        route("GET /cluster/local/config", read, "its cluster section", node_list_views.get_local_config),
        route(
            "GET /cluster/nodes",
            read,
            "the nodes",
            node_list_views.list_nodes,
            query=[NODES, kind, *list_parameters()],
        ),
        route(
            "GET /cluster/healthcheck", read, "health of the nodes", node_list_views.get_health, query=some
        ),
        route(
            "GET /cluster/ruleset/synchronization",
            read,
            "whether the nodes have the master's rules",
            node_list_views.get_ruleset_sync_status,
            query=some,
        ),
        route(
            "GET /cluster/api/config",
            "cluster:read_api_config",
            "their api.yaml",
            node_list_views.api_config_nodes,
            query=some,
        ),
        route(
            "GET /cluster/configuration/validation",
            read,
            "faults in the configuration of nodes",
            node_list_views.validate_nodes,
            query=some,
        ),
        route(
            "PUT /cluster/restart",
            both,
            "restart nodes",
            node_list_views.restart_nodes,
            query=some,
            status=202,
            has_time_limit=False,
        ),
        route(
            "PUT /cluster/analysisd/reload",
            both,
            "load changed rules",
            node_list_views.reload_nodes,
            query=some,
        ),
        _build_live_config_route("/cluster/{node_id}", read, views.make_live_config_handler(False), [NODE]),
        route(
            "PUT /cluster/{node_id}/configuration",
            "cluster:update_config",
            "another ossec.conf",
            views.make_config_upload_handler(False),
            path=[NODE],
            body=UPLOAD,
        ),
    ]
