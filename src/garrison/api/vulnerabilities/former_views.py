"""The operations below `/vulnerability` that 4.7 had and 4.8 removed. They show open findings."""

from __future__ import annotations

from collections import Counter

from garrison.api.agents.routes import AGENT
from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.listing import list_page, shape_of
from garrison.api.http.parameters import LIMIT, Parameter, list_options, listing
from garrison.api.http.routes import Call, Route, route
from garrison.api.ports import Api
from garrison.api.vulnerabilities.views import (
    READ,
    RETURNED,
    WORDS,
    all_findings,
    call_local_node,
    host_filter,
)
from garrison.core.rpc import Document
from garrison.vulnerabilities.exports import former_item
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
_SHAPE = shape_of(_FIELDS, order="name", numbers=_SCORES)


def former_routes() -> list[Route]:
    """The four operations of 4.7."""
    one = "GET /vulnerability/{agent_id}"
    filters = [Parameter(name=name, form=WORDS, default="") for name in _FILTERS]
    field = Parameter(name="field", choices=_FIELDS, required=True)
    return [
        route("PUT /vulnerability", READ, "judge all hosts now", _scan),
        route(one, READ, "vulnerabilities of an agent", _list, path=[AGENT], query=[*listing(), *filters]),
        route(f"{one}/last_scan", READ, "times of the last feed and inventory", _last_scan, path=[AGENT]),
        route(
            f"{one}/summary/{{field}}",
            READ,
            "counts by a field",
            _summary,
            path=[AGENT, field],
            query=[LIMIT],
        ),
    ]


async def _items(call: Call, api: Api) -> list[Document]:
    findings = await all_findings(api, host_filter(call, api))
    return await api.thread_pool(lambda: list(map(former_item, findings)))


async def _list(call: Call, api: Api) -> Document:
    items = await _items(call, api)
    for name in filter(call.__getitem__, _FILTERS):
        items = [each for each in items if each.get(name, "").lower() == call[name].lower()]
    page = await api.thread_pool(lambda: list_page(items, list_options(call.values), _SHAPE, call.at))
    return envelope.list_result(page.items, None, RETURNED, page.total)


async def _summary(call: Call, api: Api) -> Document:
    field = call["field"]
    counts = Counter(str(each[field]) for each in await _items(call, api) if field in each)
    return envelope.data_result({field: dict(counts.most_common(call["limit"]))})


async def _last_scan(call: Call, api: Api) -> Document:
    """A new feed counts as a full scan, and a change of the inventory as a partial one."""
    hosts = await call_local_node(api, ListExposedHosts(host_filter(call, api)))
    imported = (await call_local_node(api, ShowFeed())).imported
    times = (
        (imported, max(imported, hosts.items[0].inventory_changed))
        if imported and hosts.items
        else (None, None)
    )
    full, partial = (each and f"{each:%Y-%m-%dT%H:%M:%SZ}" for each in times)
    item = {"last_full_scan": full, "last_partial_scan": partial}
    return envelope.list_result([item], None, result_texts("scan times", "were returned"))


async def _scan(call: Call, api: Api) -> Document:
    """Every read judges the hosts that changed, so this only makes this node's next read faster."""
    call.rights.require_on_any_resource(READ)
    await call_local_node(api, ShowExposure())
    return envelope.list_result([api.cluster.name], None, result_texts("nodes", "have judged all hosts"))
