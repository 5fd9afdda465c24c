"""The parts of a node on the path of an event: ports, write-ahead logs, analysis, host states and responses."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from garrison.cluster.control.delivery_client import Delivery
from garrison.core.limits.budget import Budget
from garrison.enrollment.server import MAX_CLIENTS, MAX_SILENT, EnrollmentDependencies, EnrollmentServer
from garrison.history.search.alert_stream import AlertStream
from garrison.hosts.replication.service import HostDependencies, HostStates
from garrison.hosts.store.batch import QUEUES
from garrison.ingest.listener import max_connections
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.sender_budgets import node_budget
from garrison.ingest.server import AgentServer
from garrison.ingest.syslog_server import SyslogServer
from garrison.node.analysis import Analysis
from garrison.node.cluster_data import ClusterData
from garrison.node.context import NodeContext
from garrison.pipeline.event_batch import Event
from garrison.pipeline.event_counts_store import FIRST_ACCEPTOR, SERVER, EventCounts, KillLoss
from garrison.pipeline.listeners import AnalysisListeners
from garrison.pipeline.response_sender import ResponseSender, encode_ar_conf
from garrison.pipeline.wal_replay import NodeWals
from garrison.processes.acceptor.client import AcceptorPool
from garrison.processes.limits import plan_processes
from garrison.processes.limits_reader import read_limits
from garrison.wire import node_probe
from garrison.wire.event_line import extract_agent_id
from garrison.wire.response_order import REFUSAL_LOCATION


class EventPath:
    """`agents` and `enrollment` are None where the configuration has no such port."""

    def __init__(self, context: NodeContext, data: ClusterData) -> None:
        self._context = context
        self._data = data
        config, home, clock = context.config, context.home, context.clock
        self.counts = EventCounts(home.root)
        unwritten = self.counts.begin()
        self.plan = plan_processes(read_limits(), config.internal)
        listeners = AnalysisListeners(
            on_events=self._pass_to_host_states,
            on_dump_request=lambda request: self.responding.request_dump(request),
            on_response=lambda order: self.responding.take(order),
            on_alerts=lambda batch: self.alert_stream.publish(batch),
        )
        self.analysis = Analysis(
            context, data.status_table, self.counts, listeners, has_process=bool(self.plan.analyzers)
        )
        self.alert_stream: AlertStream = AlertStream(data.link, clock, self.analysis.watch_alerts)
        self.wals = NodeWals(
            home,
            config.internal.garrison_event_journal,
            self.analysis.pipeline,
            data.registry.agent,
            self.analysis.ban,
            clock,
        )
        self.kill_loss = KillLoss(max(0, unwritten - self.wals.recover()), clock.monotonic())
        """The events that were lost when the last process was killed."""
        budget = node_budget(config.global_.eps)
        self.agents = self._make_agent_server(budget)
        self.acceptor_pool = self.agents if isinstance(self.agents, AcceptorPool) else None
        self._delivery = Delivery(data.link, data.status_table, self.agents)
        self.responding: ResponseSender = ResponseSender(
            home.root, self._delivery, data.status_table, clock, context.restart
        )
        self.hosts = self._make_host_states()
        self.syslog = [
            SyslogServer(remote, config.internal, self.wals, clock, budget)
            for remote in config.remotes
            if remote.connection == "syslog"
        ]
        self.enrollment = self._make_enrollment()
        self._follow_cluster_data()

    def is_handed_on(self) -> bool:
        """Return True when no acceptor process holds events that the analysis lacks."""
        return self.acceptor_pool is None or self.acceptor_pool.is_handed_on()

    def _follow_cluster_data(self) -> None:
        data, responding = self._data, self._context.config.responding
        self.responding.use(responding)
        data.shared.response_table = encode_ar_conf(responding)
        data.shared.on_change(self._shared_file_changed)
        data.registry.on_change(lambda agent: self.hosts.remove(agent.id) if agent.removed else None)
        if data.gateway is not None:
            data.gateway.take_host_states = self.hosts.append_from_restricted_node
        data.coordinator.agents = self.agents
        data.coordinator.follow_changes()
        if self.analysis.process is not None:
            data.registry.on_change(self.analysis.process.agent_changed)
            data.status_table.on_change(self.analysis.process.status_changed)

    def _shared_file_changed(self, kind: str) -> None:
        if kind in ("rules", "decoders", "lists"):
            self.analysis.ruleset_reloader.files_changed()

    def _make_agent_server(self, budget: Budget) -> AgentServer | AcceptorPool | None:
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
            count=partial(self.counts.note, SERVER),
            journal=self.wals.agents,
            after_written=pipeline.after_written,
            node_budget=budget,
            answer_probe=self._answer_probe,
        )
        options = replace(context.config.internal, garrison_max_agents=self.plan.max_agents)
        if not self.plan.acceptors:
            return AgentServer(remote, options, deps)
        return AcceptorPool(
            remote,
            options,
            deps,
            context.home,
            self.plan.acceptors,
            take=pipeline.offer_batch,
            has_room=pipeline.has_room,
            taken=lambda number: self.counts.read(FIRST_ACCEPTOR + number),
            recover=self.wals.recover,
            eps=context.config.global_.eps,
        )

    async def _answer_probe(self, probe: bytes) -> bytes:
        nonce = self._context.entropy.bytes(node_probe.NONCE_BYTES)
        return node_probe.encode_answer(probe, self._data.cluster_keys.key(), self._context.node_name, nonce)

    def _make_enrollment(self) -> EnrollmentServer | None:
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
            address=data.placement.address,
            proxies=remote.proxy_trusted if remote is not None and remote.proxy_protocol else (),
            may_make_password=lambda: data.lease.is_held() and data.shared.settled.is_set(),
            is_cut_off=data.is_cut_off,
            takes_agents=lambda: self.agents is not None and self.agents.listening.is_set(),
        )
        connections = max_connections()
        return EnrollmentServer(
            auth,
            deps,
            max_silent=min(MAX_SILENT, connections // 6),
            max_clients=min(MAX_CLIENTS, connections // 3),
        )

    def _make_host_states(self) -> HostStates:
        context, data, registry = self._context, self._data, self._data.registry

        def peers() -> list[str]:
            names = (node.name for node in data.presence.nodes() if node.name != context.node_name)
            is_known = data.restricted_nodes.is_caught_up
            return [name for name in names if is_known and not data.restricted_nodes.of_node(name)]

        async def send(agent: str, message: bytes) -> None:
            if self.agents is None or not await self.agents.order(agent, message):
                await self._delivery.send([agent], message)

        def session_of(agent: str) -> str:
            status = data.status_table.get(agent)
            return status.session if status and status.is_live and not status.lost_at else ""

        def may_delete() -> bool:
            is_complete = registry.caught_up.is_set() and not (registry.alarm() or registry.suspended())
            return is_complete and data.lease.is_held()

        deps = HostDependencies(
            link=data.link,
            clock=context.clock,
            entropy=context.entropy,
            peers=peers,
            send=send,
            node_of=lambda agent: status.node if (status := data.status_table.get(agent)) else "",
            is_registered=lambda agent: registry.agent(agent) is not None,
            is_reserved=lambda agent: (record := registry.record(agent)) is not None and record.removed,
            session_of=session_of,
            may_delete=may_delete,
        )
        return HostStates(context.home.root, context.config.history.hosts_max_age_s, deps)

    def _pass_to_host_states(self, events: Iterable[Event]) -> None:
        """Also notes the responses that agents refused."""
        for event in events:
            if event[0] in QUEUES and (agent := extract_agent_id(event[1])):
                self.hosts.take(agent, event[0], event[2], event[3])
            elif event[1].endswith(REFUSAL_LOCATION) and (agent := extract_agent_id(event[1])):
                self.responding.record_refusal_event(agent, event[2])
