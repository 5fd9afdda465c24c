"""Judges the packages of hosts: each distinct package once for the whole fleet."""

from __future__ import annotations

import hashlib
from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import accumulate, filterfalse
from operator import attrgetter
from typing import NamedTuple

from garrison.core.rpc import Document, encode
from garrison.hosts.reader import HostReader
from garrison.hosts.tables import OSINFO, PACKAGES, Cell
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.feeds.model import AdvisoryStatement, CveDetails, release_package_format
from garrison.vulnerabilities.reports import ShownSeverity
from garrison.vulnerabilities.verdicts.matcher import PackageCase
from garrison.vulnerabilities.verdicts.subject import (
    HostPlatform,
    InstalledPackage,
    feed_release_name,
    windows_platform,
)

MAX_REMEMBERED = 400_000
"""Distinct packages and flaws that stay in memory."""
MAX_HOST_FINDINGS = 50_000
"""Further packages of a host are not judged."""

_RATINGS: tuple[ShownSeverity, ...] = ("Low", "Medium", "High", "Critical")
_RANKS = ("Low", "Untriaged", "Medium", "High", "Critical")
"""A CVE without a rating may be severe, so it ranks above one that is known to be minor."""
Cells = Mapping[str, Cell]


class PackageFlaw(NamedTuple):
    """One CVE of one distinct package."""

    details: CveDetails
    severity: ShownSeverity
    statement: AdvisoryStatement
    reason: str

    @property
    def risk(self) -> tuple[bool, float, int, bool, float, str]:
        """The sort key: known exploitation first, then its probability, then severity, then an available fix."""
        details = self.details
        return (
            bool(details.kev),
            details.epss or 0,
            _RANKS.index(self.severity),
            bool(self.statement.fixed),
            details.cvss or 0,
            details.cve,
        )

    @property
    def counters(self) -> list[str]:
        """The members of `FindingCounts` that count this flaw."""
        flags = {"exploited": self.details.kev, "fixable": self.statement.fixed}
        return ["findings", self.severity.lower(), *(name for name, is_set in flags.items() if is_set)]


def severity_by_score(cvss: float | None) -> ShownSeverity:
    """Return the rating of a score. Source: CVSS 3.1, section 5."""
    return "Untriaged" if cvss is None else _RATINGS[sum(cvss >= bound for bound in (4, 7, 9))]


def make_rating_fields(details: CveDetails, severity: ShownSeverity) -> Document:
    """Return the members of `RatedCve`."""
    scores = {"cvss": details.cvss, "vector": details.vector, "epss": details.epss, "kev": details.kev}
    return {
        "cve": details.cve,
        "title": details.title,
        "published": details.published,
        "severity": severity,
        **scores,
    }


@dataclass(frozen=True, eq=False)
class JudgedPackage:
    """A distinct package with flaws, or with an obstacle to its verdict. `is_system` marks a kernel or Windows."""

    release: str
    name: str
    version: str = ""
    architecture: str = ""
    source: str = ""
    is_system: bool = False
    flaws: dict[str, PackageFlaw] = field(default_factory=dict)
    obstacle: str = ""
    source_version: str = ""

    @property
    def lineages(self) -> tuple[str, ...]:
        """The names that stay equal through updates, the source first. Each kernel image has names of its own.

        The binary's name counts too, because a newer feed may learn the source of an rpm.
        """
        return ("",) if self.is_system else (self.source or self.name, f"={self.name}")

    @cached_property
    def counts(self) -> Counter[str]:
        """The members of `FindingCounts`."""
        return Counter(name for flaw in self.flaws.values() for name in flaw.counters)

    @cached_property
    def digest(self) -> bytes:
        """Equal for packages with equal findings. It leaves out EPSS, which changes daily."""
        flaws = [
            (cve, flaw.severity, flaw.details.cvss, flaw.statement.fixed, bool(flaw.details.kev))
            for cve, flaw in self.flaws.items()
        ]
        return hashlib.sha256(encode([self.name, self.version, self.architecture, flaws])).digest()[:12]


class JudgedHost(NamedTuple):
    """A host's platform, and its packages with flaws or obstacles."""

    platform: HostPlatform
    packages: tuple[JudgedPackage, ...]


