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

from garrison.hosts.schema import format_agent_id, from_timestamp_us
from garrison.vulnerabilities import reports
from garrison.vulnerabilities.findings.fleet import DecisionBook, FleetIndex, SharedFlaw
from garrison.vulnerabilities.findings.host import HostDossier
from garrison.vulnerabilities.findings.judged import HostScan, make_rating_fields
from garrison.vulnerabilities.reports import ReportPage
from garrison.vulnerabilities.rpc import FindingFilter

T = TypeVar("T")

MAX_OBSTACLES = 20
"""Sentences in `not_judged` of a host. The last one then counts the others."""

_COUNTERS = ("untriaged", "fixable", "low", "medium", "findings", "high", "critical", "exploited")
_WIDTH = 40


def pack_counts(counts: Mapping[str, int]) -> int:
    """Return counts as one integer. Such integers add up member by member, and the worse counts are the larger."""
    return sum(counts.get(name, 0) << at * _WIDTH for at, name in enumerate(_COUNTERS))


def unpack_counts(number: int) -> dict[str, int]:
    """Return the members of `FindingCounts` in a result of `packed`."""
    return {name: (number >> at * _WIDTH) % (1 << _WIDTH) for at, name in enumerate(_COUNTERS)}


def _host_count(flaws: Iterable[SharedFlaw]) -> int:
    return reduce(or_, (shared_flaw.hosts for shared_flaw in flaws), 0).bit_count()


def _finding_count(flaws: Iterable[SharedFlaw]) -> int:
    return sum(shared_flaw.hosts.bit_count() for shared_flaw in flaws)


