"""The operations under /, /cluster and /manager. Source: docs/protocol/http-api.md 2.1, 2.4, 2.5, 3."""

from __future__ import annotations

from garrison.api.agents.routes import COMPONENT, CONFIGURATION, NODE, RAW
from garrison.api.http import formats
from garrison.api.http.parameters import Parameter, build_list_parameters, flag_parameter
from garrison.api.http.routes import OCTETS, RESULT_ENVELOPE, XML, Body, Handler, Route, route
from garrison.api.nodes import log_lines, node_list_views
from garrison.api.nodes import node_views as views
from garrison.api.nodes.node_views import make_local_node_handler, make_named_node_handler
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
    *build_list_parameters(max_limit=log_lines.MAX_LIMIT),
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
"""The read-only API endpoints that query a single node.

Each entry is (path suffix, RPC request type, query parameters, plural noun for the result message, is_deprecated).
"""


def build_node_routes() -> list[Route]:
    """Return the routes of `GET /` and of all endpoints under /manager and /cluster."""
    routes = [route("GET /", "", "who answers", views.get_api_info, has_time_limit=False)]
    for path_suffix, request_type, query, plural_noun, is_deprecated in _NODE_QUERIES:
        extra_parameters = [flag_parameter("distinct")] if path_suffix == "configuration" else []
        types = (RESULT_ENVELOPE, XML) if RAW in query else (RESULT_ENVELOPE,)
        routes.append(
            route(
                f"GET /manager/{path_suffix}",
                "manager:read",
                f"{plural_noun} of this node",
                make_local_node_handler(request_type, plural_noun),
                query=[*query, *extra_parameters],
                content_types=types,
                is_deprecated=is_deprecated,
            )
        )
        routes.append(
            route(
                f"GET /cluster/{{node_id}}/{path_suffix}",
                "cluster:read",
                f"{plural_noun} of a node",
                make_named_node_handler(request_type, plural_noun),
                path=[NODE],
                query=query,
                content_types=types,
                is_deprecated=is_deprecated,
            )
        )
    return [*routes, *_build_manager_routes(), *_build_cluster_routes()]


def _build_running_config_route(
    path_prefix: str, rbac_action: str, handler: Handler, path_parameters: list[Parameter]
) -> Route:
    line = f"GET {path_prefix}/configuration/{{component}}/{{configuration}}"
    return route(
        line,
        rbac_action,
        "running configuration of its services",
        handler,
        path=[*path_parameters, COMPONENT, CONFIGURATION],
    )


def _build_manager_routes() -> list[Route]:
    restart_actions = "manager:read manager:restart"
    return [
        _build_running_config_route("/manager", "manager:read", views.make_running_config_handler(True), []),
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
            make_local_node_handler(ValidateConfiguration, "configurations"),
        ),
        route(
            "PUT /manager/restart",
            restart_actions,
            "restart this node",
            views.restart_local_node,
            status=202,
            has_time_limit=False,
        ),
        route(
            "PUT /manager/analysisd/reload",
            restart_actions,
            "load changed rules",
            views.make_local_reload_handler(),
        ),
        route("GET /manager/api/config", "manager:read_api_config", "its api.yaml", views.get_api_config),
        route(
            "GET /manager/version/check",
            "",
            "updates are never checked",
            views.get_update_check_status,
            query=[flag_parameter("force_query")],
        ),
    ]


def _build_cluster_routes() -> list[Route]:
    read, restart_actions, nodes_query = "cluster:read", "cluster:read cluster:restart", [NODES]
    kind = Parameter(name="type", choices=("master", "worker"))
    return [
        route(
            "GET /cluster/status",
            "cluster:status",
            "whether there is a cluster",
            node_list_views.get_cluster_status,
        ),
        route("GET /cluster/local/info", read, "this node", node_list_views.get_local_node_info),
        route(
            "GET /cluster/local/config", read, "its cluster section", node_list_views.get_local_cluster_config
        ),
        route(
            "GET /cluster/nodes",
            read,
            "the nodes",
            node_list_views.list_nodes,
            query=[NODES, kind, *build_list_parameters()],
        ),
        route(
            "GET /cluster/healthcheck",
            read,
            "health of the nodes",
            node_list_views.get_cluster_node_health,
            query=nodes_query,
        ),
        route(
            "GET /cluster/ruleset/synchronization",
            read,
            "whether the nodes have the master's rules",
            node_list_views.get_ruleset_sync_status,
            query=nodes_query,
        ),
        route(
            "GET /cluster/api/config",
            "cluster:read_api_config",
            "their api.yaml",
            node_list_views.api_config_nodes,
            query=nodes_query,
        ),
        route(
            "GET /cluster/configuration/validation",
            read,
            "faults in the configuration of nodes",
            node_list_views.validate_nodes,
            query=nodes_query,
        ),
        route(
            "PUT /cluster/restart",
            restart_actions,
            "restart nodes",
            node_list_views.restart_nodes,
            query=nodes_query,
            status=202,
            has_time_limit=False,
        ),
        route(
            "PUT /cluster/analysisd/reload",
            restart_actions,
            "load changed rules",
            node_list_views.reload_nodes,
            query=nodes_query,
        ),
        _build_running_config_route(
            "/cluster/{node_id}", read, views.make_running_config_handler(False), [NODE]
        ),
        route(
            "PUT /cluster/{node_id}/configuration",
            "cluster:update_config",
            "another ossec.conf",
            views.make_config_upload_handler(False),
            path=[NODE],
            body=UPLOAD,
        ),
    ]