def _get_cell_text(cells: Cells, name: str) -> str:
    return str(cells.get(name) or "").strip()[:300]


def windows_package(system: Cells) -> Cells | None:
    """Return Windows itself as a package row; None for other systems."""
    if "windows" not in (_get_cell_text(system, "os_platform") or _get_cell_text(system, "os_name")).lower():
        return None
    joined = ".".join(_get_cell_text(system, name) or "0" for name in ("os_major", "os_minor", "os_build"))
    version = max(_get_cell_text(system, "os_version"), joined, key=lambda text: text.count("."))
    return {
        "name": system["os_name"],
        "version": version,
        "architecture": system["architecture"],
        "format": "win",
    }


def to_host_platform(system: Cells) -> HostPlatform:
    """Return the platform of a row of `osinfo`."""
    if windows := windows_package(system):
        return windows_platform(_get_cell_text(windows, "name"), _get_cell_text(windows, "version"))
    version = (
        _get_cell_text(system, "os_version")
        or f"{_get_cell_text(system, 'os_major')}.{_get_cell_text(system, 'os_minor')}"
    )
    return HostPlatform(
        feed_release_name(_get_cell_text(system, "os_platform"), version), _get_cell_text(system, "release")
    )


def to_installed_package(cells: Cells) -> InstalledPackage:
    """Return the package of a row."""
    return InstalledPackage(
        _get_cell_text(cells, "name"),
        _get_cell_text(cells, "version"),
        _get_cell_text(cells, "source"),
        _get_cell_text(cells, "vendor"),
    )


def _package_key(platform: HostPlatform, cells: Cells) -> tuple[object, ...]:
    return platform.release, *map(cells.get, ("name", "version", "source", "vendor", "architecture"))


def _alert_relevant_facts(package: JudgedPackage | None) -> set[tuple[str, bool, bool]]:
    """Return the facts about a package's flaws whose change raises an alert."""
    flaws = package.flaws if package else {}
    return {(cve, flaw.severity == "Critical", bool(flaw.details.kev)) for cve, flaw in flaws.items()}


class FleetJudge:
    """The verdicts of one feed."""

    def __init__(self, feed: FeedFile) -> None:
        self.feed = feed
        self._judged: dict[tuple[object, ...], JudgedPackage | None] = {}
        self._flaws: dict[tuple[object, ...], dict[str, PackageFlaw]] = {}
        self._flaw_count = 0

    def package(self, platform: HostPlatform, cells: Cells) -> JudgedPackage | None:
        """Return the verdicts about a package row; None if it has neither a flaw nor an obstacle."""
        if cells["format"] != release_package_format(platform.release):
            return None
        key = _package_key(platform, cells)
        for known in (key, (*key, platform.kernel)):
            if known in self._judged:
                return self._judged[known]
        if len(self._judged) + self._flaw_count >= MAX_REMEMBERED:
            self._judged, self._flaws, self._flaw_count = {}, {}, 0
        package, judged = to_installed_package(cells), None
        case = PackageCase(self.feed, platform, package)
        flaws, obstacle = self._find_flaws(case), case.obstacle()
        if flaws or obstacle:
            is_system = cells["format"] == "win" or (case.depends_on_kernel and bool(platform.kernel))
            names = package.name, package.version, _get_cell_text(cells, "architecture"), case.source
            judged = JudgedPackage(platform.release, *names, is_system, flaws, obstacle, case.subject.version)
        self._judged[(*key, platform.kernel) if case.depends_on_kernel else key] = judged
        return judged

    def depends_on_kernel(self, platform: HostPlatform, cells: Cells) -> bool:
        """Return whether the row that was just judged can get other verdicts with another running kernel."""
        return (*_package_key(platform, cells), platform.kernel) in self._judged

    def _find_flaws(self, case: PackageCase) -> dict[str, PackageFlaw]:
        if (flaws := self._flaws.get(key := case.comparison)) is None:
            flaws = {}
            for _, reason, statement in case.affected():
                assert statement
                details = self.feed.details(statement.cve)
                severity = statement.severity or severity_by_score(details.cvss)
                flaws[statement.cve] = PackageFlaw(details, severity, statement, reason)
            self._flaws[key] = flaws
            self._flaw_count += len(flaws)
        return flaws


