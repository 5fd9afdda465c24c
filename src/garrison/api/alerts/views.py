"""API endpoints that search alerts and events.

Every node searches its own history, and this node merges the responses.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from typing import Annotated, Any, Literal

from msgspec import Meta, structs

from garrison.api.alerts.filter import COLUMNS, FIELDS, ORDER, Filters, Period, build_filter
from garrison.api.alerts.scope import find_agent_scope
from garrison.api.http.envelope import ApiReply
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import WAIT
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.history.search import export_client, merge
from garrison.history.search.cluster_client import ClusterSearch, describe_down_node, list_retention_deletions
from garrison.history.search.counting import count_top_values
from garrison.history.search.coverage import Coverage
from garrison.history.search.messages import (
    MAX_BUCKETS,
    MAX_HITS,
    MAX_LINES,
    MAX_ROWS,
    MAX_SORTED_HITS,
    AlertFilter,
    CountAlerts,
    CountedAlerts,
    RuleCount,
)
from garrison.history.search.values import get_field_texts
from garrison.history.segments import Kind
from garrison.web.answers.alerts import (
    CountTable,
    Histogram,
    RecordPage,
    TopAgent,
    TopRule,
)

MAX_TOP_ENTRIES = 10
"""Maximum number of top rules and top agents in a histogram response."""

_Wait = Annotated[bool, WAIT]

routes = TypedRoutes()


def build_cluster_search(api: Api, only_node: str = "") -> ClusterSearch:
    """Create a search on one node, or on all nodes if `only_node` is empty. Raises API error 1730 for an unknown node."""
    missing = {
        node.name: describe_down_node(node.name, node.history_since, node.left_at)
        for node in api.cluster.list_offline_nodes()
    }
    live = api.cluster.list_live_nodes()

    async def read_coverage() -> Coverage:
        return api.alerts.get_coverage()

    return ClusterSearch(
        api.alerts,
        [node.name for node in live],
        missing,
        only_node,
        list_retention_deletions(live),
        api.alerts.get_coverage(),
        read_coverage,
    )


async def _begin_search(
    call: Call, api: Api, kind: Kind, period: Period, filters: Filters
) -> tuple[ClusterSearch, AlertFilter]:
    search = build_cluster_search(api, filters.node)
    return search, build_filter(filters, period, await find_agent_scope(call, api), call.at, kind)


async def search_records(
    call: Call,
    api: Api,
    kind: Kind,
    period: Period,
    filters: Filters,
    offset: Annotated[int, Meta(le=MAX_HITS, description="the first alert")] = 0,
    limit: Annotated[int, Meta(ge=1, le=MAX_LINES, description="alerts of a page")] = 50,
    sort: Annotated[str, ORDER, Meta(description="any field; -rule.level is descending")] = "-timestamp",
    columns: Annotated[str, COLUMNS, Meta(description="fields whose values the answer lists")] = "",
    wait_for_complete: _Wait = False,
) -> RecordPage:
    """Return one page of the matching alerts or events from all nodes."""
    sort = "" if sort == "-timestamp" else sort.replace(" ", "")
    if sort and offset + limit > MAX_SORTED_HITS:
        raise build_api_error(2003, f"offset: sorted pages end at {MAX_SORTED_HITS} {kind}; add a filter")
    if offset + limit > MAX_HITS:
        raise build_api_error(
            2003, f"offset: pages end at {MAX_HITS} {kind}; ask for an earlier time with 'until'"
        )
    search, alert_filter = await _begin_search(call, api, kind, period, filters)
    page, total = await search.fetch_page(alert_filter, offset, limit, sort)
    items = [row.to_record() for row in page]
    return RecordPage(
        items,
        total,
        nodes=search.outcomes,
        is_complete=not search.list_errors(),
        hints=await search.build_search_result_hints(
            alert_filter, [sort.lstrip("-")] if sort and items else [], items
        ),
        columns={
            field: [list(get_field_texts(item, field.replace(" ", ""))) for item in items]
            for field in columns.split(",")
            if field
        },
    )


async def count_values(
    call: Call,
    api: Api,
    kind: Kind,
    period: Period,
    filters: Filters,
    by: Annotated[str, FIELDS, Meta(description="up to four fields: user.name,source.ip")] = "rule.id",
    limit: Annotated[int, Meta(ge=1, le=MAX_ROWS, description="the most frequent groups")] = 50,
    wait_for_complete: _Wait = False,
) -> CountTable:
    """Return the most frequent values of the requested fields among the matching alerts or events."""
    search, alert_filter = await _begin_search(call, api, kind, period, filters)
    return await count_top_values(search, alert_filter, tuple(by.replace(" ", "").split(",")), limit)


async def export_records(
    call: Call,
    api: Api,
    kind: Kind,
    period: Period,
    filters: Filters,
    format: Annotated[
        Literal["csv", "jsonl", "parquet"], Meta(description="the format of the file")
    ] = "jsonl",
    partial: Annotated[bool, Meta(description="export although a node or a file is missing")] = False,
    wait_for_complete: _Wait = False,
) -> ApiReply:
    """Stream all matching alerts or events as one file.

    An error or a revocation during the download aborts the connection, so that a truncated file never looks complete.
    """
    search, alert_filter = await _begin_search(call, api, kind, period, filters)
    chunks = export_client.export_matches(search, alert_filter, format, allow_partial=partial)
    first = await anext(chunks, b"")

    async def iter_chunks() -> AsyncIterator[bytes]:
        async with aclosing(chunks):
            yield first
            async for chunk in chunks:
                await api.accounts.require_unchanged_rights(call.caller, call.token, call.address)
                yield chunk

    headers = (("Content-Disposition", f'attachment; filename="{kind}.{format}"'),)
    return ApiReply(200, b"", export_client.FORMATS[format], headers, stream=iter_chunks())


async def build_histogram(
    call: Call,
    api: Api,
    kind: Kind,
    period: Period,
    filters: Filters,
    buckets: Annotated[int, Meta(ge=1, le=MAX_BUCKETS, description="time spans of equal length")] = 60,
    wait_for_complete: _Wait = False,
) -> Histogram:
    """Return the number of matching alerts or events by time bucket and level, and the most frequent rules and agents."""
    search, alert_filter = await _begin_search(call, api, kind, period, filters)
    if not period.until:  # bars need an end; the answer is partial if the clock of a node is beyond it
        alert_filter = structs.replace(alert_filter, until=call.at.timestamp())
    step_s = max(1.0, (alert_filter.until - alert_filter.since) / buckets)
    request = CountAlerts(filter=alert_filter, step_s=step_s, buckets=buckets)
    counted = list((await search.search_all_nodes(request, CountedAlerts)).values())
    bands = merge.sum_level_counts(counted, buckets)
    return Histogram(
        nodes=search.outcomes,
        is_complete=not search.list_errors(),
        start=alert_filter.since,
        step_s=step_s,
        searched_from=max((alert_filter.since, *(node_result.reached for node_result in counted))),
        low=bands.low,
        medium=bands.medium,
        high=bands.high,
        rules=await _describe_rules(merge.merge_top_rules(counted, MAX_TOP_ENTRIES), api),
        agents=[
            TopAgent(row.id, row.name, row.count) for row in merge.merge_top_agents(counted, MAX_TOP_ENTRIES)
        ],
        is_exact=merge.are_top_counts_exact(counted, MAX_TOP_ENTRIES),
    )


async def _describe_rules(rules: list[RuleCount], api: Api) -> list[TopRule]:
    """Return the rules with the ruleset's descriptions, because that of an alert has the values of one event.

    Rules that this node no longer has keep the alert's description.
    """
    items = await api.ruleset.list_parsed_definitions("rules") if rules else ()
    texts = {str(item["id"]): item["description"] for item in items}
    return [
        TopRule(rule.id, rule.level, texts.get(rule.id) or rule.description, rule.count, rule.description)
        for rule in rules
    ]


def _add_routes(kind: Kind) -> None:
    """Declare the searches in one kind of records. They have no overall timeout, because each node limits its own."""

    def warn(page: RecordPage) -> str:
        return "" if page.is_complete else f"Some {kind} are missing: the member 'nodes' says why"

    def add(path: str, summary: str, **options: Any) -> Callable[[Any], object]:
        return routes.add(
            f"GET /x/v1/{kind}{path}",
            "agent:read",
            summary,
            fixed={"kind": kind},
            has_time_limit=False,
            **options,
        )

    add("", f"{kind}, the newest first or sorted by a field", warn=warn)(search_records)
    add("/histogram", f"{kind} by time, rule and agent")(build_histogram)
    add("/count", f"{kind} by the values of any fields")(count_values)
    add("/export", f"all matching {kind} as one file", content_types=tuple(export_client.FORMATS.values()))(
        export_records
    )


_add_routes("alerts")
_add_routes("events")
