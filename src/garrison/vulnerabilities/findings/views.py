"""Lists and counts over the fleet's findings."""

from __future__ import annotations

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from functools import cache, reduce
from itertools import groupby
from operator import or_
from typing import TypeVar

from msgspec.structs import replace

from garrison.hosts.schema import agent_text, time_of
from garrison.vulnerabilities import reports
from garrison.vulnerabilities.findings.fleet import DecisionBook, FleetIndex, SharedFlaw
from garrison.vulnerabilities.findings.host import HostDossier
from garrison.vulnerabilities.findings.judged import HostScan, rating
from garrison.vulnerabilities.reports import ReportPage
from garrison.vulnerabilities.rpc import FindingFilter

T = TypeVar("T")

MAX_OBSTACLES = 20
"""Sentences in `not_judged` of a host. The last one then counts the others."""

_COUNTERS = ("untriaged", "fixable", "low", "medium", "findings", "high", "critical", "exploited")
_WIDTH = 40


def packed(counts: Mapping[str, int]) -> int:
    """Return counts as one integer. Such integers add up member by member, and the worse counts are the larger."""
    return sum(counts.get(name, 0) << at * _WIDTH for at, name in enumerate(_COUNTERS))


def unpacked(number: int) -> dict[str, int]:
    """Return the members of `FindingCounts` in a result of `packed`."""
    return {name: (number >> at * _WIDTH) % (1 << _WIDTH) for at, name in enumerate(_COUNTERS)}


def _host_count(flaws: Iterable[SharedFlaw]) -> int:
    return reduce(or_, (each.hosts for each in flaws), 0).bit_count()


def _finding_count(flaws: Iterable[SharedFlaw]) -> int:
    return sum(each.hosts.bit_count() for each in flaws)


