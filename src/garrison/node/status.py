"""The status of this node: its parts, counters and problems, for tools and for the cluster's status."""

from __future__ import annotations

from collections.abc import Callable

from garrison.cluster.admission.plan import Reason
from garrison.cluster.balance.rate import Rate
from garrison.cluster.network.own_entry import closed_ipv6_ports
from garrison.cluster.recovery.backup_commands import BackupCommands
from garrison.cluster.rpc.nodes import OwnStatus, PartStatus, ProcessStatus
from garrison.cluster.status.commands import disk_space, engine_state
from garrison.cluster.status.history import History, HistoryReading
from garrison.cluster.status.losses import RecentLosses
from garrison.cluster.status.report import NodeReport
from garrison.core import version
from garrison.core.garbage import ConnectionWaves, freeze
from garrison.core.log import lost_log_lines
from garrison.ingest.ports import IntakeReport, merge_reports
from garrison.node.cluster_data import ClusterData
from garrison.node.cluster_duties import ClusterDuties
from garrison.node.config_reload import ConfigReload
from garrison.node.context import NodeContext
from garrison.node.event_path import EventPath
from garrison.node.features import Features
from garrison.node.supervised_parts import SupervisedParts
from garrison.pipeline.event_counts_store import REPORTED
from garrison.registry.statuses.model import count_by_state


