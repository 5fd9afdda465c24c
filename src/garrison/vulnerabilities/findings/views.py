"""Builds the lists and totals that report on the vulnerability findings of all hosts."""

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
from garrison.vulnerabilities.findings.coverage import HostCoverage
from garrison.vulnerabilities.findings.fleet import DecisionIndex, FleetIndex, SharedFlaw
from garrison.vulnerabilities.findings.host import HostFindings
from garrison.vulnerabilities.findings.judged import HostScanner, make_rating_fields
from garrison.vulnerabilities.reports import ReportPage
from garrison.vulnerabilities.rpc import FindingFilter

T = TypeVar("T")

MAX_NO_VERDICT_REASONS = 20
"""Maximum number of reasons listed for why a host's packages could not be evaluated.

If there are more, the last entry gives their number.
"""

_COUNTERS = ("untriaged", "fixable", "low", "medium", "findings", "high", "critical", "exploited")
_WIDTH = 40


def pack_finding_counts(counts: Mapping[str, int]) -> int:
    """Pack finding counts into one integer, 40 bits each.

    Adding such integers adds each count, and a larger integer means worse findings.
    """
    return sum(counts.get(name, 0) << position * _WIDTH for position, name in enumerate(_COUNTERS))


def unpack_finding_counts(packed: int) -> dict[str, int]:
    """Unpack an integer from `pack_finding_counts` into a dict of finding counts, keyed by the field names of
    `FindingCounts`.
    """
    return {name: (packed >> position * _WIDTH) % (1 << _WIDTH) for position, name in enumerate(_COUNTERS)}


def _count_affected_hosts(vulnerabilities: Iterable[SharedFlaw]) -> int:
    return reduce(or_, (shared_flaw.hosts for shared_flaw in vulnerabilities), 0).bit_count()


def _count_findings(vulnerabilities: Iterable[SharedFlaw]) -> int:
    return sum(shared_flaw.hosts.bit_count() for shared_flaw in vulnerabilities)


