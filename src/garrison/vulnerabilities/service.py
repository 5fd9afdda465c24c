"""The vulnerability service of a node. Without a feed it starts no process and never wakes up."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from garrison.coordination.dispatcher import handler
from garrison.core.errors import ClusterUnavailable, GarrisonError, StoreError
from garrison.core.log import printable
from garrison.core.rpc import TABLE, A, answer_type
from garrison.core.tasks import Stop, every, first_of, pause
from garrison.vulnerabilities import reports, rpc
from garrison.vulnerabilities.commands import VulnerabilityCommands
from garrison.vulnerabilities.decisions import describe_broad_decisions
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.feed_policy import source_statuses
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.finding_alerts import FindingAlerts
from garrison.vulnerabilities.findings.messages import ReportRequest
from garrison.vulnerabilities.folder_store import UPLOAD_IDLE_S
from garrison.vulnerabilities.process_client import FindingClient
from garrison.vulnerabilities.reports import ReportPage

POLL_S = 0.5
"""Time between two looks for changed hosts."""
RETRY_S = 10.0
"""The pause after a fault; it doubles for a fetch."""

_WITHOUT_FEED: dict[type, Any] = {
    rpc.ShowExposure: reports.FleetExposure(),
    rpc.ShowFindingTrend: reports.FindingTrend([]),
    rpc.ListFindingRevisions: {},
}

log = logging.getLogger(__name__)


class VulnerabilityService:
    """Answers the questions about findings, follows the feed, and raises alerts on the master."""

    def __init__(self, deps: VulnerabilityDependencies) -> None:
        self._deps = deps
        self._client = FindingClient(deps)
        self._alerts = FindingAlerts(deps, self._client)
        self._changed = asyncio.Event()
        self._faults: dict[str, str] = {}
        deps.shared.on_change(lambda kind: self._changed.set() if kind == "vulnerabilities" else None)
        deps.dispatcher.add(self, VulnerabilityCommands(deps, self._client))

    @property
    def has_feed(self) -> bool:
        """True if this node has a feed."""
        return self._client.feed is not None

    async def run(self, stop: Stop) -> None:
        """Keep a copy of each feed and raise alerts, until `stop`."""
        expiry = every(self._deps.clock, UPLOAD_IDLE_S, self._expire_uploads, stop, name="feed uploads")
        try:
            (await first_of(expiry, self._follow_feed_and_alert(stop))).result()
        finally:
            await self._client.process.end()

    async def _expire_uploads(self) -> None:
        await asyncio.to_thread(self._deps.folder.expire_uploads, self._deps.clock.now())

    async def _follow_feed_and_alert(self, stop: Stop) -> None:
        wait_s, fault = 0.0, "vulnerabilities raise no alerts"
        while await pause(self._deps.clock, wait_s, stop):
            self._changed.clear()
            try:
                feed = await self._client.refresh()
                wait_s = 0.0 if feed is None or await self._alerts.step(feed) else POLL_S
            except ClusterUnavailable:  # the status has this problem already
                wait_s = POLL_S
            except GarrisonError as error:
                self._record_error(fault, error)
                wait_s = 0.0
                await first_of(pause(self._deps.clock, RETRY_S, stop), self._changed.wait())
            else:
                self._faults.pop(fault, None)
                if feed is None:
                    await self._changed.wait()

    async def fetch(self, stop: Stop) -> None:
        """Fetch the feed at the start and after each interval, until `stop`."""
        from garrison.vulnerabilities.fetch_client import fetch_feed

        wait_s, retry_s, fault = 0.0, RETRY_S, "the vulnerability feed cannot be fetched"
        while await pause(self._deps.clock, wait_s, stop):
            try:
                (await first_of(stop.wait(), fetch_feed(self._deps))).result()
            except GarrisonError as error:
                self._record_error(fault, error)
                wait_s, retry_s = retry_s, min(2 * retry_s, self._deps.config.interval_s / 4)
            else:
                self._faults.pop(fault, None)
                wait_s, retry_s = self._deps.config.interval_s, RETRY_S

    def _record_error(self, fault: str, error: GarrisonError) -> None:
        text = f"{fault}: {printable(str(error), 300)}"
        if self._faults.get(fault) != text:
            log.warning("%s", text)
        self._faults[fault] = text

    def _source_statuses(self) -> tuple[reports.FeedSourceStatus, ...]:
        feed, deps = self._client.feed, self._deps
        return source_statuses(feed.summary, deps.clock.now(), deps.config.max_age_s) if feed else ()

    def problems(self) -> list[str]:
        """Return texts for the node's status. Only the master reports sources and decisions, which all nodes share."""
        old = ", ".join(
            f"{source.name} ({source.date})" for source in self._source_statuses() if source.is_old
        )
        alarm = (
            f"the vulnerability feed has old data of {old}: build and import a new one with garrison feeds"
        )
        shared = [alarm if old else "", self._decision_problem()] if self._deps.is_master() else []
        return [*self._faults.values(), *filter(None, shared)]

    def _decision_problem(self) -> str:
        try:
            return describe_broad_decisions(self._deps.folder.decisions(), self._deps.clock.now())
        except StoreError as error:
            return f"the decisions about findings cannot be read: {printable(str(error), 300)}"

    def dropped(self) -> dict[str, int]:
        """Return the number of alerts that were not raised since the start."""
        return {"vulnerability_alerts": self._alerts.omitted}

    async def ask(self, question: rpc.FindingQuery[A]) -> A:
        """Return the answer by this node's feed and host states; it is empty without a feed. Raises `Refused`."""
        self._deps.require_trusted()
        if feed := await self._client.refresh():
            request = ReportRequest(self._client.context(feed), TABLE[type(question)].name, question.wanted)
            return await self._client.ask(request, answer_type(question))
        if isinstance(question, rpc.ExplainCve):
            raise FeedError("The cluster has no feed. Import one with: garrison feeds import FILE")
        empty: A = _WITHOUT_FEED.get(type(question), ReportPage([], 0))
        return empty

    async def revisions(self) -> dict[str, str]:
        """Return a digest for each agent with findings, so that an output sends only the agents that changed."""
        return await self.ask(rpc.ListFindingRevisions())

    @handler
    async def _get_feed_status(self, request: rpc.ShowFeed) -> reports.FeedStatus:
        faults = tuple(self._faults.values())
        if feed := await self._client.refresh():
            return reports.FeedStatus(
                feed.summary.built, feed.imported, feed.signer, self._source_statuses(), faults
            )
        return reports.FeedStatus(problems=faults)

    @handler
    async def _list_cves(self, request: rpc.ListCves) -> ReportPage[reports.FleetCve]:
        return await self.ask(request)

    @handler
    async def _list_findings(self, request: rpc.ListFindings) -> ReportPage[reports.HostFinding]:
        return await self.ask(request)

    @handler
    async def _list_hosts(self, request: rpc.ListExposedHosts) -> ReportPage[reports.HostExposure]:
        return await self.ask(request)

    @handler
    async def _list_updates(self, request: rpc.ListPackageUpdates) -> ReportPage[reports.PackageUpdate]:
        return await self.ask(request)

    @handler
    async def _get_summary(self, request: rpc.ShowExposure) -> reports.FleetExposure:
        return await self.ask(request)

    @handler
    async def _get_trend(self, request: rpc.ShowFindingTrend) -> reports.FindingTrend:
        return await self.ask(request)

    @handler
    async def _explain_cve(self, request: rpc.ExplainCve) -> reports.CveExplanation:
        return await self.ask(request)

    @handler
    async def _get_revisions(self, request: rpc.ListFindingRevisions) -> dict[str, str]:
        return await self.ask(request)
