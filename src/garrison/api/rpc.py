"""The questions of the API to a node, which may be the called one. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any

from msgspec import Meta, Struct

from garrison.api.http.listing import DEFAULT_LIMIT
from garrison.cluster.rpc.nodes import OwnStatus
from garrison.core.rpc import (
    Acknowledged,
    Count,
    Document,
    Request,
    SignedRequest,
    Via,
    rpc,
    text_limit,
)
from garrison.core.tally import AlertCounts

WITHIN_S = 10.0
"""Time for a node's answer."""

LOG_TEST_WITHIN_S = 30.0
"""Time for one log test. The first one of a session also compiles the ruleset."""

FILE_WITHIN_S = 60.0
"""Time for the change of a file. The master compiles the ruleset first."""

TRUST_WITHIN_S = 3.0
"""Time for a node's answer about its enrollment certificate."""

MAX_CONFIGURATION_CHARS = 4 << 20

MAX_ADDRESSES = 256
"""Addresses in one question."""

MAX_EVENTS, MAX_EVENT_BYTES = 100, 65535
"""The limits of `POST /events` in 4.x."""

MAX_OTLP_RECORDS, MAX_OTLP_BYTES = 10_000, 4 << 20
"""One request, unpacked."""


class ItemList(Struct, frozen=True):
    """Items in the form of the stock API, and their number before paging."""

    items: Sequence[Any]
    total: int


@rpc("status", Via.API, WITHIN_S)
class ListDaemons(Request[ItemList], frozen=True):
    """Return the state of each 4.x daemon."""


@rpc("info", Via.API, WITHIN_S)
class DescribeManager(Request[ItemList], frozen=True):
    """Return the node's version, folder and time zone."""


class Readiness(Struct, frozen=True):
    """The reasons why a node takes no agents; none when it takes them."""

    reasons: Sequence[str]


@rpc("readiness", Via.API, WITHIN_S)
class ShowReadiness(Request[Readiness], frozen=True):
    """Return whether the node takes agents."""


@rpc("api_config", Via.API, WITHIN_S)
class ShowApiSettings(Request[Document], frozen=True):
    """Return the node's `api.yaml` with all defaults."""


@rpc("restart", Via.API, WITHIN_S)
class RestartManager(Request[Acknowledged], frozen=True):
    """Restart the node after the answer is sent."""


@rpc("reload", Via.API, WITHIN_S)
class ReloadManager(Request[ItemList], frozen=True):
    """Apply changed files; return one text for each fault and each section that needs a restart."""


class LogItems(ItemList, frozen=True):
    """Items from the end of `ossec.log`. With `is_cut`, the file has older lines that were not read."""

    is_cut: bool = False


@rpc("logs", Via.API, WITHIN_S)
class ReadLog(Request[LogItems], frozen=True):
    """Return one page of the end of `ossec.log`. The members after `level` are those of `ListOptions`."""

    tag: str | None = None
    level: str | None = None
    offset: Annotated[int, Meta(ge=0)] = 0  # the API allows more than 64 bits
    limit: Count = DEFAULT_LIMIT
    sort: str = ""
    search: str = ""
    select: tuple[str, ...] = ()
    q: str = ""
    distinct: bool = False


@rpc("logs_summary", Via.API, WITHIN_S)
class SummarizeLog(Request[LogItems], frozen=True):
    """Count the lines at the end of `ossec.log` by tag and level."""


@rpc("ruleset_digest", Via.API, WITHIN_S)
class DigestRuleset(Request[str], frozen=True):
    """Return one digest of all custom rules, decoders and lists."""


@rpc("logtest", Via.API, LOG_TEST_WITHIN_S)
class RunLogTest(Request[Document], frozen=True):
    """Return the reply to a request in the stock log test's protocol."""

    command: str
    parameters: Document


@rpc("ingest", Via.API, WITHIN_S)
class IngestEvents(Request[Acknowledged], frozen=True):
    """Analyze logs, and answer when they are written. `Refused` 6005 when the caller must try again later."""

    events: Annotated[Sequence[Annotated[str, Meta(max_length=MAX_EVENT_BYTES)]], Meta(max_length=MAX_EVENTS)]


@rpc("ingest_logs", Via.API, WITHIN_S)
class IngestLogs(Request[Acknowledged], frozen=True):
    """As `IngestEvents`, for pairs of location and text, and without a limit of calls."""

    logs: Annotated[
        Sequence[
            tuple[Annotated[str, Meta(max_length=256)], Annotated[str, Meta(max_length=MAX_EVENT_BYTES)]]
        ],
        Meta(max_length=MAX_OTLP_RECORDS),
    ]


class ConfigurationItems(ItemList, frozen=True):
    """Sections of `ossec.conf` as items, or its text in `raw`."""

    items: Sequence[Any] = ()
    total: int = 0
    raw: str | None = None


