"""Garrison's API endpoints that read vulnerability findings.

Each node responds from its own copy of the host inventory.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Annotated, Literal, TypeVar

from msgspec import Meta, Struct
from msgspec.structs import asdict, replace

from garrison.api.agents.routes import AGENT, AGENTS
from garrison.api.agents.views import require_agent_row, select_agent_rows
from garrison.api.alerts.filter import parse_time_value
from garrison.api.http import formats
from garrison.api.http.envelope import ApiReply, Failures, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.core.rpc import A, Request, encode
from garrison.hosts.schema import agent_id_to_number
from garrison.vulnerabilities import exports
from garrison.vulnerabilities.decisions import FindingDecision
from garrison.vulnerabilities.feeds.model import CVE
from garrison.vulnerabilities.reports import (
    CveExplanation,
    FindingTrend,
    FleetCve,
    FleetExposure,
    HostExposure,
    HostFinding,
    PackageUpdate,
    ReportPage,
    VulnerabilityFeedStatus,
)
from garrison.vulnerabilities.rpc import (
    MAX_TREND_DAYS,
    ExplainCve,
    FindingFilter,
    FindingQuery,
    ListCves,
    ListExposedHosts,
    ListFindings,
    ListPackageUpdates,
    ShowExposure,
    ShowFeed,
    ShowFindingTrend,
)
from garrison.web.answers.vulnerabilities import VulnerabilityPage

T = TypeVar("T")

ROOT = "/x/v1/vulnerabilities"
READ = "syscollector:read"
"""The RBAC action for reading findings.

Wazuh 4.14 has no action for findings. The inventory action is used, because findings are derived from the inventory and
public data.
"""

CVE_ID = formats.make_value_format("cve", CVE.pattern, 21)
WORDS = formats.make_value_format("text", r"[^\x00]+", 255)
MAX_EXPLAINED_HOSTS = 20
"""A page for more hosts than these has no `not_judged`."""
WITHHELD = "Decided for several hosts."
RETURNED = build_list_response_messages("vulnerabilities", "were returned")

_HOST = f"GET {ROOT}/hosts/{{agent_id}}"
_EXPORTS = {"csv": "text/csv", "cyclonedx": "application/vnd.cyclonedx+json"}

routes = TypedRoutes()


class _Hosts(Struct, frozen=True):
    """The parameters that select hosts."""

    agents_list: Annotated[tuple[str, ...], AGENTS]
    group: Annotated[str, formats.GROUP, Meta(description="only hosts of this group")] = ""


class _Moment(Struct, frozen=True):
    """The parameters that select a time. These and the members of the subclasses are members of `FindingFilter`."""

    as_of: Annotated[str, formats.TIME, Meta(description="an ISO time, now, or how long ago: 24h, 7d")] = ""
    knowledge: Annotated[Literal["today", "then"], Meta(description="the feed of today or of as_of")] = (
        "today"
    )


class _Filters(_Moment, frozen=True):
    """The parameters that select findings."""

    state: Annotated[
        Literal["open", "decided", "all"], Meta(description="findings without a decision, with one, or both")
    ] = "open"
    cve: Annotated[str, CVE_ID, Meta(description="only this CVE, such as CVE-2024-6387")] = ""
    package: Annotated[str, WORDS, Meta(description="a binary or source package")] = ""
    search: Annotated[str, WORDS, Meta(description="text in CVE, title or package")] = ""
    severity: Annotated[
        tuple[Literal["critical", "high", "medium", "low", "untriaged"], ...],
        Meta(description="only these severities"),
    ] = ()
    exploited: Annotated[bool, Meta(description="only CVEs in CISA's catalog")] = False
    fixable: Annotated[bool, Meta(description="only findings with a fixed version")] = False


class _Page(_Filters, frozen=True):
    """The parameters that select one page of a list."""

    offset: Annotated[int, Meta(description="the first item")] = 0
    limit: Annotated[int, Meta(ge=1, le=5000, description="items of a page")] = 500


class _SortedPage(_Page, frozen=True):
    """The parameters that select one page of CVEs."""

    sort: Literal["risk", "hosts"] = "risk"


class NamedFinding(HostFinding, frozen=True, kw_only=True):
    """One CVE in one installed package of one host. With `since_first_scan`, the host may have had it before `since`."""

    agent_name: str


class NamedExposure(HostExposure, frozen=True, kw_only=True):
    """The numbers of one host's findings. `not_judged` has up to 20 reasons why they may be too low."""

    agent_name: str


class NamedExplanation(CveExplanation, frozen=True, kw_only=True):
    """The verdict about one host and one CVE, with each installed package that a record of the CVE names."""

    agent_name: str


async def call_local_node(api: Api, request: Request[A]) -> A:
    """Send an RPC request to this node and return its response."""
    return await api.cluster.call_node(api.cluster.name, request)


