"""The typed requests about vulnerability feeds, findings and decisions. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Literal

from msgspec import Meta, Struct

from garrison.core.rpc import (
    A,
    Count,
    Name,
    Request,
    SignedRequest,
    Via,
    max_length_constraint,
    rpc,
)
from garrison.filesync.part_store import HexDigest, PartDigests
from garrison.filesync.upload_store import UploadName
from garrison.vulnerabilities import reports
from garrison.vulnerabilities.decisions import MAX_DECISIONS, FindingDecision
from garrison.vulnerabilities.feeds.model import FeedSummary
from garrison.vulnerabilities.reports import ReportPage

MAX_ITEMS = 50_000
"""Maximum number of items in one response."""
MAX_TREND_DAYS = 90
"""Maximum number of days in a trend of findings: a quarter of a year."""
PUBLISH_TIMEOUT_S = 120.0
"""Seconds that the master has to publish a feed whose parts are already in the cluster engine."""

AwareTime = Annotated[datetime, Meta(tz=True)]


class PublishedFeed(Struct, frozen=True):
    """The description of the feed that is published in the cluster.

    `digest` is the signed digest, and `parts` has the SHA-256 of each part.
    """

    digest: HexDigest
    signer: HexDigest
    summary: FeedSummary
    imported: AwareTime
    parts: PartDigests = ()


class FeedImport(Struct, frozen=True):
    """The outcome of an import. `is_new` is False if the cluster had this feed already."""

    feed: PublishedFeed
    is_new: bool


@rpc("feed_import", Via.SOCKET)
class ImportFeed(SignedRequest[FeedImport], frozen=True):
    """Verify an uploaded feed and distribute it to all nodes.

    `signer` is the key to trust from now on; empty keeps the current key.
    """

    upload: UploadName
    signer: Name = ""
    allows_older: bool = False


@rpc("feed_publish", Via.CALL, PUBLISH_TIMEOUT_S)
class PublishFeed(SignedRequest[FeedImport], frozen=True):
    """Ask the master to publish a feed whose parts are already in the cluster engine."""

    feed: PublishedFeed
    signer: Name = ""
    allows_older: bool = False


@rpc("feed_status", Via.SOCKET)
class ShowFeed(Request[reports.VulnerabilityFeedStatus], frozen=True):
    """Return the status of this node's vulnerability feed."""


@rpc("decisions", Via.SOCKET)
class ListDecisions(Request[Sequence[FindingDecision]], frozen=True):
    """Return all triage decisions about findings, including expired ones."""


class DecisionChange(Struct, frozen=True):
    """The added and removed decisions, and the SHA-256 of the decisions file after the change."""

    added: Sequence[FindingDecision]
    removed: Sequence[FindingDecision]
    digest: str


@rpc("decide", Via.SOCKET)
class ChangeDecisions(SignedRequest[DecisionChange], frozen=True):
    """Change the triage decisions about vulnerability findings.

    `add` lists decisions to add or replace, and `remove` is the id of a decision to delete. The node responds once its
    own copy has the change.
    """

    add: Annotated[Sequence[FindingDecision], Meta(max_length=MAX_DECISIONS)] = ()
    remove: Name = ""


@rpc("decisions_publish", Via.CALL, PUBLISH_TIMEOUT_S)
class PublishDecisions(Request[DecisionChange], frozen=True):
    """Ask the master to apply a change of the triage decisions and publish it to all nodes."""

    change: ChangeDecisions


class FindingFilter(Struct, frozen=True, kw_only=True):
    """The filter, sort order and page of a query about findings.

    If `agents` is None, all agents are included. `knowledge` selects the feed: `today` uses the current feed, and
    `then` uses the feed that the node had at `as_of`. `with_gaps` fills `not_judged` of a page, which reads all
    packages of each of the `agents`.
    """

    agents: Sequence[Count] | None = None
    as_of: AwareTime | None = None
    knowledge: Literal["today", "then"] = "today"
    state: Literal["open", "decided", "all"] = "open"
    cve: Name = ""
    package: Annotated[str, max_length_constraint(255)] = ""
    search: Annotated[str, max_length_constraint(255)] = ""
    severity: Sequence[str] = ()
    exploited: bool = False
    fixable: bool = False
    with_gaps: bool = False
    sort: Literal["risk", "hosts"] = "risk"
    offset: Count = 0
    limit: Annotated[int, Meta(ge=1, le=MAX_ITEMS)] = MAX_ITEMS
    days: Annotated[int, Meta(ge=1, le=MAX_TREND_DAYS)] = 30


class FindingQuery(Request[A], frozen=True):
    """Base class of the requests that the findings process handles. `wanted` is the filter."""

    wanted: FindingFilter = FindingFilter()


@rpc("vulnerability_cves", Via.SOCKET)
class ListCves(FindingQuery[ReportPage[reports.FleetCve]], frozen=True):
    """Return a page of the CVEs that affect the selected hosts."""


@rpc("vulnerability_findings", Via.SOCKET)
class ListFindings(FindingQuery[ReportPage[reports.HostFinding]], frozen=True):
    """Return a page of vulnerability findings, sorted by risk with the highest first."""


@rpc("vulnerability_hosts", Via.SOCKET)
class ListExposedHosts(FindingQuery[ReportPage[reports.HostExposure]], frozen=True):
    """Return a page of hosts with their vulnerability counts, the most exposed host first."""


@rpc("vulnerability_updates", Via.SOCKET)
class ListPackageUpdates(FindingQuery[ReportPage[reports.PackageUpdate]], frozen=True):
    """Return a page of package updates, sorted by the number of vulnerability findings that each one fixes."""


@rpc("vulnerability_summary", Via.SOCKET)
class ShowExposure(FindingQuery[reports.FleetExposure], frozen=True):
    """Return the total numbers of findings, CVEs and affected hosts."""


@rpc("vulnerability_trend", Via.SOCKET)
class ShowFindingTrend(FindingQuery[reports.FindingTrend], frozen=True):
    """Return the numbers of findings by day."""


@rpc("vulnerability_explain", Via.SOCKET)
class ExplainCve(FindingQuery[reports.CveExplanation], frozen=True):
    """Explain whether the agent in the filter is affected by the CVE in the filter."""


@rpc("vulnerability_revisions", Via.SOCKET)
class ListFindingRevisions(FindingQuery[dict[str, str]], frozen=True):
    """Return a digest for each agent with findings. It changes when the agent's open findings change."""