@rpc("configuration", Via.API, WITHIN_S)
class ReadConfiguration(Request[ConfigurationItems], frozen=True):
    """Return `ossec.conf`, one section of it, or one field of a section."""

    section: str | None = None
    field: str | None = None
    raw: bool = False
    shows_secrets: bool = False


@rpc("live_config", Via.API, WITHIN_S)
class ShowLiveConfiguration(Request[Document], frozen=True):
    """Return a part of the configuration in use, as the stock API names it."""

    component: Annotated[str, text_limit(64)]
    configuration: Annotated[str, text_limit(64)]


@rpc("validation", Via.API, WITHIN_S)
class ValidateConfiguration(Request[ItemList], frozen=True):
    """Check the configuration and the ruleset on the disk; `Refused` 1908 has the faults."""


@rpc("set_configuration", Via.API, FILE_WITHIN_S)
class ReplaceConfiguration(Request[Acknowledged], frozen=True):
    """Replace `etc/ossec.conf` after a check; the old file stays as `ossec.conf.bak`."""

    text: Annotated[str, text_limit(MAX_CONFIGURATION_CHARS)]


@rpc("change_file_here", Via.CALL, FILE_WITHIN_S)
class ChangeSharedFile(SignedRequest[Acknowledged], frozen=True):
    """Make the master check and publish a file. `digest` names its content in the engine; None deletes the file."""

    path: Annotated[str, text_limit(500)]
    digest: Annotated[str, text_limit(64)] | None = None
    wanted: Annotated[str, text_limit(4096)] = ""
    """The preconditions, separated by spaces."""


@rpc("daemon_stats", Via.API, WITHIN_S)
class ShowDaemonFigures(Request[ItemList], frozen=True):
    """Return the figures of these 4.x daemons, or of all."""

    daemons_list: Sequence[str] = ()


@rpc("stats", Via.API, WITHIN_S)
class ShowDayFigures(Request[ItemList], frozen=True):
    """Return events and alerts by hour on an ISO date; by default today."""

    date: Annotated[str, text_limit(10)] = ""


@rpc("hourly", Via.API, WITHIN_S)
class ShowHourlyMeans(Request[ItemList], frozen=True):
    """Return the mean number of events by hour of the day."""


@rpc("weekly", Via.API, WITHIN_S)
class ShowWeeklyMeans(Request[ItemList], frozen=True):
    """Return the same for each day of the week."""


@rpc("analysisd_stats", Via.API, WITHIN_S)
class ShowAnalysisFigures(Request[ItemList], frozen=True):
    """Return the deprecated figures of the analysis."""


@rpc("remoted_stats", Via.API, WITHIN_S)
class ShowChannelFigures(Request[ItemList], frozen=True):
    """Return the deprecated figures of the agents' port."""


class MetricFigures(Struct, kw_only=True, frozen=True):
    """A node's status, and its further figures; `api.nodes.metrics` describes each."""

    status: OwnStatus
    alerts: AlertCounts
    uptime_s: float
    is_master: bool
    lease_changes: int
    takes_writes: bool
    engine_lag: Mapping[str, int]
    agents_by_status: Mapping[str, int]
    waiting_bytes: int
    logged: Mapping[str, int]
    started_at: float = 0.0
    disks: Mapping[str, tuple[int, int]] = {}
    """Folder -> free bytes and size of its file system."""
    resident_bytes: Mapping[str, int] = {}
    host_memory: Mapping[str, int] = {}


@rpc("metrics", Via.API, WITHIN_S)
class ShowMetrics(Request[MetricFigures], frozen=True):
    """Return the figures for `/metrics`."""


class EnrollmentAccess(Struct, frozen=True):
    """The ports of a node, and the enrollment password, which all nodes share."""

    needs_password: bool
    password: str | None
    agent_port: int
    enroll_port: int


@rpc("enrollment", Via.API, WITHIN_S)
class ShowEnrollment(Request[EnrollmentAccess], frozen=True):
    """Return the node's settings for new agents; the password only with `reveal`."""

    reveal: bool = False


class CertificateCheck(Struct, frozen=True):
    """The certificates (PEM) that sign a node's own, the asked addresses that it names, and why agents refuse it."""

    trusted: str
    named: Sequence[str]
    fault: str


@rpc("enrollment_trust", Via.API, TRUST_WITHIN_S)
class CheckCertificate(Request[CertificateCheck], frozen=True):
    """Check the certificate that the node's enrollment shows."""

    addresses: Annotated[Sequence[Annotated[str, text_limit(253)]], Meta(max_length=MAX_ADDRESSES)]


class Reachability(Struct, frozen=True):
    """The resolved addresses, and port -> `open`, `refused`, `silent` or `unreachable`."""

    addresses: Sequence[str]
    ports: Mapping[str, str]


@rpc("reach", Via.API, WITHIN_S)
class ReachAddress(Request[Reachability], frozen=True):
    """Test an address on the two ports that agents need. Callers cannot choose other ports."""

    address: Annotated[str, text_limit(253)]
