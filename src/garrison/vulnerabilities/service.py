"""The vulnerability service of a node. Without a feed it starts no process and never wakes up."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Any

from garrison.coordination.dispatcher import handler
from garrison.core.errors import ClusterUnavailable, GarrisonError, StoreError
from garrison.core.log import printable
from garrison.core.rpc import RPC_METHODS, A, get_response_type
from garrison.core.tasks import Stop, sleep_or_stop, wait_for_first
from garrison.hosts.schema import agent_id_to_number, format_agent_id
from garrison.vulnerabilities import reports, rpc
from garrison.vulnerabilities.commands import VulnerabilityCommands
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.feed_policy import source_statuses
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.finding_alerts import FindingAlerts
from garrison.vulnerabilities.findings.messages import ReportRequest
from garrison.vulnerabilities.process_client import FindingClient
from garrison.vulnerabilities.reports import ReportPage

POLL_INTERVAL_S = 0.5
"""Seconds between two checks for changes in the hosts' inventories that may need vulnerability alerts."""
RETRY_DELAY_S = 10.0
"""Delay before the vulnerability service retries after a failure.

For feed downloads, the delay doubles with each consecutive failure.
"""

_WITHOUT_FEED: dict[type, Any] = {
    rpc.ShowExposure: reports.FleetExposure(),
    rpc.ShowFindingTrend: reports.FindingTrend([]),
    rpc.ListFindingRevisions: {},
}

log = logging.getLogger(__name__)


