"""The parts of a node on the path of an event: ports, write-ahead logs, analysis, host states and responses."""

from __future__ import annotations

import ssl
from dataclasses import replace
from functools import partial

from garrison.analysis.native import Arrivals
from garrison.cluster.audit.recorder import AuditRecorder
from garrison.cluster.blocks.store import BlockStore
from garrison.cluster.control.delivery_client import AgentMessageSender
from garrison.config.model import RemoteConfig
from garrison.core.limits.budget import Budget
from garrison.correlation.service import CorrelationService
from garrison.correlation.store import CheckpointStore
from garrison.enrollment.server import (
    MAX_CLIENTS,
    MAX_SILENT_CONNECTIONS,
    EnrollmentDependencies,
    EnrollmentServer,
)
from garrison.history.search.alert_stream import AlertStream
from garrison.hosts.replication.service import HostDependencies, HostStates
from garrison.hosts.schema import derive_node_host_id, find_node_of_host, is_node_host_id
from garrison.hosts.store.batch import QUEUES
from garrison.ingest.agent_requests import CANNOT_SEND
from garrison.ingest.listener import raise_file_limit_and_get_max_connections
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.sender_budgets import make_node_rate_limit
from garrison.ingest.server import AgentServer
from garrison.ingest.syslog_server import SyslogServer
from garrison.ingest.syslog_tls import describe_syslog_port
from garrison.local.cloud.collector import CollectorDependencies
from garrison.local.cloud.service import CloudCollectors
from garrison.local.events import LocalEvents
from garrison.local.sources import LocalSources
from garrison.node.analysis import Analysis
from garrison.node.cluster_data import ClusterData
from garrison.node.cluster_view import DetectionClusterView
from garrison.node.context import NodeContext
from garrison.node.limits import plan_node
from garrison.node.limits_reader import read_machine_limits
from garrison.node.stop_losses import StopLosses
from garrison.pipeline.event_counts_store import SERVER, CrashLossReport, EventCounts
from garrison.pipeline.listeners import AnalysisListeners
from garrison.pipeline.response_sender import ResponseSender, encode_ar_conf
from garrison.pipeline.ruleset_audit import INVENTORY_PATH, RulesetAudit
from garrison.pipeline.wal_replay import EventJournals
from garrison.upgrades.transfers import Transfers
from garrison.wire import node_probe
from garrison.wire.blocks import LOG_NAME
from garrison.wire.event_line import extract_agent_id
from garrison.wire.response_order import REFUSAL_LOCATION
from garrison.wire.upgrade import RESULT_QUEUE

_REPORT_QUEUES = "".join([*QUEUES, RESULT_QUEUE])


