"""The status of this node: its parts, counters and problems, for tools and for the cluster's status."""

from __future__ import annotations

from typing import TYPE_CHECKING

from garrison.cluster.admission.plan import Reason
from garrison.cluster.balance.rate import Rate
from garrison.cluster.network.own_entry import closed_ipv6_ports
from garrison.cluster.rpc.nodes import OwnStatus, PartStatus, ProcessStatus
from garrison.cluster.status.commands import disk_space, engine_state
from garrison.cluster.status.history import History, HistoryReading
from garrison.cluster.status.losses import RecentLosses
from garrison.cluster.status.report import NodeReport
from garrison.core import version
from garrison.core.garbage import ConnectionWaves, freeze
from garrison.core.log import lost_log_lines
from garrison.history.search.cluster_client import deletions_of, down_text
from garrison.history.search.rpc_server import SearchedNodes
from garrison.ingest.ports import IntakeReport, joined_reports
from garrison.pipeline.event_counts_store import REPORTED, KillLoss
from garrison.registry.statuses.model import by_state

if TYPE_CHECKING:
    from garrison.node.assemble import Node


class NodeStatus:
    """Reads the parts of a node. `killed` has the events that were lost when the last process was killed."""

    def __init__(self, node: Node, killed: KillLoss) -> None:
        self._node = node
        self._killed = killed
        self._alert_rate, self._alerts_per_s = Rate(), 0.0
        self._started_at = node.clock.monotonic()
        self._waves = ConnectionWaves()
        self._losses = RecentLosses()
        self.history = History()

    def is_open(self) -> bool:
        """Return True when all configured ports are open."""
        node = self._node
        ports = [syslog.listening for syslog in node.syslog if syslog.will_listen]
        if node.agents is not None and not self._closed():
            ports.append(node.agents.listening)
        if node.enrollment is not None:
            ports.append(node.enrollment.listening)
        if node.analysis.process is not None:
            ports.append(node.analysis.process.opened)
        return all(port.is_set() for port in ports)

    def _closed(self) -> tuple[Reason, ...]:
        return self._node.admission.reasons() if self._node.admission is not None else ()

    def _connected(self) -> int:
        return self._node.agents.connected() if self._node.agents is not None else 0

    async def sample(self) -> None:
        """Update rates, history and the node's entry in the list of nodes."""
        node = self._node
        counted_twice = node.acceptor_pool.events.replayed if node.acceptor_pool is not None else 0
        node.event_counts.note(REPORTED, self._lost_events() + counted_twice)
        if (kept := node.registry.kept()) != node.presence.node_info().kept_agents:
            node.presence.change(kept_agents=kept)
        node.presence.change(history_since=int(min(filter(None, node.history.since.values()), default=0)))
        deleted = node.history.deleted_until
        node.presence.change(alerts_deleted_until=deleted["alerts"], events_deleted_until=deleted["events"])
        self._alerts_per_s = self._alert_rate.feed(node.analysis.pipeline.alerts, node.clock.monotonic())
        self._losses.problems(self._intake().dropped, node.clock.monotonic())
        at = node.clock.now().timestamp()
        if self.history.is_due(at):
            self.history.note(self._reading(), at)
        self.history.note_alerts(node.analysis.outputs.counts())
        if node.is_ready and node.agents is not None and self._waves.is_over(self._connected()):
            freeze()

    def searched_nodes(self) -> SearchedNodes:
        """Return the nodes of a search."""
        absent = self._node.known_nodes.absent()
        missing = {each.name: down_text(each.name, each.history_since, each.left_at) for each in absent}
        live = self._node.presence.nodes()
        return SearchedNodes([each.name for each in live], missing, deletions_of(live))

    def _lost_events(self) -> int:
        """Return the events that were lost with child processes since the node's start."""
        children = (self._node.acceptor_pool, self._node.analysis.process)
        return sum(child.lost_events for child in children if child is not None)

    def _intake(self) -> IntakeReport:
        """Return the losses and problems of all ports that take events, and the node's other losses."""
        node = self._node
        others = {
            "journal_messages": node.event_journals.skipped,
            "node_messages": node.link.dropped_messages,
            "log_lines": lost_log_lines(),
        }
        agents = node.agents.report() if node.agents is not None else IntakeReport()
        return joined_reports([agents, *(server.report() for server in node.syslog), IntakeReport(others)])

    def _reading(self) -> HistoryReading:
        node = self._node
        return HistoryReading(
            events=node.analysis.pipeline.received,
            alerts=node.analysis.outputs.counts(),
            agents=self._connected(),
            states=by_state(node.status_table.all(), node.registry.count()),
        )

    def report(self) -> NodeReport:
        """Return this node's report for the cluster's status."""
        node, status = self._node, self.status()
        (logs_free, logs_size), (engine_free, engine_size) = map(
            disk_space, (node.home.logs, node.home.engine)
        )
        return NodeReport(
            name=node.node_name,
            at=node.clock.now().timestamp(),
            version=version.GARRISON,
            uptime_s=node.clock.monotonic() - self._started_at,
            connected_agents=status.agents,
            events=status.events,
            alerts=status.alerts,
            events_per_s=node.presence.node_info().events_per_s,
            alerts_per_s=self._alerts_per_s,
            unfinished=status.unfinished,
            waiting_bytes=node.analysis.outputs.pending_bytes,
            logs_free=logs_free,
            logs_size=logs_size,
            engine_free=engine_free,
            engine_size=engine_size,
            rules=status.rules,
            config_digest=node.presence.node_info().config_digest,
            engine=engine_state(node.link),
            closed="; ".join(status.closed),
            problems=tuple(status.problems),
            alarms=tuple(status.alarms),
            notices=tuple(status.notices),
            outputs=tuple(status.outputs),
            alerts_since=int(node.history.since["alerts"]),
            events_since=int(node.history.since["events"]),
            open_enroll_port=node.config.auth.port if node.config.auth.is_open else 0,
        )

    def status(self) -> OwnStatus:
        """Return whether each part runs, the counters since the start, and the problems."""
        node, agents, analysis = self._node, self._node.agents, self._node.analysis
        alarms, processes, intake = self._alarms(), self._process_rows(), self._intake()
        losses = self._losses.problems(intake.dropped, node.clock.monotonic())
        return OwnStatus(
            node=node.node_name,
            version=version.GARRISON,
            ready=node.is_ready or bool(node.backup.fault),
            awaits=[] if node.registry.has_view or node.lease.holder() else node.membership.current(),
            engine="connected" if node.link.is_connected() else "away",
            open=not self._closed(),
            closed=[reason.value for reason in self._closed()],
            parts=[PartStatus(name, is_up) for name, is_up in self._running().items()],
            problems=[
                *alarms,
                *self._problems(processes),
                *intake.problems,
                *losses,
                *node.config_reload.unread_sources(),
                *node.config_reload.not_honored(),
            ],
            alarms=alarms,
            notices=[*node.joining.notices(), *node.link.transfers.notices(node.shared.contents.paths)],
            refusal=self.refusal(),
            start_fault=self.start_fault(),
            agents=self._connected(),
            max_agents=agents.max_agents() if agents is not None else 0,
            waiting=agents.waiting() if agents is not None else 0,
            delayed=agents.delayed() if agents is not None else 0,
            events=analysis.pipeline.received,
            alerts=analysis.pipeline.alerts,
            unjudged=analysis.pipeline.unjudged,
            failed=analysis.pipeline.failed,
            unfinished=analysis.pipeline.unfinished,
            rules=analysis.ruleset_reloader.rules,
            responses={
                "sent": node.responding.sent,
                "missed": node.responding.missed + analysis.dropped_responses,
            },
            forgotten=dict(analysis.ruleset_reloader.forgotten()),
            host_drops=node.hosts.dropped() | node.vulnerabilities.dropped(),
            processes=processes,
            outputs=node.outputs.statuses(),
            lost=self._lost_events() + self._killed.events,
            dropped=intake.dropped,
            budget_waits=intake.waits,
        )

    def _running(self) -> dict[str, bool]:
        """Return whether each daemon of 4.x, as tools name them, has its counterpart running here."""
        node, analysis = self._node, self._node.analysis
        has_port = node.agents is not None and (node.agents.listening.is_set() or bool(self._closed()))
        running = {
            "wazuh-clusterd": node.link.is_connected(),
            "wazuh-monitord": True,
            "wazuh-remoted": has_port,
            "wazuh-analysisd": analysis.ruleset_reloader.is_judging and analysis.outputs.healthy(),
            "wazuh-db": True,
            "wazuh-authd": node.enrollment is not None and node.enrollment.listening.is_set(),
        }
        if not node.config.cluster.present or node.config.cluster.disabled:
            del running["wazuh-clusterd"]
        if node.enrollment is None:
            del running["wazuh-authd"]
        return running

    def _alarms(self) -> list[str]:
        """Return the problems that are critical: the engine lost data that this node still has."""
        node = self._node
        if node.joining.is_founding():
            return []
        users = node.api.store.alarm() if node.api is not None else ""
        return [text for text in (node.registry.alarm(), node.shared.alarm(), users) if text]

    def _problems(self, processes: list[ProcessStatus]) -> list[str]:
        """Return all other problems, each as "fault: remedy"."""
        node = self._node
        waiting = node.agents.waiting() if node.agents is not None else 0
        faults = [
            node.analysis.ruleset_reloader.fault,
            *node.analysis.ruleset_reloader.problems(node.clock.now().timestamp()),
            node.analysis.outputs.reason(),
            *(f"no agents are taken: {reason.value}" for reason in self._closed()),
            f"{waiting} agents wait for admission (garrison.admit_per_s)" if waiting else "",
            self.refusal() or node.own_entry.placement.doubt,
            node.joining.problem,
            self._engine_problem(),
            closed_ipv6_ports(node.config, node.presence.node_info().address),
            node.enrollment.fault() if node.enrollment is not None else "",
            node.membership.fault(),
            node.config_reload.unknown_responses(),
            self._killed.problem(node.clock.monotonic()),
            node.event_journals.problem(),
            *node.config_reload.problems(),
            *node.shared.problems(),
            *node.link.transfers.problems(node.shared.contents.paths),
            *node.outputs.problems(),
            *node.duties.problems(),
            *(f"{row.name} is being restarted" for row in processes if row.pid is None),
            node.presence.refusal,
            *node.backup.problems(),
            *node.history.problems,
            *node.history_copies.problems,
            *node.hosts.problems(),
            *node.vulnerabilities.problems(),
            *node.group_faults.problems(),
            *node.old_agents.problems(),
        ]
        return [fault for fault in faults if fault]

    def refusal(self) -> str:
        """Return why the cluster rejects this node. For a member with a wrong key, only its own engine knows it."""
        node = self._node
        if doubt := self._member_doubt():
            return doubt
        if node.engine is None or node.lease.holder() or not (others := node.engine.foreign_members()):
            return node.joining.refusal()
        remedy = "<key> and <name> in <cluster> must be equal on all nodes"
        return f"this node and {', '.join(others)} reject each other: {remedy}"

    def start_fault(self) -> str:
        """Return why the node does not count as started. With a master it does its work, also without its engine."""
        return "" if self._node.lease.holder() else self._member_doubt()

    def _member_doubt(self) -> str:
        """Return the doubt about the own entry on a former member, or on a new candidate that finds no cluster."""
        node = self._node
        doubt, is_new = node.own_entry.placement.doubt, not (node.lease.holder() or node.registry.has_view)
        return doubt if doubt and (is_new or (node.home.engine / "data").exists()) else ""

    def _engine_problem(self) -> str:
        if not self._node.link.is_connected():
            return "the cluster engine is away: known agents are served, enrollment is not possible"
        if not self._node.link.takes_writes():
            return (
                "the cluster engine has no majority: known agents are served, nothing can be changed until more "
                f"of its members are back ({', '.join(self._node.membership.current())})"
            )
        return ""

    def _process_rows(self) -> list[ProcessStatus]:
        """Return one row for each child process."""
        rows = self._node.acceptor_pool.rows() if self._node.acceptor_pool is not None else []
        process = self._node.analysis.process
        return [*rows, process.row()] if process is not None else rows
