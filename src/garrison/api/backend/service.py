"""Builds and runs the HTTP API of a node."""

from __future__ import annotations

import asyncio
import logging
import os
import ssl
import sys
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from msgspec import structs

from garrison.access.store import SecurityStore
from garrison.agent.config_reader import detect_uname
from garrison.analysis.source import Source, with_files
from garrison.api.agents.index import MAX_UPDATED, AgentIndex, agent_index_of, updated_index
from garrison.api.agents.items import AgentRow, manager_row
from garrison.api.backend.cluster_client import ApiCluster
from garrison.api.backend.configuration import ConfigurationAnswers
from garrison.api.backend.dependencies import AnswerDependencies
from garrison.api.backend.enrollment import EnrollmentAnswers
from garrison.api.backend.host_states import ClearTables, ThreadedHostStates
from garrison.api.backend.ingest import IngestAnswers, IngestPort
from garrison.api.backend.metrics import NodeFigures
from garrison.api.backend.node import NodeAnswers
from garrison.api.backend.rpc_server import answer_node
from garrison.api.backend.statistics import StatisticsAnswers
from garrison.api.backend.thread_pool import ThreadPool
from garrison.api.backend.tools import ToolAnswers
from garrison.api.http.application import Application
from garrison.api.http.http_server import HttpServer
from garrison.api.http.routes import Router
from garrison.api.http.settings import ApiSettings
from garrison.api.http.settings_reader import create_tls_context, load_settings
from garrison.api.nodes.statistics import NodeHours
from garrison.api.ports import Api
from garrison.api.route_table import all_routes
from garrison.api.ruleset.store import RulesetFiles
from garrison.api.security.accounts import Accounts
from garrison.cluster.audit.commands import AuditCommands
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.nodes import OwnStatus, ReloadOutcome
from garrison.config.model import RulesetConfig
from garrison.coordination.dispatcher import API_CALL
from garrison.core import version
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.log import OssecFormatter, add_file_handler
from garrison.core.tally import AlertCounts
from garrison.core.tasks import Stop, TaskSet, every, keep_running
from garrison.filesync.group_store import GroupStore
from garrison.filesync.sync import SharedFiles
from garrison.history.search.alert_stream import AlertStream
from garrison.history.search.rpc_server import AlertSearch
from garrison.hosts.schema import store_path
from garrison.pipeline.logtest_server import LogTestServer
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry

SAMPLE_EVERY_S = 60.0
"""Time between two samples of the node's rates and counts."""

RESTART_AFTER_S = 0.5
"""Delay before a restart, so that the answer is sent first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiDependencies:
    """The parts of the node that the API needs beyond those that commands have."""

    analysis: IngestPort
    logtest: LogTestServer | None
    status: Callable[[], OwnStatus]
    reload: Callable[[], Awaitable[ReloadOutcome]]
    read_ruleset: Callable[[], Source]
    ruleset_config: Callable[[], RulesetConfig]
    restart: Callable[[], None]
    waiting_bytes: Callable[[], int]
    alert_counts: Callable[[], AlertCounts]
    journal: AuditCommands
    alerts: AlertSearch
    clear_hosts: ClearTables
    stream: AlertStream
    make_console: Callable[[Application, ApiSettings], ConsolePort]


class ConsolePort(Protocol):
    """The web console, which runs beside the API and calls it."""

    async def run(self, context: ssl.SSLContext | None, stop: Stop) -> None:
        """Serve until `stop`."""
        ...


class LocalAgents:
    """Implements `garrison.api.ports.AgentsPort`.

    The event loop records the ids of changed agents, and the next reader updates the index. The registry and the
    status table store a change before they report it. The index is therefore never older than the recorded ids.
    """

    def __init__(
        self, registry: Registry, status_table: AgentStatusTable, manager: AgentRow, groups: GroupStore
    ) -> None:
        self.agent = registry.agent
        self.record = registry.record
        self.snapshot = registry.snapshot
        self._status_table = status_table
        self._groups = groups
        self._indexed_sums = groups.sums
        self._registry = registry
        self._manager = manager
        self._agent_index = agent_index_of(manager, (), self._recorded_status)
        self._changed_ids: deque[str] = deque()
        self._is_stale = True
        self._updating = threading.Lock()
        registry.on_change(lambda agent: self._record_change(agent.id))
        status_table.on_change(lambda before, after: self._record_change(after.id))

    def status(self, identity: str) -> AgentStatus | None:
        """The agent's connection status; None when it never connected."""
        return self._with_present_files(self._status_table.get(identity))

    def _recorded_status(self, identity: str) -> AgentStatus | None:
        """Faster than `status`, and enough for the index, which holds no times."""
        return self._with_present_files(self._status_table.by_id.get(identity))

    def _with_present_files(self, status: AgentStatus | None) -> AgentStatus | None:
        """A silent agent keeps the status of its last keepalive, although its groups may have changed since."""
        if status is None or not status.group_synced or (agent := self.agent(status.id)) is None:
            return status
        is_outdated = self._groups.sums.is_outdated(agent.groups, status.merged_sum)
        return structs.replace(status, group_synced=False) if is_outdated else status

    def _record_change(self, identity: str) -> None:
        if not self._is_stale:
            self._changed_ids.append(identity)
            self._is_stale = len(self._changed_ids) > MAX_UPDATED

    def index(self) -> AgentIndex:
        """The up-to-date index of all agents."""
        with self._updating:
            if (
                self._is_stale
                or self._agent_index.needs_rebuild
                or self._indexed_sums is not self._groups.sums
            ):
                self._is_stale, self._indexed_sums = False, self._groups.sums
                self._changed_ids.clear()
                self._agent_index = agent_index_of(
                    self._manager, self._registry.snapshot(), self._recorded_status
                )
            elif self._changed_ids:
                ids = {self._changed_ids.popleft() for _ in range(len(self._changed_ids))}
                self._agent_index = updated_index(self._agent_index, ids, self.agent, self._recorded_status)
            return self._agent_index


