"""The findings of one host in full: since when the host is affected, and the chain behind a verdict."""

from __future__ import annotations

from functools import cached_property

from garrison.core.errors import Refused
from garrison.hosts.reader import HostRow
from garrison.hosts.schema import END_OF_TIME, SECOND, format_agent_id, from_timestamp_us
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.vulnerabilities.exports import advisory_url
from garrison.vulnerabilities.feeds.model import release_package_format
from garrison.vulnerabilities.findings.fleet import DecisionBook
from garrison.vulnerabilities.findings.judged import (
    Cells,
    HostScan,
    JudgedPackage,
    make_rating_fields,
    severity_by_score,
    to_host_platform,
    to_installed_package,
    windows_package,
)
from garrison.vulnerabilities.reports import CitedRecord, CveExplanation, ExplainedPackage, HostFinding
from garrison.vulnerabilities.verdicts.matcher import PackageCase

MAX_GAP_S = 600
"""An update deletes one row and inserts another."""
MAX_FORMER_VERSIONS = 100
"""Versions of a package that `since` follows back. `since_first_scan` then says that the finding may be older."""

_WORST_FIRST = ("affected", "no data", "fixed", "not affected")
_Versions = list[tuple[HostRow, list[JudgedPackage]]]


class HostDossier:
    """One host at one moment. Raises `Refused` if it had no inventory then."""

    def __init__(self, scan: HostScan, book: DecisionBook, agent: int, as_of: int | None) -> None:
        self._scan = scan
        self._book = book
        self._agent = agent
        self._as_of = END_OF_TIME - 1 if as_of is None else as_of
        if (system := scan.os_row(agent, as_of)) is None:
            raise Refused(
                f"Agent {format_agent_id(agent)} has not reported its operating system for that time.", 1307
            )
        self._system = system
        self._platform = to_host_platform(system)
        self._packages: dict[str, _Versions] = {}

    def _sort_newest_first(self, rows: list[HostRow]) -> list[HostRow]:
        """Return the rows that began by the moment, the one that lasted longest first."""
        begun = (row for row in rows if row.since <= self._as_of)
        return sorted(begun, key=lambda row: -(row.until or END_OF_TIME))[:MAX_FORMER_VERSIONS]

    @cached_property
    def _system_versions(self) -> _Versions:
        versions = []
        for row in self._sort_newest_first(self._scan.hosts.versions(OSINFO, self._agent)):
            host = self._scan.host(self._agent, min(self._as_of, (row.until or END_OF_TIME) - 1))
            versions.append(
                (row, [package for package in (host.packages if host else ()) if package.is_system])
            )
        return versions

    def _package_versions(self, package: JudgedPackage) -> _Versions:
        if package.is_system:
            return self._system_versions
        if package.name not in self._packages:
            rows = self._sort_newest_first(
                self._scan.hosts.versions(PACKAGES, self._agent, name=package.name)
            )
            judged = ((row, self._scan.judge.package(self._platform, row.cells)) for row in rows)
            self._packages[package.name] = [
                (row, [judged_package]) for row, judged_package in judged if judged_package
            ]
        return self._packages[package.name]

    def since(self, package: JudgedPackage, cve: str) -> tuple[int, bool]:
        """Return the start of the unbroken line of affected versions, and True if it may have begun earlier."""
        start = min(self._as_of, self._scan.hosts.moment), False
        for number, (row, packages) in enumerate(self._package_versions(package), 1):
            is_adjacent = (row.until or END_OF_TIME) + MAX_GAP_S * SECOND >= start[0] >= row.since
            if is_adjacent and any(cve in judged_package.flaws for judged_package in packages):
                start = row.since, row.is_initial or number == MAX_FORMER_VERSIONS
        return start

    def finding(self, package: JudgedPackage, cve: str) -> HostFinding:
        """Return a flaw of one of the host's packages as a finding."""
        details, severity, statement, reason = package.flaws[cve]
        since, is_first_scan = self.since(package, cve)
        return HostFinding(
            **make_rating_fields(details, severity),
            agent=format_agent_id(self._agent),
            release=package.release,
            package=package.name,
            source=package.source,
            source_version=package.source_version,
            version=package.version,
            architecture=package.architecture,
            format=release_package_format(package.release),
            fixed_version=statement.fixed,
            note=statement.note,
            record=statement.record,
            reference=advisory_url(package.release, statement.record, cve),
            reason=reason,
            since=from_timestamp_us(since).replace(microsecond=0),
            since_first_scan=is_first_scan,
            decision=self._book.find_decision(self._agent, package, cve),
        )

    def explain(self, cve: str) -> CveExplanation:
        """Return the verdict about a CVE, also if it is no finding."""
        feed, release, windows = self._scan.judge.feed, self._platform.release, windows_package(self._system)
        rows = (
            [windows]
            if windows
            else [row.cells for row in self._scan.hosts.rows(PACKAGES, [self._agent], self._as_of)]
        )
        explained = (
            self._explain_package(cells, cve)
            for cells in rows
            if cells["format"] == release_package_format(release)
        )
        packages = sorted(
            filter(None, explained), key=lambda each: (_WORST_FIRST.index(each.verdict), each.package)
        )
        unknown = f"No record of {release} names {cve} for an installed package."
        details, worst = feed.details(cve), packages[0] if packages else None
        return CveExplanation(
            **make_rating_fields(
                details,
                worst.finding.severity if worst and worst.finding else severity_by_score(details.cvss),
            ),
            agent=format_agent_id(self._agent),
            release=release,
            kernel=self._platform.kernel,
            feed_built=feed.summary.built,
            verdict=worst.verdict if worst else "no data",
            reason=worst.reason if worst else unknown,
            packages=packages,
        )

    def _explain_package(self, cells: Cells, cve: str) -> ExplainedPackage | None:
        package = to_installed_package(cells)
        case = PackageCase(self._scan.judge.feed, self._platform, package)
        if not (statements := case.statements(cve)) and not case.is_left_out:
            return None
        verdict, judged = case.verdict(cve), self._scan.judge.package(self._platform, cells)
        records = [
            CitedRecord(
                record=statement.record,
                state=statement.state,
                fixed_version=statement.fixed,
                note=statement.note,
                channel=f"{statement.branch} {statement.stream}".strip(),
                decides=statement == verdict.statement,
            )
            for statement in statements
        ]
        return ExplainedPackage(
            package=package.name,
            version=package.version,
            release=case.subject.release,
            source=case.source,
            source_version=case.subject.version,
            records=records,
            verdict=verdict.verdict,
            reason=verdict.reason,
            finding=self.finding(judged, cve) if judged and cve in judged.flaws else None,
        )
