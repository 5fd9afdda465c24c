"""One node, assembled from its configuration: this is the place where all parts meet.

Each part is one row of `Node` and is built when it is first used. `garrison.node.service` starts and stops the parts.
"""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from garrison.cluster.admission.service import Admission
from garrison.cluster.audit.commands import AuditCommands
from garrison.cluster.audit.store import AuditLog
from garrison.cluster.balance.load_report import LoadReport
from garrison.cluster.balance.service import Balancer
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.control.delivery_client import Delivery
from garrison.cluster.control.master_proxy import MasterProxy
from garrison.cluster.control.server import ControlServer
from garrison.cluster.drain.service import Draining
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.joining.origin_store import load_origin
from garrison.cluster.joining.service import Joining
from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.members.service import Membership
from garrison.cluster.network.own_entry_watch import OwnEntryWatch
from garrison.cluster.network.placement import Placement, placement_of
from garrison.cluster.recovery.backup_commands import BackupCommands
from garrison.cluster.recovery.commands import RecoveryCommands
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.status.agent_watch import AgentWatch
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.cluster.status.old_agents import OldAgents
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.reader import Loaded
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.gateway.server import Gateway
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.lease import Lease
from garrison.coordination.nats.server import NatsServer
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.limits.budget import Budget
from garrison.core.rpc import Via
from garrison.core.tasks import Stop
from garrison.enrollment.server import EnrollmentServer
from garrison.filesync.sync import SharedFiles
from garrison.history.copies.service import HistoryCopies
from garrison.history.keeper import HistoryKeeper
from garrison.history.rehearsal.node_jobs import NodeJobs
from garrison.history.search.alert_stream import AlertStream
from garrison.history.search.rpc_server import AlertSearch
from garrison.hosts.replication.service import HostStates
from garrison.ingest.sender_budgets import node_budget
from garrison.ingest.server import AgentServer
from garrison.ingest.syslog_server import SyslogServer
from garrison.node import cluster_data, cluster_duties
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.node.agent_services import make_agent_server, make_enrollment
from garrison.node.analysis import Analysis, context_of
from garrison.node.api import make_api
from garrison.node.command_sets import command_dependencies, make_command_sets, make_recovery
from garrison.node.config_reload import ConfigReload, read_ruleset
from garrison.node.duties import SupervisedParts
from garrison.node.engine_connection import make_engine, make_link
from garrison.node.group_faults import GroupFaults
from garrison.node.host_states import make_host_states, make_vulnerabilities, state_sources
from garrison.node.jobs import make_jobs
from garrison.node.parts import LazyPart, build_all
from garrison.node.status import NodeStatus
from garrison.outputs.service import OutputSet
from garrison.pipeline.event_counts_store import EventCounts, KillLoss
from garrison.pipeline.logtest import LogTestSessions
from garrison.pipeline.logtest_server import LogTestServer
from garrison.pipeline.response_sender import ResponseSender, table_of
from garrison.pipeline.wal_replay import NodeWals
from garrison.processes.acceptor.client import AcceptorPool
from garrison.processes.limits import ProcessPlan, plan_processes
from garrison.processes.limits_reader import read_limits
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry
from garrison.vulnerabilities.service import VulnerabilityService

if TYPE_CHECKING:
    from garrison.api.backend.service import ApiPart


def _make_analysis(node: Node) -> Analysis:
    return Analysis(
        node.config,
        node.home,
        node.host_name,
        node.status_table,
        node.event_counts,
        node.clock,
        node.entropy,
        has_process=bool(node.plan.analyzers),
    )


def _make_event_journals(node: Node) -> NodeWals:
    mode, analysis = node.config.internal.garrison_event_journal, node.analysis
    return NodeWals(node.home, mode, analysis.pipeline, node.registry.agent, analysis.ban, node.clock)


def _count_kill_loss(node: Node) -> KillLoss:
    unwritten = node.event_counts.begin()
    return KillLoss(max(0, unwritten - node.event_journals.recover()), node.clock.monotonic())


def _make_responding(node: Node) -> ResponseSender:
    delivery = Delivery(node.link, node.status_table, node.agents)
    return ResponseSender(node.home.root, delivery, node.status_table, node.clock, node.restart)


def _make_syslog(node: Node) -> list[SyslogServer]:
    remotes = [remote for remote in node.config.remotes if remote.connection == "syslog"]
    return [
        SyslogServer(each, node.config.internal, node.event_journals, node.clock, node.event_budget)
        for each in remotes
    ]


