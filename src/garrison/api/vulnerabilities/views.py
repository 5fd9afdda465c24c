"""Our own operations that read findings. Each node answers from its own copy of the host states."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import Any

from msgspec.structs import replace

from garrison.api.agents.routes import AGENT, AGENTS
from garrison.api.agents.views import required_row, select_rows
from garrison.api.alerts.filter import parameter_time
from garrison.api.http import envelope, formats
from garrison.api.http.envelope import ApiReply, Failures, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.parameters import Parameter, flag_parameter
from garrison.api.http.routes import Call, Route, route
from garrison.api.ports import Api
from garrison.core.rpc import A, Document, Request, encode, to_json_values
from garrison.hosts.schema import agent_number
from garrison.vulnerabilities import exports
from garrison.vulnerabilities.feeds.model import CVE
from garrison.vulnerabilities.reports import HostFinding, ReportPage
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

ROOT = "/x/v1/vulnerabilities"
READ = "syscollector:read"
"""Findings follow from the inventory and public data, and 4.14 has no right of their own."""

CVE_ID = formats.form("cve", CVE.pattern, 21)
WORDS = formats.form("text", r"[^\x00]+", 255)
RETURNED = result_texts("vulnerabilities", "were returned")

_HOSTS = (AGENTS, Parameter(name="group", form=formats.GROUP, default="", about="only hosts of this group"))
_TIME = (
    Parameter(
        name="as_of", form=formats.TIME, default="", about="an ISO time, now, or how long ago: 24h, 7d"
    ),
    Parameter(
        name="knowledge", choices=("today", "then"), default="today", about="the feed of today or of as_of"
    ),
)
_FILTERS = (
    *_HOSTS,
    *_TIME,
    Parameter(name="state", choices=("open", "decided", "all"), default="open"),
    Parameter(name="cve", form=CVE_ID, default=""),
    Parameter(name="package", form=WORDS, default="", about="a binary or source package"),
    Parameter(name="search", form=WORDS, default="", about="text in CVE, title or package"),
    Parameter(
        name="severity", choices=("critical", "high", "medium", "low", "untriaged"), is_list=True, default=()
    ),
    flag_parameter("exploited", about="only CVEs in CISA's catalog"),
    flag_parameter("fixable", about="only findings with a fixed version"),
)
_LIST = (
    *_FILTERS,
    Parameter(name="offset", default=0),
    Parameter(name="limit", default=500, minimum=1, maximum=5000),
)
_EXPORTS = {"csv": "text/csv", "cyclonedx": "application/vnd.cyclonedx+json"}


def finding_routes() -> list[Route]:
    """The operations below ROOT that read findings."""
    order = Parameter(name="sort", choices=("risk", "hosts"), default="risk")
    days = Parameter(name="days", default=30, minimum=1, maximum=MAX_TREND_DAYS)
    cve = Parameter(name="cve", form=CVE_ID, required=True)
    form = Parameter(name="format", choices=tuple(_EXPORTS), default="csv")
    get, host = f"GET {ROOT}", f"GET {ROOT}/hosts/{{agent_id}}"
    return [
        route(get, READ, "CVEs of the fleet", partial(_list_findings, ListCves), query=[*_LIST, order]),
        route(
            f"{get}/findings",
            READ,
            "findings with reasons",
            partial(_list_findings, ListFindings),
            query=_LIST,
        ),
        route(
            f"{get}/hosts", READ, "hosts by findings", partial(_list_findings, ListExposedHosts), query=_LIST
        ),
        route(
            f"{get}/updates",
            READ,
            "most useful updates",
            partial(_list_findings, ListPackageUpdates),
            query=_LIST,
        ),
        route(
            f"{get}/summary",
            READ,
            "numbers of findings",
            partial(_count_findings, ShowExposure),
            query=_FILTERS,
        ),
        route(
            f"{get}/trend",
            READ,
            "findings by day",
            partial(_count_findings, ShowFindingTrend),
            query=[*_HOSTS, days],
        ),
        route(f"{get}/feeds", READ, "the feed and its sources", _get_feed_status),
        route(
            f"{host}/cves/{{cve}}",
            READ,
            "the chain behind a verdict",
            _explain_cve,
            path=[AGENT, cve],
            query=_TIME,
        ),
        route(
            f"{host}/export",
            READ,
            "a host's findings as a file",
            _export_findings,
            path=[AGENT],
            query=[form, *_TIME],
            content_types=tuple(_EXPORTS.values()),
        ),
    ]


async def call_local_node(api: Api, request: Request[A]) -> A:
    """Return this node's answer."""
    return await api.cluster.ask(api.cluster.name, request)