def get_agent_name(api: Api, agent_id: str) -> str:
    """Return the name of an agent; it is empty for an unknown id."""
    agent = api.agents.get_agent(agent_id)
    return agent.name if agent else ""


def withhold_site_texts(call: Call, decision: FindingDecision) -> FindingDecision:
    """Return the decision, without its reason and author if it also covers agents that the caller may not read."""
    if (
        decision.agent
        or call.rights.allows_on_all_resources(READ, "agent:id")
        or (decision.group and call.rights.allows(READ, {"agent:group": (decision.group,)}))
    ):
        return decision
    return replace(decision, reason=WITHHELD, who="")


def _withhold_in_finding(call: Call, finding: HostFinding) -> HostFinding:
    return (
        replace(finding, decision=withhold_site_texts(call, finding.decision))
        if finding.decision
        else finding
    )


def build_finding_filter_for_agent(call: Call, api: Api, agent_id: str) -> FindingFilter:
    """Return a filter that selects the vulnerability findings of one agent.

    Raise API error 1701 (unknown agent) or 4000 (permission denied).
    """
    return FindingFilter(agents=[agent_id_to_number(require_agent_row(call, api, READ, agent_id).agent.id)])


async def fetch_all_findings(api: Api, finding_filter: FindingFilter) -> list[HostFinding]:
    """Return the vulnerability findings that match `finding_filter`, as reported by this node."""
    return (await call_local_node(api, ListFindings(finding_filter))).items


def _narrow_filter(call: Call, finding_filter: FindingFilter, wanted: _Moment) -> FindingFilter:
    values = asdict(wanted)
    if text := values.pop("as_of"):
        values["as_of"] = datetime.fromtimestamp(
            min(parse_time_value(text, "as_of", call.at), call.at.timestamp()), UTC
        )
    return replace(finding_filter, **values)


def _build_finding_filter_for_fleet(
    call: Call, api: Api, hosts: _Hosts, wanted: _Moment, failures: Failures
) -> FindingFilter:
    call.rights.require_permission_on_any_resource(READ)
    group, agents = hosts.group, None
    sees_all = call.rights.allows_on_all_resources(READ, "agent:id")
    if group and sees_all and not api.groups.group_exists(group):  # a typo must not look like a clean group
        raise build_api_error(1710, f"there is no group {group[:60]!r}")
    if hosts.agents_list or group or not sees_all:
        rows = select_agent_rows(call, api, READ, hosts.agents_list, failures)
        agents = [agent_id_to_number(row.agent.id) for row in rows if not group or group in row.agent.groups]
    return _narrow_filter(call, FindingFilter(agents=agents), wanted)


async def _fetch_page(
    call: Call,
    api: Api,
    query_type: type[FindingQuery[ReportPage[A]]],
    hosts: _Hosts,
    wanted: _Page,
    describe: Callable[[A], T],
) -> VulnerabilityPage[T]:
    failures = Failures()
    finding_filter = await api.thread_pool(
        lambda: _build_finding_filter_for_fleet(call, api, hosts, wanted, failures)
    )
    with_gaps = finding_filter.agents is not None and len(finding_filter.agents) <= MAX_EXPLAINED_HOSTS
    page = await call_local_node(api, query_type(replace(finding_filter, with_gaps=with_gaps)))
    return VulnerabilityPage(
        list(map(describe, page.items)),
        page.total,
        failures.describe(),
        feed_built=page.feed_built,
        hosts=page.hosts,
        hosts_not_judged=page.hosts_not_judged,
        hosts_without_inventory=page.hosts_without_inventory,
        not_judged=page.not_judged,
    )


@routes.add(f"GET {ROOT}", READ, "CVEs of the fleet", message=RETURNED)
async def list_cves(call: Call, api: Api, hosts: _Hosts, wanted: _SortedPage) -> VulnerabilityPage[FleetCve]:
    """Return one page of the CVEs that affect the hosts."""
    return await _fetch_page(call, api, ListCves, hosts, wanted, lambda cve: cve)


@routes.add(f"GET {ROOT}/findings", READ, "findings with reasons", message=RETURNED)
async def list_findings(
    call: Call, api: Api, hosts: _Hosts, wanted: _Page
) -> VulnerabilityPage[NamedFinding]:
    """Return one page of findings, the highest risk first."""

    def describe(finding: HostFinding) -> NamedFinding:
        return NamedFinding(
            **asdict(_withhold_in_finding(call, finding)), agent_name=get_agent_name(api, finding.agent)
        )

    return await _fetch_page(call, api, ListFindings, hosts, wanted, describe)


