"""The HTTP API of a node and its console."""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING

from garrison.cluster.commands import CommandDependencies
from garrison.node.config_reload import read_ruleset

if TYPE_CHECKING:
    from garrison.api.backend.service import ApiPart
    from garrison.api.http.application import Application
    from garrison.api.http.settings import ApiSettings
    from garrison.console.http_server import ConsoleServer
    from garrison.node.assemble import Node

log = logging.getLogger(__name__)


def make_api(node: Node, command_deps: CommandDependencies) -> ApiPart | None:
    """Return the API; None without `api.yaml`.

    A node with an issued identity serves no API, because it must not hold the key of the API's tokens.
    """
    if not node.home.api_yaml.is_file():
        return None
    if node.is_restricted:
        log.warning("The API is not served on nodes with an issued identity: ask another node")
        return None
    from garrison.api.backend.service import ApiDependencies, ApiPart

    def make_console(application: Application, settings: ApiSettings) -> ConsoleServer:
        # Imported here, because templates and languages take some megabytes.
        from garrison.node.console import console_server

        return console_server(application, settings, node.node_name, node.clock, node.entropy)

    deps = ApiDependencies(
        analysis=node.event_journals,
        logtest=node.logtest,
        status=node.status.status,
        reload=node.config_reload.reload,
        read_ruleset=partial(read_ruleset, node.home),
        ruleset_config=lambda: node.config_reload.in_use.ruleset,
        restart=node.restart,
        waiting_bytes=lambda: node.analysis.outputs.pending_bytes,
        alert_counts=node.analysis.outputs.counts,
        journal=node.journal,
        alerts=node.alert_search,
        clear_hosts=node.hosts.clear,
        stream=node.alert_stream,
        make_console=make_console,
    )
    return ApiPart(command_deps, deps, node.clock, node.entropy)
