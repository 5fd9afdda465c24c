"""One node, assembled from its configuration: this is the place where all parts meet.

The parts are built from the cluster's data up to the tools, because each part uses earlier ones. `garrison.node.serve`
starts and stops them.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from garrison.channel.syslog_server import SyslogServer
from garrison.cluster.admission.plan import AdmissionLimits
from garrison.cluster.admission.serve import Admission
from garrison.cluster.balance.commands import order_move
from garrison.cluster.balance.load_serve import LoadReport
from garrison.cluster.balance.serve import Balancer, BalancerDependencies
from garrison.cluster.control.delivery_client import Delivery
from garrison.cluster.control.master_only import MasterOnly
from garrison.cluster.control.master_proxy import MasterProxy
from garrison.cluster.control.server import CommandSet, ControlServer, as_command
from garrison.cluster.drain.commands import neighbors
from garrison.cluster.drain.serve import Draining
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.journal.commands import JournalCommands
from garrison.cluster.journal.store import Journal
from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.keys.placement_load import placement_of
from garrison.cluster.keys.worker_claims import WorkerClaims
from garrison.cluster.members.own_name_serve import OwnName
from garrison.cluster.members.serve import Membership, MembershipDependencies, store_nodes
from garrison.cluster.recovery.backup_commands import BackupCommands
from garrison.cluster.settings.serve import PushedConfig
from garrison.cluster.status.agent_watch_serve import AgentWatch
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.cluster.status.old_agents_serve import OldAgents
from garrison.config.home import Home
from garrison.config.load import Loaded
from garrison.config.model import ManagerConfig
from garrison.config.sections.cluster import EVERYWHERE
from garrison.fabric.dispatcher import Dispatcher
from garrison.fabric.engine.conf import replicas
from garrison.fabric.engine.process_serve import Engine, own_member
from garrison.fabric.gateway.server import Gateway
from garrison.fabric.identity.restricted_node_store import RestrictedNodeStore
from garrison.fabric.identity.restricted_nodes import RestrictedNode
from garrison.fabric.lease_store import Lease
from garrison.fabric.peers_client import EnginePeers
from garrison.fabric.presence_store import Presence
from garrison.ground.clock import Clock
from garrison.ground.entropy import Entropy
from garrison.ground.questions import Via
from garrison.ground.tasks import Stop
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.node.agent_services import make_agent_server, make_enrollment
from garrison.node.analysis import Analysis, context_of
from garrison.node.api import make_api
from garrison.node.command_sets import command_dependencies, make_command_sets
from garrison.node.config_load import ConfigReload, read_ruleset
from garrison.node.duties import SupervisedParts
from garrison.node.engine_connection import make_engine, make_link, make_node_info
from garrison.node.group_faults_collect import GroupFaults
from garrison.node.status import NodeStatus
from garrison.pipeline.event_counts_store import EventCounts, KillLoss
from garrison.pipeline.logtest import LogTestSessions
from garrison.pipeline.logtest_server import LogTestServer
from garrison.pipeline.response_serve import Responding, table_of
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import GATHER_S, Registry
from garrison.search.cluster_serve import AlertSearch
from garrison.shared.sync import SharedFiles
from garrison.workers.acceptor.client import AcceptorPool
from garrison.workers.limits import plan_processes
from garrison.workers.limits_load import read_limits

if TYPE_CHECKING:
    from garrison.api.backend.serve import ApiPart

LEADER_STREAMS = ("lease", "nodes", "agents", "manifest", "status")
"""Streams of the engine whose leader is moved to the master, because the master writes to them most."""


def _admit_nobody(restricted_nodes: Sequence[RestrictedNode]) -> None:
    """Admit no restricted node, because this node has no engine member."""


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
        self._make_cluster_parts(loaded.digest)
        self._make_event_parts(loaded)
        self._make_cluster_duties()
        self._make_tool_parts()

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

    # -- data of the cluster ----------------------------------------------------------------------------------------

    def _make_cluster_parts(self, digest: str) -> None:
        config, home, clock, entropy = self.config, self.home, self.clock, self.entropy
        self.placement = placement = placement_of(config, home, entropy)
        self.engine: Engine | None = None
        self.cluster_keys = ClusterKeys(home, placement, entropy, lambda: self.engine)
        credentials = self.cluster_keys.credentials
        self.engine = make_engine(config, home, placement, credentials, clock, entropy)
        self.link = link = make_link(config, placement, credentials, clock, entropy)
        admit = self.engine.admit if self.engine is not None else _admit_nobody
        self.restricted_nodes = RestrictedNodeStore(link, clock, admit)
        instance = entropy.bytes(8).hex()
        self.presence = Presence(
            link, clock, make_node_info(config, digest, placement, instance, self.host_name)
        )
        self.status_table = AgentStatusTable(link, self.node_name, clock, self.restricted_nodes.is_restricted)
        self.registry = Registry(
            link, home, clock, entropy, self.status_table.get, self.presence.turn, GATHER_S
        )
        self.registry.suspended = self._enrollment_block
        is_candidate = config.cluster.node_type == "master" or config.cluster.disabled
        self.lease = Lease(link, clock, instance, is_candidate=is_candidate, stream_leaders=LEADER_STREAMS)
        self.dispatcher = Dispatcher(link, self.lease, clock)
        quiet_s = float(config.internal.remoted_shared_reload_s)
        self.shared = SharedFiles(link, home.root, clock, self.lease.is_held, entropy, quiet_s)
        self.known_nodes = KnownNodes(link, self.presence, clock, home.known_nodes, self.lease.is_held)
        self.drains = DrainMarks(link, clock, home.drain_mark)
        self.master_proxy = MasterProxy(MasterOnly(link, self.lease, clock)) if self.is_restricted else None
        self.coordinator = AgentCoordinator(
            link,
            self.presence,
            self.registry,
            self.status_table,
            self.shared,
            self.restricted_nodes,
            master=self.master_proxy,
            guesses_groups=bool(config.internal.remoted_guess_agent_group),
        )
        self.gateway = self._open_gateway()

    def _open_gateway(self) -> Gateway | None:
        """Serve restricted nodes, unless this node is one."""
        if self.is_restricted:
            return None
        claims = WorkerClaims(
            self.link,
            self.clock,
            self.restricted_nodes,
            is_live=self.presence.is_live,
            release=self.coordinator.release,
        )
        gateway = Gateway(self.link, self.clock, self.entropy, claims.checked)
        self.link.open_gateway(gateway.answer)
        return gateway

    def _enrollment_block(self) -> str:
        """Return why enrollment is suspended: the engine lost agents that another node still has on its disk.

        New agents would get the ids of the lost ones. A node with an issued identity does not count, because a stolen one
        could block all enrollment.
        """
        for node_info in self.presence.nodes():
            is_trusted = not self.restricted_nodes.of_node(node_info.name)
            if node_info.kept_agents > self.registry.count() and is_trusted:
                return (
                    f"{node_info.name} keeps {node_info.kept_agents} agents that the cluster engine lost: "
                    "run garrison cluster recover"
                )
        return ""

    # -- events and agents ------------------------------------------------------------------------------------------

    def _make_event_parts(self, loaded: Loaded[ManagerConfig]) -> None:
        config, home, clock, entropy = self.config, self.home, self.clock, self.entropy
        self.event_counts = EventCounts(home.root)
        self.killed = KillLoss(self.event_counts.begin(), clock.monotonic())
        self.plan = plan_processes(read_limits(), config.internal)
        self.analysis = Analysis(
            config,
            home,
            self.host_name,
            self.status_table,
            self.event_counts,
            clock,
            entropy,
            has_process=bool(self.plan.analyzers),
        )
        self.agents = self.coordinator.agents = make_agent_server(self)
        self.acceptor_pool = self.agents if isinstance(self.agents, AcceptorPool) else None
        delivery = Delivery(self.link, self.status_table, self.agents)
        self.responding = Responding(home.root, delivery, self.status_table, clock, self.restart)
        self.responding.use(config.responding)
        self.analysis.connect(self.responding)
        self.shared.response_table = table_of(config.responding)
        self.shared.on_change(self._shared_file_changed)
        self.config_reload = ConfigReload(self, loaded)
        self.pushed = PushedConfig(self.link, home, clock, self.config_reload.apply_pushed)
        self.syslog = [
            SyslogServer(remote, config.internal, self.analysis.pipeline, clock)
            for remote in config.remotes
            if remote.connection == "syslog"
        ]
        self.enrollment = make_enrollment(self, self.master_proxy)

    def _shared_file_changed(self, kind: str) -> None:
        if kind in ("rules", "decoders", "lists"):
            self.analysis.ruleset_reloader.files_changed()

    # -- duties in the cluster --------------------------------------------------------------------------------------

    def _make_cluster_duties(self) -> None:
        config, clock, pipeline = self.config, self.clock, self.analysis.pipeline
        self.admission = self._make_admission()
        self.draining = self._make_draining()
        self.membership = self._make_membership()
        self.own_name = self._make_own_name()
        self.balancer = self._make_balancer()
        self.group_faults = GroupFaults(self.home, self.lease.is_held)
        self.load = LoadReport(
            self.presence,
            clock,
            agents=lambda: self.agents.connected() if self.agents is not None else 0,
            most_agents=lambda: self.agents.most_agents() if self.agents is not None else 0,
            events=lambda: pipeline.received,
        )
        self.watch = AgentWatch(
            self.status_table, self.registry.agent, config.global_, clock, self.lease.is_held, pipeline.tell
        )
        self.old_agents = OldAgents(
            config.internal.monitord_delete_old_agents_min * 60.0,
            clock,
            statuses=self.status_table.all,
            agent_of=self.registry.agent,
            count=self.registry.count,
            remove=lambda identity: self.registry.remove(identity, config.auth.purge),
            is_master=self.lease.is_held,
            emit=pipeline.tell,
        )

    def _make_admission(self) -> Admission | None:
        if self.agents is None:
            return None
        internal = self.config.internal
        limits = AdmissionLimits(
            low_disk_bytes=internal.garrison_low_disk_mb << 20,
            engine_away_s=float(internal.garrison_engine_away_close_s),
        )
        return Admission(
            self.agents,
            self.home.logs,
            limits,
            self.clock,
            outputs_work=self.analysis.outputs.healthy,
            engine_works=self.link.is_connected,
            publish=lambda reason: self.presence.change(closed=reason),
        )

    def _make_draining(self) -> Draining:
        admission = self.admission
        return Draining(
            self.drains,
            self.agents,
            self.clock,
            node_of=self.coordinator.other_node_of,
            neighbors=lambda: neighbors(self.presence.nodes(), self.drains.all(), self.node_name),
            set_draining=admission.set_draining if admission is not None else lambda is_draining: None,
            is_flushed=self._is_flushed,
        )

    def _is_flushed(self) -> bool:
        """Return True when the alerts of all received events are on the disk."""
        is_here = self.acceptor_pool is None or self.acceptor_pool.is_handed_on()
        return is_here and self.analysis.outputs.pending_bytes == 0

    def _make_membership(self) -> Membership:
        deps = MembershipDependencies(
            link=self.link,
            lease=self.lease,
            presence=self.presence,
            cluster_keys=self.cluster_keys,
            peers=EnginePeers(self.node_name, self.clock, self.entropy, self.home.engine),
        )
        return Membership(deps, self.placement.members, self.clock, self._use_members)

    async def _use_members(self, wanted: tuple[str, ...]) -> None:
        """Apply a new list of members to the connection, the engine and `etc/ossec.conf`."""
        own = self.placement.own if self.placement.own in wanted else None
        self.link.set_members(wanted, own, replicas=replicas(wanted))
        if self.engine is not None and own is not None:
            self.engine.change_members(wanted)
        elif self.engine is not None:
            self.engine.retire()
        self.presence.change(is_member=own is not None)
        self.config = replace(self.config, cluster=replace(self.config.cluster, nodes=wanted))
        await store_nodes(self.home, wanted)

    def _make_own_name(self) -> OwnName | None:
        """Return None unless this node may become a member and is not one yet."""
        placement, bind_address = self.placement, self.config.cluster.bind_addr
        if placement.own is not None or bind_address not in EVERYWHERE or self.is_restricted:
            return None
        find = partial(own_member, placement.members, bind_address)
        return OwnName(placement.members, find, self.clock, self.restart)

    def _make_balancer(self) -> Balancer:
        deps = BalancerDependencies(
            lease=self.lease,
            presence=self.presence,
            marks=self.drains,
            status_table=self.status_table,
            members=self.membership.current,
            is_connected=self.link.is_connected,
            order=partial(order_move, self.link, self.agents),
        )
        return Balancer(self.config.cluster.balance, deps, self.clock)

    # -- tools ------------------------------------------------------------------------------------------------------

    def _make_tool_parts(self) -> None:
        clock = self.clock
        self.status = NodeStatus(self, self.killed)
        self.logtest = self._make_logtest()
        deps = command_dependencies(self)
        self.journal = JournalCommands(deps, Journal(self.link, self.entropy), clock)
        self.backup = BackupCommands(deps, clock, may_write=not self.is_restricted)
        owners = make_command_sets(self, deps)
        self.dispatcher.add(*owners)
        command_sets = [each for each in owners if isinstance(each, CommandSet)]
        unnoted = {name: command for each in command_sets for name, command in each.table().items()}
        for name, kind in self.dispatcher.served(Via.SOCKET).items():
            unnoted[name] = as_command(self.dispatcher, kind)
        commands = self.journal.recording(unnoted)
        self.control = ControlServer(self.home.control_socket, commands)
        self.alert_search = AlertSearch(self.link, self.home.logs)
        self.alert_stream = self.analysis.make_alert_stream(self.link)
        self.api: ApiPart | None = make_api(self, deps, commands, unnoted)
        self.coordinator.follow_changes()
        if self.analysis.process is not None:
            self.registry.on_change(self.analysis.process.agent_changed)
            self.status_table.on_change(self.analysis.process.status_changed)
        for command_set in command_sets:
            command_set.serve_nodes()

    def _make_logtest(self) -> LogTestServer | None:
        if not self.config.rule_test.enabled:
            return None
        context = context_of(self.config, self.host_name, self.status_table)
        sessions = LogTestSessions(self.config.rule_test, self.host_name.encode(), context)
        path, read = self.home.logtest_socket, partial(read_ruleset, self.home)
        return LogTestServer(path, sessions, read, self.clock, self.entropy)