class LocalGroups:
    """Implements `garrison.api.ports.Groups`."""

    def __init__(self, shared: SharedFiles) -> None:
        self.groups = shared.groups
        self.group_exists = shared.group_exists
        self.contents_of = shared.group_store.contents_of
        self._shared = shared


class ApiPart:
    """The API of one node, ready to run. `ConfigError` when `api.yaml` has faults."""

    def __init__(
        self, parts: CommandDependencies, deps: ApiDependencies, clock: Clock, entropy: Entropy
    ) -> None:
        root = parts.home.root
        self._clock = clock
        self._deps = deps
        self._parts = parts
        self._task_set = TaskSet("api")
        self.settings = load_settings(root)
        self.store = SecurityStore(
            parts.link,
            root,
            self.settings.security,
            clock,
            entropy,
            parts.lease.is_held,
            _show_first_passwords,
        )
        shared = AnswerDependencies(
            home=parts.home,
            config=parts.config,
            settings=self.settings,
            node_name=parts.link.node_name,
            clock=clock,
            shared=parts.shared,
            logtest=deps.logtest,
            hours=NodeHours(),
            status=deps.status,
            figures=NodeFigures(parts, deps.status, deps.alert_counts, deps.waiting_bytes, clock).now,
            reload=deps.reload,
            read_ruleset=deps.read_ruleset,
            restart=self._restart_soon,
        )
        self._statistics = StatisticsAnswers(shared)
        self.cluster = ApiCluster(parts, deps.journal, self._read_ruleset_with, deps.logtest)
        topics = NodeAnswers(shared), ConfigurationAnswers(shared), EnrollmentAnswers(shared)
        parts.dispatcher.add(*topics, IngestAnswers(deps.analysis, clock), self._statistics, self.cluster)
        parts.link.serve(API_CALL, partial(answer_node, parts.dispatcher))
        uname = detect_uname(f"v{version.PROTOCOL}")
        installed_at = min((path.stat().st_mtime for path in (root / "etc").iterdir()), default=0.0)
        manager = manager_row(parts.host_name, parts.link.node_name, uname, installed_at)
        api = Api(
            home=parts.home,
            settings=self.settings,
            clock=clock,
            accounts=Accounts(self.store, self.settings, clock, entropy),
            agents=LocalAgents(parts.registry, parts.status_table, manager, parts.shared.group_store),
            thread_pool=ThreadPool(),
            groups=LocalGroups(parts.shared),
            cluster=self.cluster,
            ruleset=RulesetFiles(root, deps.ruleset_config),
            alerts=deps.alerts,
            hosts=ThreadedHostStates(store_path(root), deps.clear_hosts),
            stream=deps.stream,
        )
        self.application = Application(Router(all_routes()), api)
        parts.dispatcher.add(ToolAnswers(self.application))
        self.server = HttpServer(self.application, self.settings, root, clock)
        self.application.connections = self.server.port.connection_limit.open
        self._console = (
            deps.make_console(self.application, self.settings)
            if self.settings.get("console.enabled")
            else None
        )
        add_file_handler(
            logging.getLogger("garrison.api"), root / "logs/api.log", OssecFormatter("wazuh-apid")
        )

    async def run(self, stop: Stop) -> None:
        """Serve until `stop`."""
        self._task_set.start(
            keep_running(self._clock, self.store.run, stop, name="security"), name="security"
        )
        self._task_set.start(
            every(self._clock, SAMPLE_EVERY_S, self._statistics.sample, stop, name="hours"), name="hours"
        )
        if self._console is not None:
            # Start the console first, because the first caller creates the certificate that both share.
            context = await asyncio.to_thread(self._make_tls_context)
            self._task_set.start(self._console.run(context, stop), name="console")
        try:
            await self.server.run(stop)
        finally:
            await self._task_set.end()

    def _make_tls_context(self) -> ssl.SSLContext | None:
        return create_tls_context(self._parts.home.root, self.settings, self._clock.now())

    def _restart_soon(self) -> None:
        self._task_set.start(self._restart(), name="restart")

    async def _restart(self) -> None:
        await self._clock.sleep(RESTART_AFTER_S)
        self._deps.restart()

    def _read_ruleset_with(self, path: str, content: bytes | None) -> Source:
        """The ruleset's source with this content of one file."""
        return with_files(self._deps.read_ruleset(), {path: content})


def _show_first_passwords(passwords: dict[str, str]) -> None:
    """Show the first users' passwords once on a terminal; never write them to a log."""
    if "GARRISON_BACKGROUND" not in os.environ and sys.stderr.isatty():
        for name, password in passwords.items():
            print(f"API user {name}, password {password}", file=sys.stderr)