class FleetViews:
    """The answers for one filter."""

    def __init__(self, scan: HostScan, index: FleetIndex, book: DecisionBook, wanted: FindingFilter) -> None:
        self._scan = scan
        self._index = index
        self._book = book
        self._wanted = wanted
        self._built = scan.judge.feed.summary.built

    def _flaws(self) -> Iterable[SharedFlaw]:
        return self._index.flaws(self._wanted, self._book)

    def _decided(self) -> Iterable[SharedFlaw]:
        return (
            self._index.flaws(replace(self._wanted, state="decided"), self._book) if self._book.by_cve else ()
        )

    def _page(self, items: list[T]) -> list[T]:
        return items[self._wanted.offset :][: self._wanted.limit]

    def cves(self) -> ReportPage[reports.FleetCve]:
        """Return the CVEs by risk, and by hosts among equals; or by hosts first."""
        by_cve = defaultdict(list)
        for each in self._flaws():
            by_cve[each.flaw.details.cve].append(each)
        rows = [
            (max((each.flaw for each in flaws), key=lambda flaw: flaw.risk), _host_count(flaws), flaws)
            for flaws in by_cve.values()
        ]
        is_by_hosts = self._wanted.sort == "hosts"
        rows.sort(
            key=lambda row: (is_by_hosts and row[1], row[0].risk[:4], row[1], row[0].risk), reverse=True
        )
        items = [
            reports.FleetCve(
                **rating(worst.details, worst.severity),
                hosts=hosts,
                hosts_with_fix=_host_count(each for each in flaws if each.flaw.statement.fixed),
                packages=sorted({each.package.source for each in flaws})[:10],
                package_count=len({each.package.source for each in flaws}),
            )
            for worst, hosts, flaws in self._page(rows)
        ]
        return ReportPage(items, len(rows), self._built)

    def findings(self) -> ReportPage[reports.HostFinding]:
        """Return the findings by risk, package and agent."""
        flaws = sorted(
            self._flaws(), key=lambda each: (each.package.name, each.package.digest, each.package.release)
        )
        flaws.sort(key=lambda each: each.flaw.risk, reverse=True)
        dossier = cache(lambda agent: HostDossier(self._scan, self._book, agent, self._index.as_of))
        items: list[reports.HostFinding] = []
        total = 0
        for package, flaw, hosts in flaws:
            skip, room = max(0, self._wanted.offset - total), self._wanted.limit - len(items)
            total += hosts.bit_count()
            if room and total > self._wanted.offset:
                agents = sorted(self._index.agents_in(hosts))[skip:][:room]
                items += [dossier(agent).finding(package, flaw.details.cve) for agent in agents]
        return ReportPage(items, total, self._built)

    def _counts_by_set(self) -> Counter[int]:
        """Return the packed counts that each host of a set has."""
        counts: Counter[int] = Counter()
        for hosts, flaws in groupby(self._flaws(), lambda each: each.hosts):
            counts[hosts] += packed(Counter(name for each in flaws for name in each.flaw.counters))
        return counts

    def hosts(self) -> ReportPage[reports.HostExposure]:
        """Return all chosen hosts by their exploited, critical and high findings."""
        counts = dict.fromkeys(self._index.chosen(self._wanted.agents), 0)
        for hosts, number in self._counts_by_set().items():
            for agent in self._index.agents_in(hosts):
                counts[agent] += number
        items = [
            reports.HostExposure(
                **unpacked(counts[agent]),
                agent=agent_text(agent),
                release=self._index.hosts[agent].platform.release,
                not_judged=self._obstacles(agent),
                inventory_changed=time_of(self._index.changed[agent]),
            )
            for agent in self._page(sorted(counts, key=counts.__getitem__, reverse=True))
        ]
        return ReportPage(items, len(counts), self._built)

    def _obstacles(self, agent: int) -> list[str]:
        sentences = sorted({each.obstacle for each in self._index.hosts[agent].packages} - {""})
        hosts, as_of = self._scan.hosts, self._index.as_of
        if hosts.settled(agent, moment := min(hosts.moment, as_of or hosts.moment)) != moment:
            sentences.insert(0, "The host has not sent all of its packages yet.")
        if len(sentences) > MAX_OBSTACLES:
            sentences[MAX_OBSTACLES - 1 :] = [
                f"{len(sentences) - MAX_OBSTACLES + 1} more packages cannot be judged."
            ]
        return sentences

    def summary(self) -> reports.FleetExposure:
        """Return the numbers of findings and hosts."""
        counts, covers = self._counts_by_set(), self._scan.judge.feed.covers
        chosen = self._index.chosen(self._wanted.agents)
        return reports.FleetExposure(
            **unpacked(sum(hosts.bit_count() * number for hosts, number in counts.items())),
            hosts=len(chosen),
            hosts_affected=reduce(or_, counts, 0).bit_count(),
            hosts_not_judged=sum(not covers(self._index.hosts[agent].platform.release) for agent in chosen),
            cves=len({each.flaw.details.cve for each in self._flaws()}),
            decided=_finding_count(self._decided()),
            feed_built=self._built,
        )

    def updates(self) -> ReportPage[reports.PackageUpdate]:
        """Return the updates by the findings that they close. Each stream and update channel has its own."""
        sources = defaultdict(list)
        for each in self._flaws():
            if (fix := each.flaw.statement).fixed:
                is_backport = "~bpo" in each.package.version
                sources[
                    each.package.release, each.package.source, fix.stream, fix.branch, is_backport
                ].append(each)
        items = [
            reports.PackageUpdate(
                release=release,
                source=source,
                version=max((each.flaw.statement for each in flaws), key=lambda fix: fix.key).fixed,
                packages=sorted({each.package.name for each in flaws})[:500],
                package_count=len({each.package.name for each in flaws}),
                hosts=_host_count(flaws),
                findings=_finding_count(flaws),
                exploited=_finding_count(each for each in flaws if each.flaw.details.kev),
                cves=len({each.flaw.details.cve for each in flaws}),
                worst_cve=max(each.flaw.risk for each in flaws)[-1],
            )
            for (release, source, *_), flaws in sources.items()
        ]
        items.sort(key=lambda each: (-each.findings, each.source, each.release, each.version))
        return ReportPage(self._page(items), len(items), self._built)

    def revisions(self) -> dict[str, str]:
        """Return a digest of the findings and decisions of each host with findings."""
        decided = defaultdict(list)
        for package, flaw, hosts in self._decided():
            mark = package.digest + flaw.details.cve.encode()
            for agent in self._index.agents_in(hosts):
                decided[agent].append(mark)
        revisions = {}
        for agent in self._index.chosen(self._wanted.agents):
            if marks := [each.digest for each in self._index.hosts[agent].packages if each.flaws]:
                revisions[agent_text(agent)] = hashlib.sha256(
                    b"".join(sorted(marks + decided[agent]))
                ).hexdigest()[:16]
        return revisions
