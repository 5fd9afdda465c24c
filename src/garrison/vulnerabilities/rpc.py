"""The typed questions about feeds, findings and decisions. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Literal

from msgspec import Meta, Struct

from garrison.core.rpc import (
    A,
    Acknowledged,
    Count,
    Name,
    Request,
    SignedRequest,
    Via,
    rpc,
    text_limit,
)
from garrison.vulnerabilities import reports
from garrison.vulnerabilities.decisions import MAX_DECISIONS, FindingDecision
from garrison.vulnerabilities.feeds.model import FeedSummary
from garrison.vulnerabilities.reports import ReportPage

MAX_FEED_BYTES = 256 << 20
"""The size of a feed. A larger one would not fit into a backup."""
PART_BYTES = 16 << 20
PIECE_BYTES = 256 << 10
"""A feed travels between nodes in parts that fit a shared file, and from a tool in pieces that fit a question."""
MAX_ITEMS = 50_000
"""Items of one answer."""
MAX_TREND_DAYS = 90
"""Days of one trend: a quarter."""
PUBLISH_WITHIN_S = 120.0
"""Time for the master to publish a feed whose parts are in the engine."""

HexDigest = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
UploadName = Annotated[str, Meta(pattern=r"\A[0-9a-f]{16}\Z")]
AwareTime = Annotated[datetime, Meta(tz=True)]


class PublishedFeed(Struct, frozen=True):
    """The cluster's feed. `digest` is the signed digest, and `parts` has the SHA-256 of each part."""

    digest: HexDigest
    signer: HexDigest
    summary: FeedSummary
    imported: AwareTime
    parts: Annotated[tuple[HexDigest, ...], Meta(max_length=MAX_FEED_BYTES // PART_BYTES)] = ()


class FeedImport(Struct, frozen=True):
    """The outcome of an import. `is_new` is False if the cluster had this feed already."""

    feed: PublishedFeed
    is_new: bool


@rpc("feed_piece", Via.SOCKET)
class SendFeedChunk(Request[Acknowledged], frozen=True):
    """Append to an upload that has `offset` bytes. A tool of 0.3.0 sends no offset."""

    upload: UploadName
    content: Annotated[bytes, Meta(max_length=PIECE_BYTES)]
    offset: Count | None = None


@rpc("feed_import", Via.SOCKET)
class ImportFeed(SignedRequest[FeedImport], frozen=True):
    """Check an upload and give it to all nodes. `signer` is the key to trust from now on; empty keeps the present one."""

    upload: UploadName
    signer: Name = ""
    allows_older: bool = False


@rpc("feed_publish", Via.CALL, PUBLISH_WITHIN_S)
class PublishFeed(SignedRequest[FeedImport], frozen=True):
    """Let the master publish a feed whose parts are in the engine."""

    feed: PublishedFeed
    signer: Name = ""
    allows_older: bool = False


@rpc("feed_status", Via.SOCKET)
class ShowFeed(Request[reports.FeedStatus], frozen=True):
    """Return the feed of this node."""


@rpc("decisions", Via.SOCKET)
class ListDecisions(Request[Sequence[FindingDecision]], frozen=True):
    """Return all decisions, including expired ones."""


class DecisionChange(Struct, frozen=True):
    """The changed decisions, and the SHA-256 of the file after the change."""

    added: Sequence[FindingDecision]
    removed: Sequence[FindingDecision]
    digest: str


@rpc("decide", Via.SOCKET)
class ChangeDecisions(SignedRequest[DecisionChange], frozen=True):
    """Add or replace decisions, or remove one by its id. The asked node has the change when it answers."""

    add: Annotated[Sequence[FindingDecision], Meta(max_length=MAX_DECISIONS)] = ()
    remove: Name = ""


@rpc("decisions_publish", Via.CALL, PUBLISH_WITHIN_S)
class PublishDecisions(Request[DecisionChange], frozen=True):
    """Let the master make the change."""

    change: ChangeDecisions


class FindingFilter(Struct, frozen=True, kw_only=True):
    """A choice of findings. `agents` None means all. `knowledge` chooses today's feed or the feed of `as_of`."""

    agents: Sequence[Count] | None = None
    as_of: AwareTime | None = None
    knowledge: Literal["today", "then"] = "today"
    state: Literal["open", "decided", "all"] = "open"
    cve: Name = ""
    package: Annotated[str, text_limit(255)] = ""
    search: Annotated[str, text_limit(255)] = ""
    severity: Sequence[str] = ()
    exploited: bool = False
    fixable: bool = False
    sort: Literal["risk", "hosts"] = "risk"
    offset: Count = 0
    limit: Annotated[int, Meta(ge=1, le=MAX_ITEMS)] = MAX_ITEMS
    days: Annotated[int, Meta(ge=1, le=MAX_TREND_DAYS)] = 30


class FindingQuery(Request[A], frozen=True):
    """A question that the findings process answers."""

    wanted: FindingFilter = FindingFilter()


@rpc("vulnerability_cves", Via.SOCKET)
class ListCves(FindingQuery[ReportPage[reports.FleetCve]], frozen=True):
    """Return the CVEs of the fleet."""


@rpc("vulnerability_findings", Via.SOCKET)
class ListFindings(FindingQuery[ReportPage[reports.HostFinding]], frozen=True):
    """Return findings, the worst first."""


@rpc("vulnerability_hosts", Via.SOCKET)
class ListExposedHosts(FindingQuery[ReportPage[reports.HostExposure]], frozen=True):
    """Return the hosts, the worst first."""


@rpc("vulnerability_updates", Via.SOCKET)
class ListPackageUpdates(FindingQuery[ReportPage[reports.PackageUpdate]], frozen=True):
    """Return the updates that close the most findings."""


@rpc("vulnerability_summary", Via.SOCKET)
class ShowExposure(FindingQuery[reports.FleetExposure], frozen=True):
    """Return the numbers of findings."""


@rpc("vulnerability_trend", Via.SOCKET)
class ShowFindingTrend(FindingQuery[reports.FindingTrend], frozen=True):
    """Return the numbers of findings by day."""


@rpc("vulnerability_explain", Via.SOCKET)
class ExplainCve(FindingQuery[reports.CveExplanation], frozen=True):
    """Return the verdict about the filter's one agent and its CVE."""


@rpc("vulnerability_revisions", Via.SOCKET)
class ListFindingRevisions(FindingQuery[dict[str, str]], frozen=True):
    """Return a digest for each agent with findings. It changes when the agent's open findings change."""
