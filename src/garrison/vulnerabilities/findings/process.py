"""The findings process. It reads the feed, the decisions and the host states, and keeps its results only in memory."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import cache
from pathlib import Path

import msgspec
from msgspec.structs import replace

from garrison.core.errors import GarrisonError, Refused
from garrison.core.garbage import reduce_gc_frequency
from garrison.core.request_process import serve_requests
from garrison.core.rpc import TABLE, encode
from garrison.hosts.reader import HostReader, read_hosts
from garrison.hosts.schema import SECOND, from_timestamp_us, store_path, to_timestamp_us
from garrison.vulnerabilities import rpc
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.findings.changes import FindingComparison
from garrison.vulnerabilities.findings.fleet import DecisionBook, FleetIndex
from garrison.vulnerabilities.findings.host import HostDossier
from garrison.vulnerabilities.findings.judged import FleetJudge, HostScan, JudgedHost
from garrison.vulnerabilities.findings.messages import (
    AlertPosition,
    EventRequest,
    FeedCheckRequest,
    FindingContext,
    FindingEvents,
    FindingReply,
    FindingRequest,
    ReportRequest,
)
from garrison.vulnerabilities.findings.views import FleetViews, pack_counts, unpack_counts
from garrison.vulnerabilities.folder_store import VulnerabilityFolder
from garrison.vulnerabilities.reports import FindingTrend, TrendDay

TREND_WITHIN_S = 3.0
"""Time that one request spends on the trend. The next request continues it."""

_VIEWS = {
    TABLE[rpc.ListCves].name: FleetViews.cves,
    TABLE[rpc.ListFindings].name: FleetViews.findings,
    TABLE[rpc.ListExposedHosts].name: FleetViews.hosts,
    TABLE[rpc.ListPackageUpdates].name: FleetViews.updates,
    TABLE[rpc.ShowExposure].name: FleetViews.summary,
    TABLE[rpc.ListFindingRevisions].name: FleetViews.revisions,
}


# The numbers of findings by day, from the history of the hosts.

DAY = 86400 * SECOND
_DAYS_WITH_CHANGES = " UNION ".join(
    f"SELECT {column} / {DAY} FROM {table}_{part} WHERE agent = ?1 AND {column} >= ?2"
    for table in ("osinfo", "packages")
    for part, column in (("now", "since"), ("past", "since"), ("past", "until"))
)


class TrendCounter:
    """Counts by one feed. `days` are days since 1970, and the last one is today. Past days are counted once."""

    def __init__(self, days: range) -> None:
        self.days = days
        self._past: dict[int, list[int]] = {}

    def count(
        self, scan: HostScan, index: FleetIndex, agents: Sequence[int] | None, has_time: Callable[[], bool]
    ) -> FindingTrend:
        """Return the trend of the present hosts. The past of further hosts is read only while `has_time`."""
        of_package = cache(lambda package: pack_counts(package.counts))

        def of_host(host: JudgedHost | None) -> int:
            return sum(map(of_package, host.packages)) if host else 0

        chosen, series = index.chosen(agents), [[0] * len(self.days)]
        for agent in chosen:
            today = of_host(index.hosts[agent])
            if agent not in self._past and has_time():
                changed = {
                    day for (day,) in scan.hosts.db.execute(_DAYS_WITH_CHANGES, (agent, self.days[0] * DAY))
                }
                backward = [today]
                for day in self.days[:0:-1]:
                    backward.append(
                        of_host(scan.host(agent, day * DAY - 1)) if day in changed else backward[-1]
                    )
                self._past[agent] = backward[:0:-1]
            if agent in self._past:
                series.append([*self._past[agent], today])
        days = [
            TrendDay(day=from_timestamp_us(day * DAY).date(), **unpack_counts(sum(counts)))
            for day, *counts in zip(self.days, *series, strict=True)
            if (day + 1) * DAY > scan.hosts.kept_since
        ]
        return FindingTrend(days, len(chosen) + 1 - len(series))


class _FeedResults:
    """The results of one feed: for now, and for the past moment that was last asked for."""

    def __init__(self, feed: FeedFile) -> None:
        self.judge = FleetJudge(feed)
        self.trend = TrendCounter(range(0))
        self._now, self._past = FleetIndex(None), FleetIndex(0)

    def index(self, as_of: int | None) -> FleetIndex:
        if as_of not in (None, self._past.as_of):
            self._past = FleetIndex(as_of)
        return self._now if as_of is None else self._past


class FindingScanner:
    """Answers the requests of the node with this home folder. All calls block."""

    def __init__(self, root: Path) -> None:
        self._folder = VulnerabilityFolder(root)
        self._results: dict[str, _FeedResults] = {}

    def reply(self, request: bytes) -> bytes:
        """Return the encoded `FindingReply` to an encoded request."""
        try:
            answer = self.answer(msgspec.json.decode(request, type=FindingRequest))
        except (GarrisonError, OSError, msgspec.DecodeError) as error:
            return encode(FindingReply(error=str(error)))
        return encode(FindingReply(msgspec.Raw(encode(answer))))

    def answer(self, request: FindingRequest) -> object:
        """Return the answer. Raises `Refused` and `StoreError`."""
        if isinstance(request, FeedCheckRequest):
            feed = FeedFile(self._folder.upload(request.upload), "The file", request.signer)
            feed.check()
            return rpc.PublishedFeed(feed.digest, feed.key, feed.summary, request.at)
        with read_hosts(store_path(self._folder.root)) as hosts:
            return (
                self._next_finding_events(request, hosts)
                if isinstance(request, EventRequest)
                else self._report(request, hosts)
            )

    def _get_feed_results(self, name: str, present: str) -> _FeedResults:
        """Return the results of a feed, or of the present one if this node lacks it. At most two stay in memory."""
        if name not in self._results:
            path = next((feed_copy for feed_copy in self._folder.copies() if feed_copy.name == name), None)
            if path is None and name != present:
                return self._get_feed_results(present, present)
            if path is None:
                raise FeedError("This node's copy of the feed is gone. Ask again.")
            try:
                feed = FeedFile(path)
            except FeedError:
                if name == present:  # the node assembles it again from the shared parts
                    path.unlink()
                else:
                    path.rename(path.with_suffix(".damaged"))
                raise
            kept = [present] if present in self._results else list(self._results)[-1:]
            self._results = {feed_copy: self._results[feed_copy] for feed_copy in kept} | {
                name: _FeedResults(feed)
            }
        return self._results[name]

    def _load_decision_book(self, context: FindingContext, as_of: datetime | None = None) -> DecisionBook:
        made = (
            decision
            for decision in self._folder.decisions()
            if not (as_of and decision.at and decision.at > as_of)
        )
        return DecisionBook(
            (decision for decision in made if decision.holds_at(as_of or context.at)), context.groups
        )

    def _report(self, request: ReportRequest, hosts: HostReader) -> object:
        context, wanted = request.context, request.wanted
        as_of = to_timestamp_us(wanted.as_of) if wanted.as_of else None
        if as_of is not None and as_of < hosts.kept_since:
            raise Refused(
                f"The history of the hosts begins at {from_timestamp_us(hosts.kept_since):%Y-%m-%d %H:%M}."
            )
        name = (
            self._folder.find_copy_as_of(wanted.as_of).name
            if wanted.as_of and wanted.knowledge == "then"
            else context.feed
        )
        results, book = (
            self._get_feed_results(name, context.feed),
            self._load_decision_book(context, wanted.as_of),
        )
        scan = HostScan(results.judge, hosts)
        if request.name == TABLE[rpc.ExplainCve].name:
            if not wanted.agents:
                raise Refused("An explanation needs an agent.")
            return HostDossier(scan, book, wanted.agents[0], as_of).explain(wanted.cve)
        index = results.index(as_of if request.name in _VIEWS else None)
        index.update(scan, wanted.agents)
        if view := _VIEWS.get(request.name):
            return view(FleetViews(scan, index, book, wanted))
        tomorrow, deadline = to_timestamp_us(context.at) // DAY + 1, time.monotonic() + TREND_WITHIN_S
        if results.trend.days != (days := range(tomorrow - wanted.days, tomorrow)):
            results.trend = TrendCounter(days)
        return results.trend.count(scan, index, wanted.agents, lambda: time.monotonic() < deadline)

    def _next_finding_events(self, request: EventRequest, hosts: HostReader) -> FindingEvents:
        cursor, present = request.cursor, request.context.feed
        if hosts.moment < (cursor.target or cursor.done).moment:  # this node is behind the former master
            return FindingEvents([], cursor)
        target = cursor.target or AlertPosition(hosts.moment, present)
        after = HostScan(self._get_feed_results(target.feed, present).judge, hosts)
        before = (
            HostScan(self._get_feed_results(cursor.done.feed, present).judge, hosts)
            if cursor.done.feed
            else None
        )
        batch = FindingComparison(
            before, after, self._load_decision_book(request.context), replace(cursor, target=target)
        ).step()
        if batch.cursor.done.feed != cursor.done.feed:
            self._results.pop(cursor.done.feed, None)
        return batch


if __name__ == "__main__":
    reduce_gc_frequency()
    serve_requests(FindingScanner(Path(sys.argv[1])).reply)