class NodeStatus:
    """Reads the parts of a node. `backup` and `users_alarm` are functions, because commands and API come later."""

    def __init__(
        self,
        context: NodeContext,
        data: ClusterData,
        events: EventPath,
        features: Features,
        duties: ClusterDuties,
        config_reload: ConfigReload,
        supervised: SupervisedParts,
        *,
        backup: Callable[[], BackupCommands],
        users_alarm: Callable[[], str],
    ) -> None:
        self._context = context
        self._data = data
        self._events = events
        self._features = features
        self._duties = duties
        self._config_reload = config_reload
        self._supervised = supervised
        self._backup = backup
        self._users_alarm = users_alarm
        self._alert_rate, self._alerts_per_s = Rate(), 0.0
        self._started_at = self._context.clock.monotonic()
        self._waves = ConnectionWaves()
        self._losses = RecentLosses()
        self.history = History()

    def is_open(self) -> bool:
        """Return True when all configured ports are open."""
        ports = [syslog.listening for syslog in self._events.syslog if syslog.will_listen]
        if self._events.agents is not None and not self._admission_closed_reasons():
            ports.append(self._events.agents.listening)
        if self._events.enrollment is not None:
            ports.append(self._events.enrollment.listening)
        if self._events.analysis.process is not None:
            ports.append(self._events.analysis.process.opened)
        return all(port.is_set() for port in ports)

    def _admission_closed_reasons(self) -> tuple[Reason, ...]:
        return self._duties.admission.reasons() if self._duties.admission is not None else ()

    def _count_connected_agents(self) -> int:
        return self._events.agents.connected() if self._events.agents is not None else 0

    async def sample(self) -> None:
        """Update rates, history and the node's entry in the list of nodes."""
        counted_twice = (
            self._events.acceptor_pool.events.replayed if self._events.acceptor_pool is not None else 0
        )
        self._events.counts.note(REPORTED, self._count_lost_events() + counted_twice)
        if (kept := self._data.registry.kept()) != self._data.presence.node_info().kept_agents:
            self._data.presence.change(kept_agents=kept)
        self._data.presence.change(
            history_since=int(min(filter(None, self._features.history.since.values()), default=0))
        )
        deleted = self._features.history.deleted_until
        self._data.presence.change(
            alerts_deleted_until=deleted["alerts"], events_deleted_until=deleted["events"]
        )
        self._alerts_per_s = self._alert_rate.feed(
            self._events.analysis.pipeline.alerts, self._context.clock.monotonic()
        )
        self._losses.problems(self._make_intake_report().dropped, self._context.clock.monotonic())
        at = self._context.clock.now().timestamp()
        if self.history.is_due(at):
            self.history.note(self._make_history_reading(), at)
        self.history.record_alerts(self._events.analysis.outputs.counts())
        if (
            self._context.is_ready
            and self._events.agents is not None
            and self._waves.is_over(self._count_connected_agents())
        ):
            freeze()

    def _count_lost_events(self) -> int:
        """Return the events that were lost with child processes since the node's start."""
        children = (self._events.acceptor_pool, self._events.analysis.process)
        return sum(child.lost_events for child in children if child is not None)

    def _make_intake_report(self) -> IntakeReport:
        """Return the losses and problems of all ports that take events, and the node's other losses."""
        others = {
            "journal_messages": self._events.wals.skipped,
            "node_messages": self._data.link.dropped_messages,
            "log_lines": lost_log_lines(),
        }
        agents = self._events.agents.report() if self._events.agents is not None else IntakeReport()
        return merge_reports(
            [agents, *(server.report() for server in self._events.syslog), IntakeReport(others)]
        )

    def _make_history_reading(self) -> HistoryReading:
        return HistoryReading(
            events=self._events.analysis.pipeline.received,
            alerts=self._events.analysis.outputs.counts(),
            agents=self._count_connected_agents(),
            states=count_by_state(self._data.status_table.all(), self._data.registry.count()),
        )

    def report(self) -> NodeReport:
        """Return this node's report for the cluster's status."""
        status = self.status()
        (logs_free, logs_size), (engine_free, engine_size) = map(
            disk_space, (self._context.home.logs, self._context.home.engine)
        )
        return NodeReport(
            name=self._context.node_name,
            at=self._context.clock.now().timestamp(),
            version=version.GARRISON,
            uptime_s=self._context.clock.monotonic() - self._started_at,
            connected_agents=status.agents,
            events=status.events,
            alerts=status.alerts,
            events_per_s=self._data.presence.node_info().events_per_s,
            alerts_per_s=self._alerts_per_s,
            unfinished=status.unfinished,
            waiting_bytes=self._events.analysis.outputs.pending_bytes,
            logs_free=logs_free,
            logs_size=logs_size,
            engine_free=engine_free,
            engine_size=engine_size,
            rules=status.rules,
            config_digest=self._data.presence.node_info().config_digest,
            engine=engine_state(self._data.link),
            closed="; ".join(status.closed),
            problems=tuple(status.problems),
            alarms=tuple(status.alarms),
            notices=tuple(status.notices),
            outputs=tuple(status.outputs),
            alerts_since=int(self._features.history.since["alerts"]),
            events_since=int(self._features.history.since["events"]),
            open_enroll_port=self._context.config.auth.port if self._context.config.auth.is_open else 0,
        )

    def status(self) -> OwnStatus:
        """Return whether each part runs, the counters since the start, and the problems."""
        agents, analysis = self._events.agents, self._events.analysis
        alarms, processes, intake = (
            self._critical_problems(),
            self._child_process_statuses(),
            self._make_intake_report(),
        )
        losses = self._losses.problems(intake.dropped, self._context.clock.monotonic())
        return OwnStatus(
            node=self._context.node_name,
            version=version.GARRISON,
            ready=self._context.is_ready or bool(self._backup().fault),
            awaits=[]
            if self._data.registry.has_view or self._data.lease.holder()
            else self._duties.membership.current(),
            engine="connected" if self._data.link.is_connected() else "away",
            open=not self._admission_closed_reasons(),
            closed=[reason.value for reason in self._admission_closed_reasons()],
            parts=[PartStatus(name, is_up) for name, is_up in self._daemon_states().items()],
            problems=[
                *alarms,
                *self._noncritical_problems(processes),
                *intake.problems,
                *losses,
                *self._config_reload.unread_sources(),
                *self._config_reload.not_honored(),
            ],
            alarms=alarms,
            notices=[
                *self._duties.joining.notices(),
                *self._data.link.transfers.notices(self._data.shared.contents.paths),
            ],
            refusal=self.refusal(),
            start_fault=self.start_fault(),
            agents=self._count_connected_agents(),
            max_agents=agents.max_agents() if agents is not None else 0,
            waiting=agents.waiting() if agents is not None else 0,
            delayed=agents.delayed() if agents is not None else 0,
            events=analysis.pipeline.received,
            alerts=analysis.pipeline.alerts,
            unjudged=analysis.pipeline.backlog,
            failed=analysis.pipeline.failed,
            unfinished=analysis.pipeline.timed_out,
            rules=analysis.ruleset_reloader.rules,
            responses={
                "sent": self._events.responding.sent,
                "missed": self._events.responding.missed + analysis.dropped_responses,
            },
            forgotten=dict(analysis.ruleset_reloader.forgotten()),
            host_drops=self._events.hosts.dropped() | self._features.vulnerabilities.dropped(),
            processes=processes,
            outputs=self._features.outputs.statuses(),
            lost=self._count_lost_events() + self._events.kill_loss.events,
            dropped=intake.dropped,
            budget_waits=intake.waits,
        )

    def _daemon_states(self) -> dict[str, bool]:
        """Return whether each daemon of 4.x, as tools name them, has its counterpart running here."""
        analysis = self._events.analysis
        has_port = self._events.agents is not None and (
            self._events.agents.listening.is_set() or bool(self._admission_closed_reasons())
        )
        running = {
            "wazuh-clusterd": self._data.link.is_connected(),
            "wazuh-monitord": True,
            "wazuh-remoted": has_port,
            "wazuh-analysisd": analysis.ruleset_reloader.is_judging and analysis.outputs.healthy(),
            "wazuh-db": True,
            "wazuh-authd": self._events.enrollment is not None and self._events.enrollment.listening.is_set(),
        }
        if not self._context.config.cluster.present or self._context.config.cluster.disabled:
            del running["wazuh-clusterd"]
        if self._events.enrollment is None:
            del running["wazuh-authd"]
        return running

    def _critical_problems(self) -> list[str]:
        """Return the problems that are critical: the engine lost data that this node still has."""
        if self._duties.joining.is_founding():
            return []
        return [
            text
            for text in (self._data.registry.alarm(), self._data.shared.alarm(), self._users_alarm())
            if text
        ]

    def _noncritical_problems(self, processes: list[ProcessStatus]) -> list[str]:
        """Return all other problems, each as "fault: remedy"."""
        waiting = self._events.agents.waiting() if self._events.agents is not None else 0
        faults = [
            self._events.analysis.ruleset_reloader.fault,
            *self._events.analysis.ruleset_reloader.problems(self._context.clock.now().timestamp()),
            self._events.analysis.outputs.reason(),
            *(f"no agents are taken: {reason.value}" for reason in self._admission_closed_reasons()),
            f"{waiting} agents wait for admission (garrison.admission_rate)" if waiting else "",
            self.refusal() or self._duties.own_entry.placement.doubt,
            self._duties.joining.problem,
            self._engine_problem(),
            closed_ipv6_ports(self._context.config, self._data.presence.node_info().address),
            self._events.enrollment.fault() if self._events.enrollment is not None else "",
            self._duties.membership.fault(),
            self._config_reload.unknown_responses(),
            self._events.kill_loss.problem(self._context.clock.monotonic()),
            self._events.wals.problem(),
            *self._config_reload.problems(),
            *self._data.shared.problems(),
            *self._data.link.transfers.problems(self._data.shared.contents.paths),
            *self._features.outputs.problems(),
            *self._supervised.problems(),
            *(f"{row.name} is being restarted" for row in processes if row.pid is None),
            self._data.presence.refusal,
            *self._backup().problems(),
            *self._features.history.problems,
            *self._features.history_copies.problems,
            *self._events.hosts.problems(),
            *self._features.vulnerabilities.problems(),
            *self._duties.group_faults.problems(),
            *self._duties.old_agents.problems(),
        ]
        return [fault for fault in faults if fault]

    def refusal(self) -> str:
        """Return why the cluster rejects this node. For a member with a wrong key, only its own engine knows it."""
        if doubt := self._membership_problem():
            return doubt
        if (
            self._data.engine is None
            or self._data.lease.holder()
            or not (others := self._data.engine.foreign_members())
        ):
            return self._duties.joining.refusal()
        remedy = "<key> and <name> in <cluster> must be equal on all nodes"
        return f"this node and {', '.join(others)} reject each other: {remedy}"

    def start_fault(self) -> str:
        """Return why the node does not count as started. With a master it does its work, also without its engine."""
        return "" if self._data.lease.holder() else self._membership_problem()

    def _membership_problem(self) -> str:
        """Return the doubt about the own entry on a former member, or on a new candidate that finds no cluster."""
        doubt, is_new = (
            self._duties.own_entry.placement.doubt,
            not (self._data.lease.holder() or self._data.registry.has_view),
        )
        return doubt if doubt and (is_new or (self._context.home.engine / "data").exists()) else ""

    def _engine_problem(self) -> str:
        if not self._data.link.is_connected():
            return "the cluster engine is away: known agents are served, enrollment is not possible"
        if not self._data.link.takes_writes():
            return (
                "the cluster engine has no majority: known agents are served, nothing can be changed until more "
                f"of its members are back ({', '.join(self._duties.membership.current())})"
            )
        return ""

    def _child_process_statuses(self) -> list[ProcessStatus]:
        """Return one row for each child process."""
        rows = self._events.acceptor_pool.rows() if self._events.acceptor_pool is not None else []
        process = self._events.analysis.process
        return [*rows, process.row()] if process is not None else rows
