"""The API's response types for vulnerability findings and feeds. Pure.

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
    """One page of a vulnerability report.

    `total` is the number of items on all pages, and `feed_built` is the build time of the feed that was used.
    `hosts` counts the selected hosts with an inventory, and `hosts_not_judged` those of them whose release the feed does
    not cover. `hosts_without_inventory` counts the other selected agents. `not_judged` has each host's reasons for
    missing findings, by agent id; it is None without `with_gaps`.
    """

    items: list[T]
    total: int
    feed_built: datetime | None = None
    hosts: int = 0
    hosts_not_judged: int = 0
    hosts_without_inventory: int = 0
    not_judged: dict[str, list[str]] | None = None


class RatedCve(Struct, frozen=True, kw_only=True):
    """A CVE with its ratings.

    `severity` is the distribution's rating, or else derived from `cvss` (0 to 10). `epss` is a probability (0 to 1).
    """

    cve: str
    title: str
    severity: ShownSeverity
    cvss: float | None
    vector: str
    epss: float | None
    kev: date | None
    published: date | None


class HostFinding(RatedCve, frozen=True, kw_only=True):
    """One CVE in one installed package of one host.

    If `since_first_scan` is set, the host was affected at `since` and maybe earlier. For a PyPI or npm package,
    `release` is `pypi` or `npm`, and `locations` has the paths of its metadata.
    """

    agent: str
    release: str
    package: str
    source: str
    source_version: str = ""
    version: str
    architecture: str
    format: str
    locations: list[str] = []
    fixed_version: str
    note: str
    record: str
    reference: str
    reason: str
    since: datetime
    since_first_scan: bool
    decision: FindingDecision | None


class FleetCve(RatedCve, frozen=True, kw_only=True):
    """One CVE with the number of hosts that it affects.

    `packages` names up to ten affected source packages, and `package_count` counts all of them.
    """

    hosts: int
    hosts_with_fix: int
    packages: list[str]
    package_count: int = 0


class FindingCounts(Struct, frozen=True, kw_only=True):
    """The numbers of findings, in total and by severity.

    `exploited` counts those in CISA's catalog of known exploited vulnerabilities.
    """

    findings: int = 0
    exploited: int = 0
    fixable: int = 0
    critical: int = 0
    high: int = 0
    medium: int = 0
    low: int = 0
    untriaged: int = 0


class HostExposure(FindingCounts, frozen=True, kw_only=True):
    """The finding counts of one host.

    `not_judged` has up to 20 reasons why packages or the release could not be evaluated.
    """

    agent: str
    release: str
    not_judged: list[str]
    inventory_changed: datetime


class FleetExposure(FindingCounts, frozen=True, kw_only=True):
    """The finding counts of all selected hosts.

    `hosts_not_judged` counts the hosts whose release the feed does not cover. `hosts_without_inventory` counts the
    selected agents that are not among `hosts`.
    """

    hosts: int = 0
    hosts_affected: int = 0
    hosts_not_judged: int = 0
    hosts_without_inventory: int = 0
    cves: int = 0
    decided: int = 0
    feed_built: datetime | None = None


class TrendDay(FindingCounts, frozen=True, kw_only=True):
    """The finding counts at the end of a day in UTC, computed with today's feed.

    They include findings that have a decision.
    """

    day: date


class FindingTrend(Struct, frozen=True):
    """The finding counts per day, oldest first.

    `hosts_missing` is the number of hosts that are not included yet. The next request continues with those hosts.
    """

    days: list[TrendDay]
    hosts_missing: int = 0


class PackageUpdate(Struct, frozen=True, kw_only=True):
    """The update of one source package to `version`, and the findings that it closes.

    `packages` names up to 500 affected binary packages, and `package_count` counts all of them.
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
    """An advisory statement that is cited in an explanation.

    `decides` marks the statement that determined the verdict.
    """

    record: str
    state: AdvisoryState
    fixed_version: str
    note: str
    channel: str
    decides: bool


class ExplainedPackage(Struct, frozen=True, kw_only=True):
    """An installed package with its verdict about one CVE, and the advisory records behind that verdict."""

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
    """The status of one advisory source in the feed: its date, its numbers of read and skipped records, and whether it
    is outdated.
    """

    name: str
    date: date
    records: int
    skipped: int
    is_old: bool


class VulnerabilityFeedStatus(Struct, frozen=True):
    """The status of the node's current vulnerability feed.

    `built` is None if there is no feed. `signer` is its public key.
    """

    built: datetime | None = None
    imported: datetime | None = None
    signer: str = ""
    sources: tuple[FeedSourceStatus, ...] = ()
    problems: tuple[str, ...] = ()


class OpenVexImport(Struct, frozen=True):
    """The numbers of the decisions that a file added, and of its statements that were left out."""

    added: int
    left_out: int