def _make_logtest(node: Node) -> LogTestServer | None:
    if not node.config.rule_test.enabled:
        return None
    context = context_of(node.config, node.host_name, node.status_table)
    sessions = LogTestSessions(node.config.rule_test, node.host_name.encode(), context)
    path, read = node.home.logtest_socket, partial(read_ruleset, node.home)
    return LogTestServer(path, sessions, read, node.clock, node.entropy)


class Node:
    """All parts of one node, connected to each other."""

    def __init__(self, home: Home, loaded: Loaded[ManagerConfig], clock: Clock, entropy: Entropy) -> None:
        self.home = home
        self.config = loaded.config
        self.clock = clock
        self.entropy = entropy
        self.host_name = os.uname().nodename
        self.stop = Stop()
        self.restart_requested = False
        self.is_ready = False
        self.duties = SupervisedParts(clock)
        self.loaded = loaded
        self.instance = entropy.bytes(8).hex()
        self.origin = load_origin(home)  # before the parts, which overwrite the certificates
        self.building: list[str] = []
        build_all(self)
        self._connect_parts()
        self._serve_commands()

    # Data of the cluster
    placement: LazyPart[Placement] = LazyPart(lambda node: placement_of(node.config, node.home, node.entropy))
    cluster_keys: LazyPart[ClusterKeys] = LazyPart(
        lambda node: ClusterKeys(node.home, node.placement, node.entropy, lambda: node.engine)
    )
    engine: LazyPart[NatsServer | None] = LazyPart(
        lambda node: make_engine(
            node.config, node.home, node.placement, node.cluster_keys.credentials, node.clock, node.entropy
        )
    )
    link: LazyPart[EngineLink] = LazyPart(
        lambda node: make_link(
            node.config, node.placement, node.cluster_keys.credentials, node.clock, node.entropy
        )
    )
    restricted_nodes: LazyPart[RestrictedNodeStore] = LazyPart(cluster_data.make_restricted_nodes)
    presence: LazyPart[Presence] = LazyPart(cluster_data.make_presence)
    status_table: LazyPart[AgentStatusTable] = LazyPart(
        lambda node: AgentStatusTable(
            node.link, node.node_name, node.clock, node.restricted_nodes.is_restricted
        )
    )
    registry: LazyPart[Registry] = LazyPart(cluster_data.make_registry)
    lease: LazyPart[Lease] = LazyPart(cluster_data.make_lease)
    dispatcher: LazyPart[Dispatcher] = LazyPart(lambda node: Dispatcher(node.link, node.lease, node.clock))
    shared: LazyPart[SharedFiles] = LazyPart(cluster_data.make_shared_files)
    known_nodes: LazyPart[KnownNodes] = LazyPart(
        lambda node: KnownNodes(
            node.link, node.presence, node.clock, node.home.known_nodes, node.lease.is_held
        )
    )
    drains: LazyPart[DrainMarks] = LazyPart(
        lambda node: DrainMarks(node.link, node.clock, node.home.drain_mark)
    )
    master_proxy: LazyPart[MasterProxy | None] = LazyPart(
        lambda node: MasterProxy(node.dispatcher) if node.is_restricted else None
    )
    coordinator: LazyPart[AgentCoordinator] = LazyPart(cluster_data.make_coordinator)
    gateway: LazyPart[Gateway | None] = LazyPart(cluster_data.open_gateway)

    # Events and agents
    event_counts: LazyPart[EventCounts] = LazyPart(lambda node: EventCounts(node.home.root))
    killed: LazyPart[KillLoss] = LazyPart(_count_kill_loss)
    event_journals: LazyPart[NodeWals] = LazyPart(_make_event_journals)
    event_budget: LazyPart[Budget] = LazyPart(lambda node: node_budget(node.config.global_.eps))
    plan: LazyPart[ProcessPlan] = LazyPart(lambda node: plan_processes(read_limits(), node.config.internal))
    analysis: LazyPart[Analysis] = LazyPart(_make_analysis)
    agents: LazyPart[AgentServer | AcceptorPool | None] = LazyPart(make_agent_server)
    acceptor_pool: LazyPart[AcceptorPool | None] = LazyPart(
        lambda node: node.agents if isinstance(node.agents, AcceptorPool) else None
    )
    responding: LazyPart[ResponseSender] = LazyPart(_make_responding)
    hosts: LazyPart[HostStates] = LazyPart(make_host_states)
    config_reload: LazyPart[ConfigReload] = LazyPart(lambda node: ConfigReload(node, node.loaded))
    pushed: LazyPart[PushedConfig] = LazyPart(
        lambda node: PushedConfig(node.link, node.home, node.clock, node.config_reload.apply_pushed)
    )
    syslog: LazyPart[list[SyslogServer]] = LazyPart(_make_syslog)
    enrollment: LazyPart[EnrollmentServer | None] = LazyPart(
        lambda node: make_enrollment(node, node.master_proxy)
    )

    # Duties in the cluster
    admission: LazyPart[Admission | None] = LazyPart(cluster_duties.make_admission)
    draining: LazyPart[Draining] = LazyPart(cluster_duties.make_draining)
    membership: LazyPart[Membership] = LazyPart(cluster_duties.make_membership)
    joining: LazyPart[Joining] = LazyPart(cluster_duties.make_joining)
    own_entry: LazyPart[OwnEntryWatch] = LazyPart(cluster_duties.make_own_entry_watch)
    balancer: LazyPart[Balancer] = LazyPart(cluster_duties.make_balancer)
    group_faults: LazyPart[GroupFaults] = LazyPart(lambda node: GroupFaults(node.home, node.lease.is_held))
    load: LazyPart[LoadReport] = LazyPart(cluster_duties.make_load_report)
    watch: LazyPart[AgentWatch] = LazyPart(cluster_duties.make_agent_watch)
    old_agents: LazyPart[OldAgents] = LazyPart(cluster_duties.make_old_agents)

    # Tools
    status: LazyPart[NodeStatus] = LazyPart(lambda node: NodeStatus(node, node.killed))
    logtest: LazyPart[LogTestServer | None] = LazyPart(_make_logtest)
    command_deps: LazyPart[CommandDependencies] = LazyPart(command_dependencies)
    journal: LazyPart[AuditCommands] = LazyPart(
        lambda node: AuditCommands(node.command_deps, AuditLog(node.link, node.entropy), node.clock)
    )
    vulnerabilities: LazyPart[VulnerabilityService] = LazyPart(make_vulnerabilities)
    jobs: LazyPart[NodeJobs] = LazyPart(make_jobs)
    backup: LazyPart[BackupCommands] = LazyPart(
        lambda node: BackupCommands(node.command_deps, node.clock, may_write=not node.is_restricted)
    )
    recovery: LazyPart[RecoveryCommands] = LazyPart(make_recovery)
    outputs: LazyPart[OutputSet] = LazyPart(
        lambda node: OutputSet(
            node.home, node.node_name, node.host_name, node.clock, node.entropy, state_sources(node)
        )
    )
    history: LazyPart[HistoryKeeper] = LazyPart(
        lambda node: HistoryKeeper(node.home.logs, node.config.history, node.clock, node.outputs.undelivered)
    )
    history_copies: LazyPart[HistoryCopies] = LazyPart(
        lambda node: HistoryCopies(node.link, node.home.logs, node.config.history, node.clock)
    )
    alert_search: LazyPart[AlertSearch] = LazyPart(
        lambda node: AlertSearch(node.link, node.home.logs, lambda: node.status.searched_nodes())
    )
    alert_stream: LazyPart[AlertStream] = LazyPart(lambda node: node.analysis.make_alert_stream(node.link))

    @property
    def node_name(self) -> str:
        """This node's name in the cluster."""
        return self.config.cluster.node_name

    @property
    def is_restricted(self) -> bool:
        """True for a node with an issued worker's identity: it reaches the engine through a gateway only."""
        return self.cluster_keys.credentials.is_issued

    def restart(self) -> None:
        """Stop the node; its process then starts it anew."""
        self.restart_requested = True
        self.stop.set()

    def _connect_parts(self) -> None:
        """Give each part the callbacks of the parts that depend on it."""
        self.coordinator.agents = self.agents
        self.responding.use(self.config.responding)
        self.analysis.connect(self.responding)
        self.shared.response_table = table_of(self.config.responding)
        self.shared.on_change(self._shared_file_changed)
        self.registry.sync.is_loss_expected = self.shared.is_loss_expected = self.joining.is_founding
        self.coordinator.follow_changes()
        if self.analysis.process is not None:
            self.registry.on_change(self.analysis.process.agent_changed)
            self.status_table.on_change(self.analysis.process.status_changed)

    def _shared_file_changed(self, kind: str) -> None:
        if kind in ("rules", "decoders", "lists"):
            self.analysis.ruleset_reloader.files_changed()

    def _serve_commands(self) -> None:
        """Offer the commands of all parts to tools, the API and other nodes."""
        deps = self.command_deps
        self.dispatcher.add(*make_command_sets(self, deps), self.history_copies, self.alert_search)
        self.dispatcher.add(self.hosts.replica, self.hosts.replica.snapshots)
        self.api: ApiPart | None = make_api(self, deps)
        if self.api is not None:
            self.api.store.is_loss_expected = self.joining.is_founding
        self.control = ControlServer(
            self.home.control_socket, self.dispatcher.served(Via.SOCKET), self.journal.run
        )