class EventPath:
    """The components that an event passes through: ports, write-ahead logs, analysis, host states and active responses.

    `agents` and `enrollment` are None if their port is not configured.
    """

    def __init__(self, context: NodeContext, data: ClusterData) -> None:
        self._context = context
        self._data = data
        config, home, clock = context.config, context.home, context.clock
        data.registry.router.is_restricted = data.is_restricted
        self.counts = EventCounts(home.root)
        unwritten = self.counts.reset_at_startup()
        self.plan = plan_node(read_machine_limits(), config.internal)
        listeners = AnalysisListeners(
            on_events=self._pass_to_host_states,
            on_dump_request=lambda request: self.responding.request_sca_dump(request),
            on_response=lambda order: self.responding.submit_response(order),
            on_alerts=lambda batch: self.alert_stream.publish(batch),
            on_session_wake=lambda: self.correlation.wake() if self.correlation else None,
        )
        self.analysis = Analysis(
            context, data.status_table, data.registry, self.counts, listeners, self.plan.max_threads
        )
        self.correlation: CorrelationService | None = self._make_correlation()
        self.alert_stream: AlertStream = AlertStream(data.link, clock, self.analysis.watch_alerts)
        self.wals = EventJournals(
            home,
            config.internal.garrison_event_journal,
            self.analysis.pipeline,
            data.registry.agent,
            self.analysis.skip_fatal_event,
            clock,
        )
        self.stop_losses = StopLosses(context.home.stop_losses, clock.monotonic())
        self.kill_loss = CrashLossReport(0, clock.monotonic())
        """Report of how many events were lost when the node's previous process was killed. It follows the replay."""
        self.wals.schedule_replay().add_done_callback(
            lambda replayed: self._report_crash_loss(unwritten - replayed.result())
        )
        budget = make_node_rate_limit(config.global_.eps)
        self.agents = self._make_agent_server(budget)
        local_events = LocalEvents(self.wals, clock, data.registry.agent, self._may_speak_for)
        self.audit = AuditRecorder(context.node_name, local_events, clock)
        self.ruleset_audit = self._make_ruleset_audit(local_events)
        self.local = LocalSources(config, home, local_events, clock)
        self.collectors = CloudCollectors(
            config.collectors,
            CollectorDependencies(
                link=data.link,
                events=local_events,
                clock=clock,
                home=home.root,
                route=data.registry.router.route_collector,
            ),
            data.lease.is_held,
            data.presence,
            is_restricted=data.is_restricted,
        )
        self._own_host_id = derive_node_host_id(context.node_name)
        self._delivery = AgentMessageSender(
            data.link, data.status_table, self.agents, self.local.host.send_order
        )
        self.blocks = BlockStore(
            data.link, clock, data.dispatcher.call_master if data.is_restricted else None
        )
        self.responding: ResponseSender = ResponseSender(
            home.root,
            self._delivery,
            data.status_table,
            clock,
            context.restart,
            self.list_managers,
            self.blocks,
        )
        self.responding.get_customer = data.registry.get_customer
        self.responding.is_source = lambda agent_id: data.registry.get_source_node(agent_id) is not None
        self.upgrade_transfers: Transfers = Transfers(
            data.link, data.dispatcher, self._send_agent_request, clock, is_restricted=data.is_restricted
        )
        self.hosts = self._make_host_states()
        self.syslog = [
            SyslogServer(
                remote,
                config.internal,
                self.wals,
                clock,
                budget,
                route=data.registry.router.route_syslog,
                open_tls=partial(self._open_syslog_context, remote),
            )
            for remote in config.remotes
            if remote.connection == "syslog"
        ]
        self.enrollment = self._make_enrollment_server()
        self._subscribe_to_cluster_data()

    def _open_syslog_context(self, remote: RemoteConfig) -> ssl.SSLContext:
        return self._data.certificates.open_context(describe_syslog_port(self._context.home.root, remote))

    def _make_ruleset_audit(self, local_events: LocalEvents) -> RulesetAudit:
        context, data, reloader = self._context, self._data, self.analysis.ruleset_reloader
        audit = RulesetAudit(
            context.home.queue / INVENTORY_PATH,
            self.audit,
            context.clock,
            lambda: data.lease.is_held() and data.shared.settled.is_set(),
            local_events.wait_until_written,
        )
        audit.note_first_ruleset(reloader.program, reloader.source)
        reloader.review, data.shared.changes.on_file_change = audit.review_ruleset, audit.note_author
        return audit

    async def _send_agent_request(self, agent: str, target: str, payload: bytes) -> bytes:
        return CANNOT_SEND if self.agents is None else await self.agents.send_request(agent, target, payload)

    def _may_speak_for(self, agent: str) -> bool:
        """Return True if local programs may make events of this agent. A restricted node has only its own agents."""
        return not self._data.is_restricted or self._data.find_serving_node(agent) == self._context.node_name

    def find_host_node(self, host_id: str) -> str:
        """Return the known node whose own host has this id in the host states, or an empty string."""
        if not is_node_host_id(host_id):
            return ""
        live = (node.name for node in self._data.presence.list_live_nodes())
        return find_node_of_host(host_id, (*live, *self._data.known_nodes.get_all()))

    def list_managers(self) -> list[str]:
        """Return the addresses or names of the engine's members, all known nodes and the trusted balancers."""
        config, data = self._context.config, self._data
        nodes = [node.address for node in (*data.presence.list_live_nodes(), *data.known_nodes.list_absent())]
        balancers = [network for remote in config.remotes for network in remote.proxy_trusted]
        return list(filter(None, [*config.cluster.nodes, *nodes, *balancers]))

    async def note_backlog(self) -> None:
        """Let the next run know whether a kill now would lose data that was read ahead."""
        await self.stop_losses.note_backlog(self.has_unsaved_backlog())

    def has_unsaved_backlog(self) -> bool:
        """Return True if data that was read ahead is only in memory, or if the stop could not save it."""
        if self.agents is None:
            return False
        read_ahead = self.agents.driver.intake.read_ahead
        return bool(read_ahead.size_bytes) or read_ahead.has_unsaved_data

    def _report_crash_loss(self, events: int) -> None:
        self.kill_loss = CrashLossReport(max(0, events), self._context.clock.monotonic())

    async def finish_analysis(self) -> None:
        """Pass on the last facts and checkpoints, and analyze the events that still wait. The ports must be closed."""
        if self.correlation is not None:
            await self.correlation.finish()
        self.analysis.pipeline.finish_waiting_events()
        await self.upgrade_transfers.close()

    def _make_correlation(self) -> CorrelationService | None:
        context, data = self._context, self._data
        if not context.config.internal.garrison_shared_detection:
            return None
        view, store = DetectionClusterView(context, data), CheckpointStore(context.home.checkpoints)
        service = CorrelationService(
            data.link,
            view,
            self.analysis.pipeline,
            store,
            context.clock,
            context.entropy,
            context.home.unreported_facts,
        )
        data.dispatcher.add(service, service.memory)
        view.notify_of_changes(service)
        data.registry.add_change_listener(
            lambda agent: service.notify_agent_removed(agent.id) if agent.removed else None
        )
        return service

    def _subscribe_to_cluster_data(self) -> None:
        data, responding = self._data, self._context.config.responding
        self.responding.apply_config(responding)
        data.shared.response_table = encode_ar_conf(responding)
        data.shared.add_change_listener(self._notify_if_ruleset_files_changed)
        data.registry.add_change_listener(
            lambda agent: self.hosts.schedule_agent_removal(agent.id) if agent.removed else None
        )
        if data.gateway is not None:
            data.gateway.on_host_states = self.hosts.append_from_restricted_node
        data.coordinator.agents = self.agents
        data.coordinator.subscribe_to_agent_changes()

    def _notify_if_ruleset_files_changed(self, file_category: str) -> None:
        if file_category in ("rules", "decoders", "lists"):
            self.ruleset_audit.note_shared_change()
            self.analysis.ruleset_reloader.notify_files_changed()

    def _make_agent_server(self, budget: Budget) -> AgentServer | None:
        context, data, pipeline = self._context, self._data, self.analysis.pipeline
        remote = context.config.secure_remote
        if remote is None:
            return None
        deps = AgentServerDependencies(
            keys=data.registry,
            bundles=data.shared,
            statuses=data.status_table,
            cluster=data.coordinator,
            events=pipeline,
            clock=context.clock,
            entropy=context.entropy,
            counter_file=context.home.sender_counter,
            count=partial(self.counts.set_count, SERVER),
            journal=self.wals.agents,
            after_written=pipeline.call_when_written,
            node_budget=budget,
            max_threads=max(1, self.plan.max_threads),
            answer_probe=self._respond_to_probe,
        )
        options = replace(context.config.internal, garrison_max_agents=self.plan.max_agents)
        return AgentServer(remote, options, deps)

    async def _respond_to_probe(self, probe: bytes) -> bytes:
        nonce = self._context.entropy.bytes(node_probe.NONCE_BYTES)
        return node_probe.encode_probe_response(
            probe, self._data.cluster_keys.active_key(), self._context.node_name, nonce
        )

    def _make_enrollment_server(self) -> EnrollmentServer | None:
        context, data = self._context, self._data
        auth, remote = context.config.auth, context.config.secure_remote
        if auth.disabled or not auth.remote_enrollment:
            return None
        deps = EnrollmentDependencies(
            root=context.home.root,
            registry=data.master_proxy or data.registry,
            group_exists=data.shared.group_exists,
            host_name=context.host_name,
            clock=context.clock,
            certificates=data.certificates,
            proxies=remote.proxy_trusted if remote is not None and remote.proxy_protocol else (),
            may_make_password=lambda: data.lease.is_held() and data.shared.settled.is_set(),
            is_cut_off=data.is_cut_off_from_cluster,
            requires_token=lambda: context.requires_token,
            takes_agents=lambda: self.agents is not None and self.agents.listening.is_set(),
            record_refusal=lambda source, outcome, reason: self.audit.record(
                "enrollment", user="", address=source, outcome=outcome, reason=reason
            ),
        )
        connections = raise_file_limit_and_get_max_connections()
        return EnrollmentServer(
            auth,
            deps,
            max_silent=min(MAX_SILENT_CONNECTIONS, connections // 6),
            max_clients=min(MAX_CLIENTS, connections // 3),
        )

    def _make_host_states(self) -> HostStates:
        context, data, registry = self._context, self._data, self._data.registry

        def list_trusted_peers() -> list[str]:
            names = (node.name for node in data.presence.list_live_nodes() if node.name != context.node_name)
            is_known = data.restricted_nodes.is_caught_up
            return [
                name for name in names if is_known and not data.restricted_nodes.list_node_identities(name)
            ]

        async def send_to_agent(agent: str, message: bytes) -> None:
            if node := self.find_host_node(agent):
                await self._delivery.send_to_node_host(node, message)
            elif self.agents is None or not await self.agents.send_to_agent(agent, message):
                await self._delivery.send([agent], message)

        def find_serving_node(agent: str) -> str:
            if is_node_host_id(agent):  # never by a status, which a restricted node may write
                return self.find_host_node(agent)
            return status.node if (status := data.status_table.get(agent)) else ""

        def get_agent_session(agent: str) -> str:
            status = data.status_table.get(agent)
            return status.session if status and status.is_live and not status.lost_at else ""

        def is_registered(agent: str) -> bool:
            if is_node_host_id(agent):
                return not data.known_nodes.is_caught_up or bool(self.find_host_node(agent))
            return registry.agent(agent) is not None

        def is_master_with_complete_registry() -> bool:
            is_complete = registry.caught_up.is_set() and not (
                registry.data_loss_alarm() or registry.enrollment_block_reason()
            )
            return is_complete and data.lease.is_held()

        deps = HostDependencies(
            link=data.link,
            clock=context.clock,
            entropy=context.entropy,
            peers=list_trusted_peers,
            send=send_to_agent,
            node_of=find_serving_node,
            is_registered=is_registered,
            is_reserved=lambda agent: (
                (record := registry.get_including_removed(agent)) is not None and record.removed
            ),
            session_of=get_agent_session,
            may_delete=is_master_with_complete_registry,
        )
        return HostStates(context.home.root, context.config.history.hosts_max_age_s, deps)

    def _pass_to_host_states(self, batch: Arrivals) -> None:
        """Queue the events that carry host state (inventory, FIM, SCA) for replication.

        Also record the events in which an agent reports on an active response, or on the result of an upgrade.
        """
        for event in batch.select(_REPORT_QUEUES, REFUSAL_LOCATION):
            if event[0] in QUEUES:
                agent = extract_agent_id(event[1]) or self._own_host_id
                self.hosts.enqueue_message(agent, event[0], event[2], event[3])
            elif event[0] == RESULT_QUEUE and (agent := extract_agent_id(event[1])):
                self.upgrade_transfers.accept_result(agent, event[2])
            elif event[1].endswith(REFUSAL_LOCATION) and (agent := extract_agent_id(event[1])):
                self.responding.record_report_event(agent, event[2])
        for event in batch.select("", LOG_NAME):
            if agent := extract_agent_id(event[1]):
                self.responding.record_report_event(agent, event[2])