class HostScan:
    """Judges hosts within one reader, whose ids of contents it remembers."""

    def __init__(self, judge: FleetJudge, hosts: HostReader) -> None:
        self.judge = judge
        self.hosts = hosts
        self._rows: dict[int, Cells] = {}
        self._releases: dict[str, tuple[set[int], dict[int, JudgedPackage]]] = {}
        self._equal: dict[str, set[int]] = {}

    def os_row(self, agent: int, as_of: int | None) -> Cells | None:
        """Return the host's row of `osinfo`."""
        row = max(self.hosts.rows(OSINFO, [agent], as_of), key=lambda each: each.since, default=None)
        return row.cells if row else None

    def host(self, agent: int, as_of: int | None) -> JudgedHost | None:
        """Return the verdicts about a host at a moment; None if it had not reported its operating system."""
        if (system := self.os_row(agent, as_of)) is None:
            return None
        platform = to_host_platform(system)
        if not self.judge.feed.covers(platform.release):
            obstacle = f"The host cannot be judged: the feed has no records of {platform.release}."
            return JudgedHost(platform, (JudgedPackage(platform.release, "", obstacle=obstacle),))
        if windows := windows_package(system):
            return JudgedHost(platform, tuple(filter(None, [self.judge.package(platform, windows)])))
        return JudgedHost(
            platform, self._judge_packages(platform, set(self.hosts.content_ids(PACKAGES, agent, as_of)))
        )

    def differs(self, former: HostScan, agent: int, as_of: int) -> bool:
        """Return False when the former feed and this one give a host the same alerts. This is faster than `host`.

        `former` must have the same reader, and must be the same object in all calls.
        """
        if (system := self.os_row(agent, as_of)) is None:
            return False
        platform, scans = to_host_platform(system), (former, self)
        if windows_package(system) or not all(
            host_scan.judge.feed.covers(platform.release) for host_scan in scans
        ):
            return True
        equal = self._equal.setdefault(platform.release, set())
        ids = set(filterfalse(equal.__contains__, self.hosts.content_ids(PACKAGES, agent, as_of)))
        former._rows = self._rows
        for scan in scans:
            scan._judge_packages(platform, ids)
        (old_seen, old_flawed), (new_seen, new_flawed) = (
            host_scan._releases[platform.release] for host_scan in scans
        )
        same = {
            content
            for content in ids
            if _alert_relevant_facts(old_flawed.get(content))
            == _alert_relevant_facts(new_flawed.get(content))
        }
        equal |= same & old_seen & new_seen
        return same != ids

    def _judge_packages(self, platform: HostPlatform, ids: set[int]) -> tuple[JudgedPackage, ...]:
        seen, flawed = self._releases.setdefault(platform.release, (set(), {}))
        if len(self._rows) > MAX_REMEMBERED:
            self._rows = {}
        new, room = ids - seen, MAX_HOST_FINDINGS
        if unread := new.difference(self._rows):
            self._rows.update(
                (package_entry.id, package_entry.cells)
                for package_entry in self.hosts.contents(PACKAGES, unread)
            )
        for content in sorted(new):
            flawed.pop(content, None)  # a kernel package has the verdicts of the former host
            if room < 0:
                continue
            if judged := self.judge.package(platform, self._rows[content]):
                flawed[content] = judged
                room -= len(judged.flaws)
            if not self.judge.depends_on_kernel(platform, self._rows[content]):
                seen.add(content)
        flawed_packages = tuple(dict.fromkeys(map(flawed.__getitem__, sorted(flawed.keys() & ids))))
        if room >= 0 and sum(map(len, map(attrgetter("flaws"), flawed_packages))) <= MAX_HOST_FINDINGS:
            return flawed_packages
        fitting = bisect_right(
            list(accumulate(len(package_entry.flaws) for package_entry in flawed_packages)), MAX_HOST_FINDINGS
        )
        obstacle = f"Further packages are not judged: the host has over {MAX_HOST_FINDINGS} findings."
        return *flawed_packages[:fitting], JudgedPackage(platform.release, "", obstacle=obstacle)