class VulnerabilityService:
    """Handles requests about vulnerability findings, keeps the node's copy of the feed current, and raises alerts on
    the master.
    """

    def __init__(self, deps: VulnerabilityDependencies) -> None:
        self._deps = deps
        self._client = FindingClient(deps)
        self._alerts = FindingAlerts(deps, self._client)
        self._changed = asyncio.Event()
        self._errors: dict[str, str] = {}
        deps.shared.add_change_listener(
            lambda kind: self._changed.set() if kind == "vulnerabilities" else None
        )
        deps.dispatcher.add(self, VulnerabilityCommands(deps, self._client))

    @property
    def has_feed(self) -> bool:
        """True if this node has a feed."""
        return self._client.feed is not None

    async def run(self, stop: Stop) -> None:
        """Run the vulnerability service until `stop` is set.

        It assembles a local copy of each published feed, and raises alerts on the master.
        """
        try:
            (await wait_for_first(stop.wait(), self._run_feed_refresh_and_alert_loop(stop))).result()
        finally:
            await self._client.process.shut_down()

    async def _run_feed_refresh_and_alert_loop(self, stop: Stop) -> None:
        wait_s, problem = 0.0, "vulnerabilities raise no alerts"
        while await sleep_or_stop(self._deps.clock, wait_s, stop):
            self._changed.clear()
            try:
                feed = await self._client.refresh_feed()
                wait_s = (
                    0.0 if feed is None or await self._alerts.emit_next_alert_batch(feed) else POLL_INTERVAL_S
                )
            except ClusterUnavailable:  # the status has this problem already
                wait_s = POLL_INTERVAL_S
            except GarrisonError as error:
                self._record_error(problem, error)
                wait_s = 0.0
                await wait_for_first(
                    sleep_or_stop(self._deps.clock, RETRY_DELAY_S, stop), self._changed.wait()
                )
            else:
                self._errors.pop(problem, None)
                if feed is None:
                    await self._changed.wait()

    async def fetch_feed_periodically(self, stop: Stop) -> None:
        """Download and import the feed at startup and after each configured interval, until `stop`."""
        from garrison.vulnerabilities.fetch_client import fetch_feed

        wait_s, retry_s, problem = 0.0, RETRY_DELAY_S, "the vulnerability feed cannot be fetched"
        while await sleep_or_stop(self._deps.clock, wait_s, stop):
            try:
                (await wait_for_first(stop.wait(), fetch_feed(self._deps))).result()
            except GarrisonError as error:
                self._record_error(problem, error)
                wait_s, retry_s = retry_s, min(2 * retry_s, self._deps.config.interval_s / 4)
            else:
                self._errors.pop(problem, None)
                wait_s, retry_s = self._deps.config.interval_s, RETRY_DELAY_S

    def _record_error(self, problem: str, error: GarrisonError) -> None:
        text = f"{problem}: {printable(str(error), 300)}"
        if self._errors.get(problem) != text:
            log.warning("%s", text)
        self._errors[problem] = text

    def _source_statuses(self) -> tuple[reports.FeedSourceStatus, ...]:
        feed, deps = self._client.feed, self._deps
        return source_statuses(feed.summary, deps.clock.now(), deps.config.max_age_s) if feed else ()

    def problems(self) -> list[str]:
        """Return the vulnerability service's warnings for the node's status.

        Only the master reports on feed sources and decisions, which all nodes share.
        """
        old = ", ".join(
            f"{source.name} ({source.date})" for source in self._source_statuses() if source.is_old
        )
        alarm = (
            f"the vulnerability feed has old data of {old}: build and import a new one with garrison feeds"
        )
        shared = [alarm if old else "", self._describe_decision_problem()] if self._deps.is_master() else []
        return [*self._errors.values(), *filter(None, shared)]

    def _describe_decision_problem(self) -> str:
        try:
            self._deps.folder.read_decisions()
        except StoreError as error:
            return f"the decisions about findings cannot be read: {printable(str(error), 300)}"
        return ""

    def dropped(self) -> dict[str, int]:
        """Return the number of vulnerability alerts that were omitted since startup, under the key
        `vulnerability_alerts`.
        """
        return {"vulnerability_alerts": self._alerts.omitted}

    def _select_hosts(self, numbers: Sequence[int] | None) -> frozenset[int]:
        """Return the registered agents among `numbers`, or all. A source has no host, so it is left out."""
        registry = self._deps.registry
        agents = registry.agents() if numbers is None else map(registry.agent, map(format_agent_id, numbers))
        return frozenset(agent_id_to_number(agent.id) for agent in agents if agent and agent.source is None)

    async def query_findings(self, query: rpc.FindingQuery[A]) -> A:
        """Run a query about findings against this node's feed and host states.

        Without a feed the result is empty. Raises `Refused`.
        """
        self._deps.require_trusted_node()
        if feed := await self._client.refresh_feed():
            context, name = self._client.build_context(feed), RPC_METHODS[type(query)].name
            request = ReportRequest(context, name, query.wanted, self._select_hosts(query.wanted.agents))
            return await self._client.send_request(request, get_response_type(query))
        if isinstance(query, rpc.ExplainCve):
            raise FeedError("The cluster has no feed. Import one with: garrison feeds import FILE")
        empty: A = _WITHOUT_FEED.get(type(query), ReportPage([], 0))
        return empty

    async def get_finding_digests_by_agent(self) -> dict[str, str]:
        """Return a digest of each agent's vulnerability findings, by agent id.

        Outputs compare these digests to send only the agents whose findings changed.
        """
        return await self.query_findings(rpc.ListFindingRevisions())

    @handler
    async def _get_feed_status(self, request: rpc.ShowFeed) -> reports.VulnerabilityFeedStatus:
        errors = tuple(self._errors.values())
        if feed := await self._client.refresh_feed():
            return reports.VulnerabilityFeedStatus(
                feed.summary.built, feed.imported, feed.signer, self._source_statuses(), errors
            )
        return reports.VulnerabilityFeedStatus(problems=errors)

    @handler
    async def _list_cves(self, request: rpc.ListCves) -> ReportPage[reports.FleetCve]:
        return await self.query_findings(request)

    @handler
    async def _list_findings(self, request: rpc.ListFindings) -> ReportPage[reports.HostFinding]:
        return await self.query_findings(request)

    @handler
    async def _list_hosts(self, request: rpc.ListExposedHosts) -> ReportPage[reports.HostExposure]:
        return await self.query_findings(request)

    @handler
    async def _list_package_updates(
        self, request: rpc.ListPackageUpdates
    ) -> ReportPage[reports.PackageUpdate]:
        return await self.query_findings(request)

    @handler
    async def _get_exposure_summary(self, request: rpc.ShowExposure) -> reports.FleetExposure:
        return await self.query_findings(request)

    @handler
    async def _get_finding_trend(self, request: rpc.ShowFindingTrend) -> reports.FindingTrend:
        return await self.query_findings(request)

    @handler
    async def _explain_cve(self, request: rpc.ExplainCve) -> reports.CveExplanation:
        return await self.query_findings(request)

    @handler
    async def _get_finding_digests(self, request: rpc.ListFindingRevisions) -> dict[str, str]:
        return await self.query_findings(request)