@routes.add(f"GET {ROOT}/hosts", READ, "hosts by findings", message=RETURNED)
async def list_hosts(call: Call, api: Api, hosts: _Hosts, wanted: _Page) -> VulnerabilityPage[NamedExposure]:
    """Return one page of hosts, the most exposed first."""

    def describe(host: HostExposure) -> NamedExposure:
        return NamedExposure(**asdict(host), agent_name=get_agent_name(api, host.agent))

    return await _fetch_page(call, api, ListExposedHosts, hosts, wanted, describe)


@routes.add(f"GET {ROOT}/updates", READ, "most useful updates", message=RETURNED)
async def list_updates(
    call: Call, api: Api, hosts: _Hosts, wanted: _Page
) -> VulnerabilityPage[PackageUpdate]:
    """Return one page of package updates, by the number of findings that each closes."""
    return await _fetch_page(call, api, ListPackageUpdates, hosts, wanted, lambda update: update)


async def _build_filter_for_counts(call: Call, api: Api, hosts: _Hosts, wanted: _Moment) -> FindingFilter:
    """Return the filter of a count. It has no `failed_items`, so an unknown or forbidden agent raises its error."""
    failures = Failures()
    finding_filter = await api.thread_pool(
        lambda: _build_finding_filter_for_fleet(call, api, hosts, wanted, failures)
    )
    if failures:
        raise build_api_error(failures.describe()[-1].error.code)
    return finding_filter


@routes.add(f"GET {ROOT}/summary", READ, "numbers of findings")
async def count_findings(call: Call, api: Api, hosts: _Hosts, wanted: _Filters) -> FleetExposure:
    """Return the numbers of findings, CVEs and affected hosts."""
    return await call_local_node(api, ShowExposure(await _build_filter_for_counts(call, api, hosts, wanted)))


@routes.add(f"GET {ROOT}/trend", READ, "findings by day")
async def show_trend(
    call: Call, api: Api, hosts: _Hosts, days: Annotated[int, Meta(ge=1, le=MAX_TREND_DAYS)] = 30
) -> FindingTrend:
    """Return the numbers of findings on each of the last days."""
    finding_filter = await _build_filter_for_counts(call, api, hosts, _Moment())
    return await call_local_node(api, ShowFindingTrend(replace(finding_filter, days=days)))


@routes.add(f"GET {ROOT}/feeds", READ, "the feed and its sources")
async def show_feed(call: Call, api: Api) -> VulnerabilityFeedStatus:
    """Return the status of this node's feed."""
    call.rights.require_permission_on_any_resource(READ)
    return await call_local_node(api, ShowFeed())


@routes.add(f"{_HOST}/cves/{{cve}}", READ, "the chain behind a verdict")
async def explain_verdict(
    call: Call, api: Api, agent_id: Annotated[str, AGENT], cve: Annotated[str, CVE_ID], moment: _Moment
) -> NamedExplanation:
    """Return the verdict about one host and one CVE."""
    finding_filter = _narrow_filter(call, build_finding_filter_for_agent(call, api, agent_id), moment)
    explanation = await call_local_node(api, ExplainCve(replace(finding_filter, cve=cve)))
    packages = [
        replace(package, finding=_withhold_in_finding(call, package.finding)) if package.finding else package
        for package in explanation.packages
    ]
    return NamedExplanation(
        **asdict(replace(explanation, packages=packages)), agent_name=get_agent_name(api, explanation.agent)
    )


@routes.add(f"{_HOST}/export", READ, "a host's findings as a file", content_types=tuple(_EXPORTS.values()))
async def export_findings(
    call: Call,
    api: Api,
    agent_id: Annotated[str, AGENT],
    moment: _Moment,
    format: Literal["csv", "cyclonedx"] = "csv",
) -> ApiReply:
    """Return all findings of one host as a file, also those with a decision."""
    agent = require_agent_row(call, api, READ, agent_id).agent
    finding_filter = _narrow_filter(
        call, FindingFilter(agents=[agent_id_to_number(agent.id)], state="all"), moment
    )
    # no file may look like a clean host
    if not (exposures := (await call_local_node(api, ListExposedHosts(finding_filter))).items):
        raise build_api_error(
            1307, f"agent {agent.id} cannot be judged: there is no feed, or no inventory for that time"
        )
    findings = [_withhold_in_finding(call, row) for row in await fetch_all_findings(api, finding_filter)]
    if format == "csv":
        suffix, content = "csv", await api.thread_pool(lambda: exports.to_csv(findings))
    else:
        suffix, content = (
            "cdx.json",
            await api.thread_pool(
                lambda: encode(exports.to_cyclonedx(findings, agent.name, exposures[0], call.at))
            ),
        )
    name = ("Content-Disposition", f'attachment; filename="vulnerabilities-{agent.id}.{suffix}"')
    return ApiReply(200, content, f"{_EXPORTS[format]}; charset=utf-8", (name,))