class FleetReports:
    """Builds the reports about the fleet's vulnerability findings for one filter."""

    def __init__(
        self,
        scan: HostScanner,
        index: FleetIndex,
        decisions: DecisionIndex,
        finding_filter: FindingFilter,
        expected: frozenset[int],
    ) -> None:
        """`expected` are the selected agents that should have an inventory."""
        self._hosts_without_inventory = len(expected - index.hosts.keys())
        self._reasons: dict[int, list[str]] = {}
        self._scan = scan
        self._coverage = HostCoverage(scan)
        self._index = index
        self._decisions = decisions
        self._filter = finding_filter
        self._built = scan.evaluator.feed.summary.built

    def _matching_vulnerabilities(self) -> Iterable[SharedFlaw]:
        return self._index.iter_vulnerabilities(self._filter, self._decisions)

    def _vulnerabilities_with_decision(self) -> Iterable[SharedFlaw]:
        return (
            self._index.iter_vulnerabilities(replace(self._filter, state="decided"), self._decisions)
            if self._decisions.by_cve
            else ()
        )

    def _paginate(self, items: list[T]) -> list[T]:
        return items[self._filter.offset :][: self._filter.limit]

    def _count_uncovered_hosts(self, agents: Iterable[int]) -> int:
        covers = self._scan.evaluator.feed.has_release
        return sum(not covers(self._index.hosts[agent].platform.release) for agent in agents)

    def _build_page(self, items: list[T], total: int) -> ReportPage[T]:
        """Return a page that names what was not judged, so that an empty one does not look like clean hosts."""
        agents, not_judged = self._filter.agents, None
        chosen = self._index.filter_indexed_agents(agents)
        if agents is not None and self._filter.with_gaps:
            reasons = {
                format_agent_id(agent): self._list_no_verdict_reasons(agent) for agent in sorted(agents)
            }
            not_judged = {agent: sentences for agent, sentences in reasons.items() if sentences}
        return ReportPage(
            items,
            total,
            self._built,
            hosts=len(chosen),
            hosts_not_judged=self._count_uncovered_hosts(chosen),
            hosts_without_inventory=self._hosts_without_inventory,
            not_judged=not_judged,
        )

    def list_cves(self) -> ReportPage[reports.FleetCve]:
        """Return a page of the CVEs that affect the fleet.

        They are sorted by risk, then by the number of affected hosts. If the filter's `sort` is `hosts`, the number of
        hosts comes first.
        """
        by_cve = defaultdict(list)
        for shared_flaw in self._matching_vulnerabilities():
            by_cve[shared_flaw.flaw.details.cve].append(shared_flaw)
        rows = [
            (
                max((shared_flaw.flaw for shared_flaw in flaws), key=lambda flaw: flaw.risk_sort_key),
                _count_affected_hosts(flaws),
                flaws,
            )
            for flaws in by_cve.values()
        ]
        is_by_hosts = self._filter.sort == "hosts"
        rows.sort(
            key=lambda row: (is_by_hosts and row[1], row[0].risk_sort_key[:4], row[1], row[0].risk_sort_key),
            reverse=True,
        )
        items = [
            reports.FleetCve(
                **make_rating_fields(worst.details, worst.severity),
                hosts=hosts,
                hosts_with_fix=_count_affected_hosts(
                    shared_flaw for shared_flaw in flaws if shared_flaw.flaw.statement.fixed
                ),
                packages=sorted({shared_flaw.package.source for shared_flaw in flaws})[:10],
                package_count=len({shared_flaw.package.source for shared_flaw in flaws}),
            )
            for worst, hosts, flaws in self._paginate(rows)
        ]
        return self._build_page(items, len(rows))

    def list_findings(self) -> ReportPage[reports.HostFinding]:
        """Return a page of the findings, sorted by risk, package and agent."""
        flaws = sorted(
            self._matching_vulnerabilities(),
            key=lambda shared_flaw: (
                shared_flaw.package.name,
                shared_flaw.package.findings_digest,
                shared_flaw.package.release,
            ),
        )
        flaws.sort(key=lambda shared_flaw: shared_flaw.flaw.risk_sort_key, reverse=True)
        get_host_findings = cache(
            lambda agent: HostFindings(self._scan, self._decisions, agent, self._index.as_of)
        )
        items: list[reports.HostFinding] = []
        total = 0
        for package, flaw, hosts in flaws:
            skip, room = max(0, self._filter.offset - total), self._filter.limit - len(items)
            total += hosts.bit_count()
            if room and total > self._filter.offset:
                agents = sorted(self._index.iter_agents_in_bitset(hosts))[skip:][:room]
                items += [
                    get_host_findings(agent).build_finding(package, flaw.details.cve) for agent in agents
                ]
        return self._build_page(items, total)

    def _count_findings_by_host_set(self) -> Counter[int]:
        """Group the matching findings by the bitset of hosts that have them, and return each group's counts.

        The counts are packed into one integer by `pack_finding_counts`.
        """
        counts: Counter[int] = Counter()
        for hosts, flaws in groupby(self._matching_vulnerabilities(), lambda shared_flaw: shared_flaw.hosts):
            counts[hosts] += pack_finding_counts(
                Counter(name for shared_flaw in flaws for name in shared_flaw.flaw.counter_names)
            )
        return counts

    def list_hosts(self) -> ReportPage[reports.HostExposure]:
        """Return a page of the selected hosts with their finding counts, sorted by exploited, critical and high
        findings.
        """
        counts = dict.fromkeys(self._index.filter_indexed_agents(self._filter.agents), 0)
        for hosts, number in self._count_findings_by_host_set().items():
            for agent in self._index.iter_agents_in_bitset(hosts):
                counts[agent] += number
        items = [
            reports.HostExposure(
                **unpack_finding_counts(counts[agent]),
                agent=format_agent_id(agent),
                release=self._index.hosts[agent].platform.release,
                not_judged=self._list_no_verdict_reasons(agent),
                inventory_changed=from_timestamp_us(self._index.changed[agent]),
            )
            for agent in self._paginate(sorted(counts, key=counts.__getitem__, reverse=True))
        ]
        return self._build_page(items, len(counts))

    def _list_no_verdict_reasons(self, agent: int) -> list[str]:
        if agent not in self._reasons:
            self._reasons[agent] = self._find_no_verdict_reasons(agent)
        return self._reasons[agent]

    def _find_no_verdict_reasons(self, agent: int) -> list[str]:
        if agent not in self._index.hosts:
            return ["No inventory is known for that time."]
        host, hosts, as_of = self._index.hosts[agent], self._scan.hosts, self._index.as_of
        parts, single = self._coverage.describe_gaps(agent, host.platform, as_of)
        broad = [
            package.obstacle or package.warning
            for package in host.packages
            if package.is_system or not package.name
        ]
        single.update(package.obstacle or package.warning for package in host.packages)
        # Sentences about whole parts of the host come first, so that the limit never hides them.
        sentences = list(filter(None, dict.fromkeys([*broad, *parts, *sorted(single)])))
        if (
            hosts.find_last_time_without_sync(agent, moment := min(hosts.moment, as_of or hosts.moment))
            != moment
        ):
            sentences.insert(0, "The host has not sent all of its packages yet.")
        if len(sentences) > MAX_NO_VERDICT_REASONS:
            sentences[MAX_NO_VERDICT_REASONS - 1 :] = [
                f"{len(sentences) - MAX_NO_VERDICT_REASONS + 1} more packages cannot be judged."
            ]
        return sentences

    def summarize(self) -> reports.FleetExposure:
        """Return the total numbers of findings, CVEs and hosts for the filter."""
        counts = self._count_findings_by_host_set()
        chosen = self._index.filter_indexed_agents(self._filter.agents)
        return reports.FleetExposure(
            **unpack_finding_counts(sum(hosts.bit_count() * number for hosts, number in counts.items())),
            hosts=len(chosen),
            hosts_affected=reduce(or_, counts, 0).bit_count(),
            hosts_not_judged=self._count_uncovered_hosts(chosen),
            hosts_without_inventory=self._hosts_without_inventory,
            cves=len({shared_flaw.flaw.details.cve for shared_flaw in self._matching_vulnerabilities()}),
            decided=_count_findings(self._vulnerabilities_with_decision()),
            feed_built=self._built,
        )

    def list_package_updates(self) -> ReportPage[reports.PackageUpdate]:
        """Return a page of package updates, sorted by the number of findings that each fixes.

        Module streams and update channels are listed separately.
        """
        sources = defaultdict(list)
        for shared_flaw in self._matching_vulnerabilities():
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
                hosts=_count_affected_hosts(flaws),
                findings=_count_findings(flaws),
                exploited=_count_findings(
                    shared_flaw for shared_flaw in flaws if shared_flaw.flaw.details.kev
                ),
                cves=len({shared_flaw.flaw.details.cve for shared_flaw in flaws}),
                worst_cve=max(shared_flaw.flaw.risk_sort_key for shared_flaw in flaws)[-1],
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
        return self._build_page(self._paginate(items), len(items))

    def compute_host_digests(self) -> dict[str, str]:
        """Return, by agent id, a digest of the findings and decisions of each host that has findings."""
        decided = defaultdict(list)
        for package, flaw, hosts in self._vulnerabilities_with_decision():
            mark = package.findings_digest + flaw.details.cve.encode()
            for agent in self._index.iter_agents_in_bitset(hosts):
                decided[agent].append(mark)
        revisions = {}
        for agent in self._index.filter_indexed_agents(self._filter.agents):
            if marks := [
                judged_package.findings_digest
                for judged_package in self._index.hosts[agent].packages
                if judged_package.flaws
            ]:
                revisions[format_agent_id(agent)] = hashlib.sha256(
                    b"".join(sorted(marks + decided[agent]))
                ).hexdigest()[:16]
        return revisions