class FleetViews:
    """The answers for one filter."""

    def __init__(self, scan: HostScan, index: FleetIndex, book: DecisionBook, wanted: FindingFilter) -> None:
        self._scan = scan
        self._index = index
        self._book = book
        self._wanted = wanted
        self._built = scan.judge.feed.summary.built

    def _selected_flaws(self) -> Iterable[SharedFlaw]:
        return self._index.flaws(self._wanted, self._book)

    def _decided_flaws(self) -> Iterable[SharedFlaw]:
        return (
            self._index.flaws(replace(self._wanted, state="decided"), self._book) if self._book.by_cve else ()
        )

    def _paginate(self, items: list[T]) -> list[T]:
        return items[self._wanted.offset :][: self._wanted.limit]

    def cves(self) -> ReportPage[reports.FleetCve]:
        """Return the CVEs by risk, and by hosts among equals; or by hosts first."""
        by_cve = defaultdict(list)
        for shared_flaw in self._selected_flaws():
            by_cve[shared_flaw.flaw.details.cve].append(shared_flaw)
        rows = [
            (
                max((shared_flaw.flaw for shared_flaw in flaws), key=lambda flaw: flaw.risk),
                _host_count(flaws),
                flaws,
            )
            for flaws in by_cve.values()
        ]
        is_by_hosts = self._wanted.sort == "hosts"
        rows.sort(
            key=lambda row: (is_by_hosts and row[1], row[0].risk[:4], row[1], row[0].risk), reverse=True
        )
        items = [
            reports.FleetCve(
                **make_rating_fields(worst.details, worst.severity),
                hosts=hosts,
                hosts_with_fix=_host_count(
                    shared_flaw for shared_flaw in flaws if shared_flaw.flaw.statement.fixed
                ),
                packages=sorted({shared_flaw.package.source for shared_flaw in flaws})[:10],
                package_count=len({shared_flaw.package.source for shared_flaw in flaws}),
            )
            for worst, hosts, flaws in self._paginate(rows)
        ]
        return ReportPage(items, len(rows), self._built)

    def findings(self) -> ReportPage[reports.HostFinding]:
        """Return the findings by risk, package and agent."""
        flaws = sorted(
            self._selected_flaws(),
            key=lambda each: (each.package.name, each.package.digest, each.package.release),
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
        for hosts, flaws in groupby(self._selected_flaws(), lambda shared_flaw: shared_flaw.hosts):
            counts[hosts] += pack_counts(
                Counter(name for shared_flaw in flaws for name in shared_flaw.flaw.counters)
            )
        return counts

    def hosts(self) -> ReportPage[reports.HostExposure]:
        """Return all chosen hosts by their exploited, critical and high findings."""
        counts = dict.fromkeys(self._index.chosen(self._wanted.agents), 0)
        for hosts, number in self._counts_by_set().items():
            for agent in self._index.agents_in(hosts):
                counts[agent] += number
        items = [
            reports.HostExposure(
                **unpack_counts(counts[agent]),
                agent=format_agent_id(agent),
                release=self._index.hosts[agent].platform.release,
                not_judged=self._list_no_verdict_reasons(agent),
                inventory_changed=from_timestamp_us(self._index.changed[agent]),
            )
            for agent in self._paginate(sorted(counts, key=counts.__getitem__, reverse=True))
        ]
        return ReportPage(items, len(counts), self._built)

    def _list_no_verdict_reasons(self, agent: int) -> list[str]:
        sentences = sorted({package.obstacle for package in self._index.hosts[agent].packages} - {""})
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
            **unpack_counts(sum(hosts.bit_count() * number for hosts, number in counts.items())),
            hosts=len(chosen),
            hosts_affected=reduce(or_, counts, 0).bit_count(),
            hosts_not_judged=sum(not covers(self._index.hosts[agent].platform.release) for agent in chosen),
            cves=len({shared_flaw.flaw.details.cve for shared_flaw in self._selected_flaws()}),
            decided=_finding_count(self._decided_flaws()),
            feed_built=self._built,
        )

    def updates(self) -> ReportPage[reports.PackageUpdate]:
        """Return the updates by the findings that they close. Each stream and update channel has its own."""
        sources = defaultdict(list)
        for shared_flaw in self._selected_flaws():
            if (fix := shared_flaw.flaw.statement).fixed:
                is_backport = "~bpo" in shared_flaw.package.version
                sources[
                    shared_flaw.package.release,
                    shared_flaw.package.source,
                    fix.stream,
                    fix.branch,
                    is_backport,
                ].append(shared_flaw)
        items = [
            reports.PackageUpdate(
                release=release,
                source=source,
                version=max(
                    (shared_flaw.flaw.statement for shared_flaw in flaws), key=lambda fix: fix.key
                ).fixed,
                packages=sorted({shared_flaw.package.name for shared_flaw in flaws})[:500],
                package_count=len({shared_flaw.package.name for shared_flaw in flaws}),
                hosts=_host_count(flaws),
                findings=_finding_count(flaws),
                exploited=_finding_count(
                    shared_flaw for shared_flaw in flaws if shared_flaw.flaw.details.kev
                ),
                cves=len({shared_flaw.flaw.details.cve for shared_flaw in flaws}),
                worst_cve=max(shared_flaw.flaw.risk for shared_flaw in flaws)[-1],
            )
            for (release, source, *_), flaws in sources.items()
        ]
        items.sort(
            key=lambda shared_flaw: (
                -shared_flaw.findings,
                shared_flaw.source,
                shared_flaw.release,
                shared_flaw.version,
            )
        )
        return ReportPage(self._paginate(items), len(items), self._built)

    def revisions(self) -> dict[str, str]:
        """Return a digest of the findings and decisions of each host with findings."""
        decided = defaultdict(list)
        for package, flaw, hosts in self._decided_flaws():
            mark = package.digest + flaw.details.cve.encode()
            for agent in self._index.agents_in(hosts):
                decided[agent].append(mark)
        revisions = {}
        for agent in self._index.chosen(self._wanted.agents):
            if marks := [
                judged_package.digest
                for judged_package in self._index.hosts[agent].packages
                if judged_package.flaws
            ]:
                revisions[format_agent_id(agent)] = hashlib.sha256(
                    b"".join(sorted(marks + decided[agent]))
                ).hexdigest()[:16]
        return revisions
