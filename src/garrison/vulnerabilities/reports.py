"""The answers about findings and feeds, as the API shows them. Pure.

A finding is one CVE in one installed binary package of one host. Agents are ids such as `001`.
"""

from __future__ import annotations

from datetime import date, datetime
from typing import Generic, Literal, TypeVar

from msgspec import Struct

from garrison.vulnerabilities.decisions import FindingDecision
from garrison.vulnerabilities.feeds.model import AdvisoryState

T = TypeVar("T")
ShownSeverity = Literal["Untriaged", "Low", "Medium", "High", "Critical"]


class ReportPage(Struct, Generic[T], frozen=True):
    """One page of a list, the length of the whole list, and the time at which the used feed was built."""

    items: list[T]
    total: int
    feed_built: datetime | None = None


class RatedCve(Struct, frozen=True, kw_only=True):
    """`severity` is the distribution's rating, or else that of `cvss` (0 to 10). `epss` is a probability (0 to 1)."""

    cve: str
    title: str
    severity: ShownSeverity
    cvss: float | None
    vector: str
    epss: float | None
    kev: date | None
    published: date | None


class HostFinding(RatedCve, frozen=True, kw_only=True):
    """One finding. With `since_first_scan`, the host was affected at `since` and maybe earlier."""

    agent: str
    release: str
    package: str
    source: str
    source_version: str = ""
    version: str
    architecture: str
    format: str
    fixed_version: str
    note: str
    record: str
    reference: str
    reason: str
    since: datetime
    since_first_scan: bool
    decision: FindingDecision | None


class FleetCve(RatedCve, frozen=True, kw_only=True):
    """One CVE in the fleet. `packages` has up to ten of the `package_count` source packages."""

    hosts: int
    hosts_with_fix: int
    packages: list[str]
    package_count: int = 0


class FindingCounts(Struct, frozen=True, kw_only=True):
    """Numbers of findings. `exploited` counts the findings in KEV."""

    findings: int = 0
    exploited: int = 0
    fixable: int = 0
    critical: int = 0
    high: int = 0
    medium: int = 0
    low: int = 0
    untriaged: int = 0


class HostExposure(FindingCounts, frozen=True, kw_only=True):
    """The findings of one host. `not_judged` has up to 20 sentences about packages or a release without a verdict."""

    agent: str
    release: str
    not_judged: list[str]
    inventory_changed: datetime


class FleetExposure(FindingCounts, frozen=True, kw_only=True):
    """The findings of all chosen hosts. The feed has no records of the release of `hosts_not_judged` hosts."""

    hosts: int = 0
    hosts_affected: int = 0
    hosts_not_judged: int = 0
    cves: int = 0
    decided: int = 0
    feed_built: datetime | None = None


class TrendDay(FindingCounts, frozen=True, kw_only=True):
    """The findings at the end of a day in UTC, by today's feed and including decided ones."""

    day: date


class FindingTrend(Struct, frozen=True):
    """The days, oldest first. `hosts_missing` hosts are not counted yet; the next request continues with them."""

    days: list[TrendDay]
    hosts_missing: int = 0


class PackageUpdate(Struct, frozen=True, kw_only=True):
    """The update of one source package to `version`, and the findings that it closes.

    `packages` has up to 500 of the `package_count` binary packages.
    """

    release: str
    source: str
    version: str
    packages: list[str]
    package_count: int = 0
    hosts: int
    findings: int
    exploited: int
    cves: int
    worst_cve: str


class CitedRecord(Struct, frozen=True, kw_only=True):
    """A statement of the feed. `decides` marks the statement behind the verdict."""

    record: str
    state: AdvisoryState
    fixed_version: str
    note: str
    channel: str
    decides: bool


class ExplainedPackage(Struct, frozen=True, kw_only=True):
    """The way from an installed package to its verdict."""

    package: str
    version: str
    release: str
    source: str
    source_version: str
    records: list[CitedRecord]
    verdict: str
    reason: str
    finding: HostFinding | None


class CveExplanation(RatedCve, frozen=True, kw_only=True):
    """The verdict about one host and one CVE, with each installed package that a record of the CVE names."""

    agent: str
    release: str
    kernel: str
    feed_built: datetime
    verdict: str
    reason: str
    packages: list[ExplainedPackage]


class FeedSourceStatus(Struct, frozen=True):
    """One source of the feed; see `SourceSummary`."""

    name: str
    date: date
    records: int
    skipped: int
    is_old: bool


class FeedStatus(Struct, frozen=True):
    """The present feed; `built` is None without one. `signer` is its public key."""

    built: datetime | None = None
    imported: datetime | None = None
    signer: str = ""
    sources: tuple[FeedSourceStatus, ...] = ()
    problems: tuple[str, ...] = ()
