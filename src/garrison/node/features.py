"""Assembles the node's features that build on event analysis: vulnerability detection, outputs, alert history, jobs and
the log test.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any

from garrison.analysis.roster import names_agent_fields
from garrison.analysis.run import Analyzer
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import ClusterUnavailable, PeerError
from garrison.core.rpc import Document, Request
from garrison.filesync.large_files import LargeFiles
from garrison.history.copies.backup import HistoryBackup
from garrison.history.copies.service import CopyDependencies, HistoryCopies
from garrison.history.keeper import HistoryKeeper
from garrison.history.rehearsal.cluster_jobs import ClusterJobs
from garrison.history.rehearsal.node_jobs import NodeJobs
from garrison.history.rehearsal.orders import FeedTask, JobOrder, ProcessOrder, RehearsalTask
from garrison.history.search.cluster_client import describe_down_node, list_retention_deletions
from garrison.history.search.rpc_server import AlertSearch, SearchedNodes
from garrison.hosts.schema import agent_id_to_number
from garrison.incidents.live.service import IncidentDependencies, IncidentService
from garrison.incidents.live.signal_server import SignalServer
from garrison.incidents.record_store import IncidentRecordStore
from garrison.indicators.dependencies import IndicatorDependencies
from garrison.indicators.feed_store import FeedStore
from garrison.indicators.service import IndicatorService
from garrison.ingest.probe_client import probe_node_name
from garrison.node.analysis import make_alert_context, read_ruleset
from garrison.node.cluster_data import ClusterData
from garrison.node.context import NodeContext
from garrison.node.event_path import EventPath
from garrison.outputs.service import OutputSet
from garrison.outputs.states.ports import StateSources
from garrison.outputs.takeover import OutputTakeover
from garrison.pipeline.logtest import LogTestSessions
from garrison.pipeline.logtest_server import LogTestServer
from garrison.places.service import PlaceService
from garrison.registry.memberships import Tenures
from garrison.registry.model import Agent
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.exports import to_vulnerability_index_document
from garrison.vulnerabilities.folder_store import VulnerabilityFolder
from garrison.vulnerabilities.rpc import FindingFilter, ListFindings
from garrison.vulnerabilities.service import VulnerabilityService
from garrison.wire.event_line import format_agent_location


class Features:
    """The node's vulnerability detection, outputs, alert history, jobs and log test.

    `run_audited` runs a command for an account and records it in the audit log.
    """

    def __init__(
        self,
        context: NodeContext,
        data: ClusterData,
        events: EventPath,
        run_audited: Callable[[Request[Any], str], Awaitable[Any]],
    ) -> None:
        self._context = context
        self._data = data
        self._events = events
        config, home, clock, entropy = context.config, context.home, context.clock, context.entropy
        self.large_files = LargeFiles(
            home.root, data.shared, data.dispatcher, clock, is_restricted=data.is_restricted
        )
        self.places = PlaceService(
            home.root, events.analysis.intel, data.shared, self.large_files, data.dispatcher, clock
        )
        self.vulnerabilities = VulnerabilityService(
            VulnerabilityDependencies(
                folder=VulnerabilityFolder(home.root),
                config=config.feeds,
                clock=clock,
                entropy=entropy,
                link=data.link,
                dispatcher=data.dispatcher,
                shared=data.shared,
                large_files=self.large_files,
                registry=data.registry,
                analysis=events.analysis.pipeline,
                is_restricted=data.is_restricted,
                is_master=data.lease.is_held,
                hosts_moment=lambda: events.hosts.moment,
                run_audited=run_audited,
            )
        )
        self.indicators = IndicatorService(
            IndicatorDependencies(
                store=FeedStore(home.root, data.link, data.shared, self.large_files, data.dispatcher),
                intel=events.analysis.intel,
                config=config.feeds,
                clock=clock,
                dispatcher=data.dispatcher,
                shared=data.shared,
                is_master=data.lease.is_held,
                get_master=data.lease.get_holder,
                list_live_nodes=lambda: [node.name for node in data.presence.list_live_nodes()],
                list_absent_nodes=lambda: [node.name for node in data.known_nodes.list_absent()],
                list_own_networks=lambda: [
                    *config.responding.white_list,
                    *(node.address for node in data.presence.list_live_nodes()),
                ],
                run_job=lambda task, period, timeout_s: cluster_jobs.run_feed_job(task, period, timeout_s),
                make_analyzer=lambda intel, roster: Analyzer(
                    events.analysis.ruleset_reloader.analyzer.program,
                    host_name=context.host_name.encode(),
                    intel=intel,
                    roster=roster or events.analysis.profiles.roster,
                ),
                list_tenures=data.registry.list_tenures,
                locate_host=self._locate_host,
                write_alerts=events.analysis.pipeline.write_alerts,
            )
        )
        self.outputs = OutputSet(
            home, context.node_name, context.host_name, clock, entropy, self._make_state_index_sources()
        )
        self.history = HistoryKeeper(home.logs, config.history, clock, self.outputs.find_undelivered_files)
        self.history_copies = self._make_history_copies()
        self.history_backup = HistoryBackup(data.link, home.logs, config.history, clock)
        self.alert_search = AlertSearch(
            data.link, home.logs, clock, self._list_nodes_to_search, context.instance
        )
        self.jobs = NodeJobs(self._build_job_process_request, home.job_spools, clock)
        self.logtest = self._make_logtest_server()
        cluster_jobs = ClusterJobs(
            self.jobs,
            data.dispatcher,
            clock,
            entropy,
            nodes=self._node_names,
            agents=data.registry.agents,
            restricted_agents=self._list_restricted_agents,
            uname=lambda agent_id: status.uname if (status := data.status_table.get(agent_id)) else None,
            coverage=self.history_copies.plan_coverage,
            is_live=lambda node: node == context.node_name or data.presence.is_live(node),
        )
        data.dispatcher.add(self.jobs, cluster_jobs, self.history_copies.source, self.alert_search)
        self.incidents = self._make_incidents()
        self.incident_records = IncidentRecordStore(home.logs, context.host_name, clock, self.outputs)
        self.incidents.add_listener(self.incident_records.add_change, self.outputs.sends_incidents)

    async def load_intel(self) -> None:
        """Give the analysis the feeds and the databases of places that are on this node's disk."""
        await self.indicators.load_changed_feeds()
        await self.places.load()

    def _locate_host(self, host_id: str) -> tuple[bytes, str] | None:
        """Return the location of a host's file events, and the node if it is a node's own host."""
        if agent := self._data.registry.agent(host_id):
            return format_agent_location(agent.id, agent.name, agent.ip, b"syscheck"), ""
        return (b"syscheck", node) if (node := self._events.find_host_node(host_id)) else None

    def _make_incidents(self) -> IncidentService:
        context, data = self._context, self._data
        is_on = bool(context.config.internal.garrison_incidents)

        def find_agent(agent_id: str, node: str) -> str | None:
            agent = data.registry.agent(agent_id)
            return agent.name if agent and data.find_serving_node(agent_id) == node else None

        service = IncidentService(
            IncidentDependencies(
                link=data.link,
                dispatcher=data.dispatcher,
                lease=data.lease,
                clock=context.clock,
                entropy=context.entropy,
                is_on=is_on,
                saved_changes=data.incident_work,
                list_live_nodes=data.presence.list_live_nodes,
                restored=context.home.restored_incidents,
                offered=context.home.offered_incidents,
                map_cluster=self.history_copies.map_known_cluster,
                is_restricted=data.restricted_nodes.is_restricted,
                find_agent=find_agent,
                list_memberships=data.registry.list_memberships,
                list_tenures=data.registry.list_tenures,
                get_importance=data.registry.get_importance,
            )
        )
        signals = SignalServer(
            context.home.logs, context.clock, is_on=is_on and context.config.global_.jsonout_output
        )
        data.dispatcher.add(service, signals)
        return service

    def _make_history_copies(self) -> HistoryCopies:
        context, data = self._context, self._data
        deps = CopyDependencies(
            link=data.link,
            presence=data.presence,
            clock=context.clock,
            entropy=context.entropy,
            outputs=OutputTakeover(self.outputs, context.entropy),
            list_absent_nodes=data.known_nodes.list_absent,
            is_restricted=lambda node: (
                data.is_restricted if node == context.node_name else data.restricted_nodes.is_restricted(node)
            ),
            knows_nodes=lambda: data.known_nodes.is_caught_up and data.restricted_nodes.is_caught_up,
            is_master=data.lease.is_held,
            probe_node=self._probe_node,
            lacks_node_list=lambda: data.known_nodes.is_unknown,
        )
        return HistoryCopies(context.home.logs, context.config.history, deps)

    async def _probe_node(self, node: NodeInfo) -> bool | None:
        """Return True if this node itself answers on its agent port, False if its host refuses, and else None."""
        try:
            key = self._data.cluster_keys.active_key()
            return await probe_node_name(node.address, node.agent_port, key) == node.name or None
        except ConnectionRefusedError:
            return False
        except (OSError, TimeoutError, PeerError):
            return None

    def _list_nodes_to_search(self) -> SearchedNodes:
        live, absent = self._data.presence.list_live_nodes(), self._data.known_nodes.list_absent()
        missing = {
            node.name: describe_down_node(node.name, node.history_since, node.left_at) for node in absent
        }
        return SearchedNodes(
            [node.name for node in live],
            missing,
            list_retention_deletions(live),
            self.history_copies.plan_coverage(),
        )

    def _node_names(self) -> list[str]:
        """Return the names of all nodes, including those that are down, with this node first."""
        this_node, nodes = (
            self._context.node_name,
            (*self._data.presence.list_live_nodes(), *self._data.known_nodes.list_absent()),
        )
        return [this_node, *sorted({node.name for node in nodes} - {this_node})]

    def _list_restricted_agents(self, node: str) -> list[Agent] | None:
        """Return the agents that connected to a restricted node last; None for a trusted node."""
        data = self._data
        if not data.restricted_nodes.is_caught_up:
            raise ClusterUnavailable("the identities are not known here yet")
        if not data.restricted_nodes.is_restricted(node):
            return None
        return [agent for agent in data.registry.agents() if data.find_serving_node(agent.id) == node]

    def _build_job_process_request(self, job_order: JobOrder) -> ProcessOrder:
        context, task = self._context, job_order.task
        ruleset = read_ruleset(context.home)
        drafts = task.files.values() if isinstance(task, RehearsalTask) else ()
        has_details = names_agent_fields([*(file.text for file in ruleset.rules), *filter(None, drafts)])
        return ProcessOrder(
            order=job_order,
            ruleset=ruleset,
            profiles=self._events.analysis.profiles.map_profiles(has_details=has_details),
            tenures=self._map_tenures() if isinstance(task, FeedTask) else {},
            logs=str(context.home.logs),
            host_name=context.host_name,
            memory_bytes=context.config.internal.garrison_detection_memory_mb << 20,
            shares_detection=bool(context.config.internal.garrison_shared_detection),
            ignores_each_agent=bool(context.config.internal.garrison_ignore_each_agent),
            keeps_events=context.config.history.keeps_events,
            home=str(context.home.root),
            node=context.node_name,
        )

    def _map_tenures(self) -> dict[str, Tenures]:
        registry = self._data.registry
        ids = {*dict(registry.pasts), *(agent.id for agent in registry.snapshot())}
        pairs = ((agent_id, registry.list_tenures(agent_id)) for agent_id in ids)
        return {agent_id: tenures for agent_id, tenures in pairs if any(item.customer for item in tenures)}

    def _make_logtest_server(self) -> LogTestServer | None:
        context, config = self._context, self._context.config
        if not config.rule_test.enabled:
            return None
        alert_context = make_alert_context(
            config, context.host_name, self._data.status_table, self._data.registry
        )
        analysis = self._events.analysis
        sessions = LogTestSessions(
            config.rule_test,
            context.host_name.encode(),
            alert_context,
            analysis.intel,
            analysis.profiles.roster,
        )
        path, read = context.home.logtest_socket, partial(read_ruleset, context.home)
        return LogTestServer(path, sessions, read, context.clock, context.entropy)

    def _make_state_index_sources(self) -> StateSources:
        """Return the data sources for the `wazuh-states-*` indices.

        Without a cluster, the host name serves as the cluster name, as in Wazuh 4.x.
        """
        context, data = self._context, self._data

        def get_agent_fields(agent_id: str) -> dict[str, str | None]:
            agent, status = data.registry.agent(agent_id), data.status_table.get(agent_id)
            return {
                "agent_name": agent.name if agent else self._events.find_host_node(agent_id) or None,
                "agent_version": (status.version or "").rpartition(" ")[2] if status else None,
                "agent_host_ip": status.address if status else None,
            }

        async def get_finding_revisions() -> dict[str, str] | None:
            if not self.vulnerabilities.has_feed:
                return None
            return await self.vulnerabilities.get_finding_digests_by_agent()

        async def list_finding_documents(agent_id: str) -> Iterable[Document]:
            page = await self.vulnerabilities.query_findings(
                ListFindings(FindingFilter(agents=[agent_id_to_number(agent_id)]))
            )
            return map(to_vulnerability_index_document, page.items)

        cluster = context.config.cluster
        return StateSources(
            cluster=cluster.name if cluster.present and not cluster.disabled else context.host_name,
            is_sender=lambda: context.is_ready and data.lease.is_held(),
            agent_cells=get_agent_fields,
            finding_revisions=get_finding_revisions,
            findings=list_finding_documents,
        )
