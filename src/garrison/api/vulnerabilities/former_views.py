"""The operations below `/vulnerability` that 4.7 had and 4.8 removed. They show open findings."""

from __future__ import annotations

from collections import Counter

from garrison.api.agents.routes import AGENT
from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import LIMIT, Parameter, list_parameters, parse_list_options
from garrison.api.http.routes import Call, Route, route
from garrison.api.ports import Api
from garrison.api.vulnerabilities.views import (
    READ,
    RETURNED,
    WORDS,
    build_host_filter,
    call_local_node,
    fetch_all_findings,
)
from garrison.core.rpc import Document
from garrison.vulnerabilities.exports import to_legacy_api_item
from garrison.vulnerabilities.rpc import ListExposedHosts, ShowExposure, ShowFeed

_FILTERS = ("architecture", "cve", "name", "version", "type", "status", "severity")
_SCORES = ("cvss2_score", "cvss3_score")
_FIELDS = (
    *_FILTERS,
    *_SCORES,
    "detection_time",
    "title",
    "condition",
    "published",
    "updated",
    "external_references",
)
_SHAPE = build_list_shape(_FIELDS, order="name", numbers=_SCORES)


def legacy_vulnerability_routes() -> list[Route]:
    """The four operations of 4.7."""
    one = "GET /vulnerability/{agent_id}"
    filters = [Parameter(name=name, form=WORDS, default="") for name in _FILTERS]
    field = Parameter(name="field", choices=_FIELDS, required=True)
    return [
        route("PUT /vulnerability", READ, "judge all hosts now", _run_scan),
        route(
            one,
            READ,
            "vulnerabilities of an agent",
            _list_findings,
            path=[AGENT],
            query=[*list_parameters(), *filters],
        ),
        route(f"{one}/last_scan", READ, "times of the last feed and inventory", _get_last_scan, path=[AGENT]),
        route(
            f"{one}/summary/{{field}}",
            READ,
            "counts by a field",
            _summarize_findings,
            path=[AGENT, field],
            query=[LIMIT],
        ),
    ]


async def _load_findings(call: Call, api: Api) -> list[Document]:
    findings = await fetch_all_findings(api, build_host_filter(call, api))
    return await api.thread_pool(lambda: list(map(to_legacy_api_item, findings)))


async def _list_findings(call: Call, api: Api) -> Document:
    items = await _load_findings(call, api)
    for name in filter(call.__getitem__, _FILTERS):
        items = [finding for finding in items if finding.get(name, "").lower() == call[name].lower()]
    page = await api.thread_pool(
        lambda: build_list_page(items, parse_list_options(call.values), _SHAPE, call.at)
    )
    return envelope.list_result(page.items, None, RETURNED, page.total)


async def _summarize_findings(call: Call, api: Api) -> Document:
    field = call["field"]
    counts = Counter(str(finding[field]) for finding in await _load_findings(call, api) if field in finding)
    return envelope.data_result({field: dict(counts.most_common(call["limit"]))})


async def _get_last_scan(call: Call, api: Api) -> Document:
    """A new feed counts as a full scan, and a change of the inventory as a partial one."""
    hosts = await call_local_node(api, ListExposedHosts(build_host_filter(call, api)))
    imported = (await call_local_node(api, ShowFeed())).imported
    times = (
        (imported, max(imported, hosts.items[0].inventory_changed))
        if imported and hosts.items
        else (None, None)
    )
    full, partial = (scan_time and f"{scan_time:%Y-%m-%dT%H:%M:%SZ}" for scan_time in times)
    item = {"last_full_scan": full, "last_partial_scan": partial}
    return envelope.list_result([item], None, result_texts("scan times", "were returned"))


async def _run_scan(call: Call, api: Api) -> Document:
    """Every read judges the hosts that changed, so this only makes this node's next read faster."""
    call.rights.require_on_any_resource(READ)
    await call_local_node(api, ShowExposure())
    return envelope.list_result([api.cluster.name], None, result_texts("nodes", "have judged all hosts"))
