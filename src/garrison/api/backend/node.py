"""Handles API requests about the node itself: its services, log and ruleset, and its restart and reload."""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import time
import uuid
from pathlib import Path
from typing import Any

from garrison.api.backend.dependencies import HandlerDependencies, build_item_list
from garrison.api.http.listing import ListOptions, build_list_page
from garrison.api.nodes import log_lines
from garrison.api.rpc import (
    DescribeManager,
    DigestRuleset,
    ItemList,
    ListDaemons,
    LogItems,
    Readiness,
    ReadLog,
    ReloadManager,
    RestartManager,
    RunLogTest,
    ShowApiSettings,
    ShowReadiness,
    SummarizeLog,
)
from garrison.config.uploaded import MAX_SHOWN_DIAGNOSTICS, summarize_diagnostics
from garrison.coordination.dispatcher import handler
from garrison.core import version
from garrison.core.errors import ConfigError, Refused
from garrison.core.rpc import Acknowledged, Document, encode, to_json_values, validate_and_convert
from garrison.pipeline import logtest
from garrison.pipeline.logtest import BadRequest

SERVICES = (
    "wazuh-agentlessd wazuh-analysisd wazuh-authd wazuh-csyslogd wazuh-monitord wazuh-execd wazuh-integratord "
    "wazuh-logcollector wazuh-maild wazuh-remoted wazuh-reportd wazuh-syscheckd wazuh-clusterd wazuh-modulesd wazuh-db "
    "wazuh-apid wazuh-dbd"
)


class NodeHandlers:
    """Handlers for API requests about this node: status, logs, log test, restart and reload."""

    def __init__(self, deps: HandlerDependencies) -> None:
        self._deps = deps

    @handler
    async def _list_daemons(self, request: ListDaemons) -> ItemList:
        running = {part.name for part in self._deps.status().parts if part.running}
        running |= {"wazuh-execd", "wazuh-modulesd", "wazuh-apid"}
        return build_item_list(
            [{name: "running" if name in running else "stopped" for name in SERVICES.split()}]
        )

    @handler
    async def _get_readiness(self, request: ShowReadiness) -> Readiness:
        status = self._deps.status()
        if fault := status.start_fault or status.disk_fault:
            return Readiness(reasons=[fault])
        return Readiness(reasons=[] if status.ready and status.open else status.closed or ["it is starting"])

    @handler
    async def _get_manager_info(self, request: DescribeManager) -> ItemList:
        local = time.localtime(self._deps.clock.now().timestamp())
        node_info = {
            "path": str(self._deps.home.root),
            "version": f"v{version.PROTOCOL}",
            "type": "server",
            "max_agents": "unlimited",
            "openssl_support": "yes",
            "tz_offset": time.strftime("%z", local),
            "tz_name": time.strftime("%Z", local),
            "uuid": str(uuid.uuid5(uuid.NAMESPACE_DNS, self._deps.config.cluster.name)),
        }
        return build_item_list([node_info])

    @handler
    async def _get_api_config(self, request: ShowApiSettings) -> Document:
        return dict(self._deps.settings.api)

    @handler
    async def _restart(self, request: RestartManager) -> Acknowledged:
        self._deps.restart()
        return Acknowledged()

    @handler
    async def _reload_config_and_ruleset(self, request: ReloadManager) -> ItemList:
        try:
            outcome = await self._deps.reload()
        except ConfigError as error:
            raise Refused(summarize_diagnostics(error.faults), 1914) from error
        lines = list(outcome.faults[:MAX_SHOWN_DIAGNOSTICS])
        if more := len(outcome.faults) - len(lines):
            lines.append(f"and {more} more; garrison check-rules lists them all")
        lines += [f"<{name}> needs a restart" for name in outcome.needs_restart]
        return build_item_list(lines)

    async def _read_recent_ossec_log_entries(self) -> tuple[list[dict[str, Any]], bool]:
        path = self._deps.home.ossec_log
        if not path.is_file():
            raise Refused("there is no log file", 1020)
        return await asyncio.to_thread(_read_last_log_entries, path)

    @handler
    async def _list_ossec_log_entries(self, request: ReadLog) -> LogItems:
        options = validate_and_convert(to_json_values(request), ListOptions)
        items, is_cut = await self._read_recent_ossec_log_entries()
        matching_items = log_lines.filter_log_entries(items, request.tag, request.level)
        page = build_list_page(matching_items[::-1], options, log_lines.SHAPE, self._deps.clock.now())
        return LogItems(page.items, page.total, is_cut)

    @handler
    async def _count_log_entries_by_tag_and_level(self, request: SummarizeLog) -> LogItems:
        items, is_cut = await self._read_recent_ossec_log_entries()
        counts = log_lines.count_by_tag_and_level(items)
        return LogItems(counts, len(counts), is_cut)

    @handler
    async def _get_ruleset_digest(self, request: DigestRuleset) -> str:
        files = await self._deps.shared.scan_local_digests()
        ruleset_files = sorted(pair for pair in files.items() if not pair[0].startswith("etc/shared/"))
        return hashlib.sha256(json.dumps(ruleset_files).encode()).hexdigest()

    @handler
    async def _run_log_test(self, request: RunLogTest) -> Document:
        if self._deps.logtest is None:
            raise Refused("the log test is switched off in this node (<rule_test>)", 7000)
        try:
            return await self._deps.logtest.handle_request(logtest.parse_request(encode(request)))
        except BadRequest as error:
            return logtest.error_reply(error.code, error.message)


def _read_last_log_entries(path: Path) -> tuple[list[dict[str, Any]], bool]:
    """Parse the entries at the end of a log file.

    Return the entries, and a flag that is True if the file has older lines that were not read.
    """
    with path.open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        file.seek(max(0, size - log_lines.MAX_BYTES))
        text = file.read(log_lines.MAX_BYTES).decode("utf-8", "replace")
    is_cut = size > log_lines.MAX_BYTES or len(text.splitlines()) > log_lines.MAX_LINES
    return log_lines.parse_log_entries(text), is_cut