def to_json_with_agent_name(api: Api, item: object) -> Document:
    """Return an item as JSON, with `agent_name` beside its `agent`."""
    members: Document = to_json_values(item)
    if "agent" in members:
        agent = api.agents.agent(members["agent"])
        members["agent_name"] = agent.name if agent else ""
    return members


def build_host_filter(call: Call, api: Api) -> FindingFilter:
    """Return the filter for the agent in the path. Errors 1701, 4000."""
    return FindingFilter(agents=[agent_number(required_row(call, api, READ, call["agent_id"]).agent.id)])


async def fetch_all_findings(api: Api, wanted: FindingFilter) -> list[HostFinding]:
    """Return all findings of one host."""
    return (await call_local_node(api, ListFindings(wanted))).items


def _apply_call_parameters(wanted: FindingFilter, call: Call) -> FindingFilter:
    values = {name: value for name, value in call.values.items() if name in FindingFilter.__struct_fields__}
    if text := values.pop("as_of", ""):
        values["as_of"] = datetime.fromtimestamp(
            min(parameter_time(text, "as_of", call.at), call.at.timestamp()), UTC
        )
    return replace(wanted, **values)


def _build_fleet_filter(call: Call, api: Api, failures: Failures) -> FindingFilter:
    call.rights.require_on_any_resource(READ)
    group, agents = call["group"], None
    sees_all = call.rights.allows_all(READ, "agent:id")
    if group and sees_all and not api.groups.group_exists(group):  # a typo must not look like a clean group
        raise failure(1710, f"there is no group {group[:60]!r}")
    if call["agents_list"] or group or not sees_all:
        rows = select_rows(call, api, READ, call["agents_list"], failures)
        agents = [agent_number(row.agent.id) for row in rows if not group or group in row.agent.groups]
    return _apply_call_parameters(FindingFilter(agents=agents), call)


async def _list_findings(kind: type[FindingQuery[ReportPage[Any]]], call: Call, api: Api) -> Document:
    failures = Failures()
    page = await call_local_node(
        api, kind(await api.thread_pool(lambda: _build_fleet_filter(call, api, failures)))
    )
    answer = envelope.list_result(
        [to_json_with_agent_name(api, row) for row in page.items], failures, RETURNED, page.total
    )
    answer["data"]["feed_built"] = to_json_values(page.feed_built)
    return answer


async def _count_findings(kind: type[FindingQuery[Any]], call: Call, api: Api) -> Document:
    failures = Failures()
    wanted = await api.thread_pool(lambda: _build_fleet_filter(call, api, failures))
    if failures:
        raise failure(failures.items()[-1]["error"]["code"])
    return envelope.data_result(to_json_values(await call_local_node(api, kind(wanted))))


async def _get_feed_status(call: Call, api: Api) -> Document:
    call.rights.require_on_any_resource(READ)
    return envelope.data_result(to_json_values(await call_local_node(api, ShowFeed())))


async def _explain_cve(call: Call, api: Api) -> Document:
    return envelope.data_result(
        to_json_with_agent_name(
            api,
            await call_local_node(
                api, ExplainCve(_apply_call_parameters(build_host_filter(call, api), call))
            ),
        )
    )


async def _export_findings(call: Call, api: Api) -> ApiReply:
    agent = required_row(call, api, READ, call["agent_id"]).agent
    wanted = _apply_call_parameters(FindingFilter(agents=[agent_number(agent.id)], state="all"), call)
    # no file may look like a clean host
    if not (exposures := (await call_local_node(api, ListExposedHosts(wanted))).items):
        raise failure(
            1307, f"agent {agent.id} cannot be judged: there is no feed, or no inventory for that time"
        )
    findings = await fetch_all_findings(api, wanted)
    if call["format"] == "csv":
        suffix, content = "csv", await api.thread_pool(lambda: exports.to_csv(findings))
    else:
        suffix, content = (
            "cdx.json",
            await api.thread_pool(
                lambda: encode(exports.to_cyclonedx(findings, agent.name, exposures[0], call.at))
            ),
        )
    name = ("Content-Disposition", f'attachment; filename="vulnerabilities-{agent.id}.{suffix}"')
    return ApiReply(200, content, f"{_EXPORTS[call['format']]}; charset=utf-8", (name,))
