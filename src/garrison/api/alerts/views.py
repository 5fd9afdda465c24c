"""The operations on alerts and events. Every node searches its own history, and this node merges the answers."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import aclosing
from typing import Any

from msgspec import structs

from garrison.api.agents.views import all_rows, visible_rows
from garrison.api.alerts.filter import build_filter
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core.times import time_text
from garrison.history.search import export_client, merge
from garrison.history.search.cluster_client import ClusterSearch, deletions_of, describe_down_node
from garrison.history.search.lines import parse_alert_line
from garrison.history.search.merge import MergedAlert
from garrison.history.search.messages import (
    MAX_HITS,
    AlertFilter,
    CountAlerts,
    CountedAlerts,
    CountedValues,
    CountValues,
)
from garrison.history.segments import Kind

MAX_NAMED = 10
"""Rules and agents in a summary."""


async def readable_agents(call: Call, api: Api) -> tuple[str, ...] | None:
    """The ids of the agents whose alerts the caller may read; None for all."""
    if call.rights.allows_all("agent:read", "agent:id"):
        return None
    return await api.thread_pool(lambda: tuple(row.agent.id for row in visible_rows(call, all_rows(api))))


def build_search(call: Call, api: Api) -> ClusterSearch:
    """The search over the nodes of a call. Error 1730 for an unknown node."""
    missing = {
        node.name: describe_down_node(node.name, node.history_since, node.left_at)
        for node in api.cluster.absent()
    }
    live = api.cluster.nodes()
    return ClusterSearch(api.alerts, [node.name for node in live], missing, call["node"], deletions_of(live))


async def _readable_filter(kind: Kind, call: Call, api: Api) -> AlertFilter:
    return build_filter(call.values, await readable_agents(call, api), call.at, kind)


async def find_records(kind: Kind, call: Call, api: Api) -> dict[str, Any]:
    """The newest records of all nodes."""
    offset, limit = call["offset"], call["limit"]
    if offset + limit > MAX_HITS:
        raise failure(2003, f"offset: pages end at {MAX_HITS} {kind}; ask for an earlier time with 'until'")
    search, wanted = build_search(call, api), await _readable_filter(kind, call, api)
    page, total = await search.page(wanted, offset, limit)
    items = [_alert_object(row) for row in page]
    result = envelope.list_result(items, None, result_texts(kind, "were returned"), total)
    result["data"] |= _node_results(search) | {"hints": await search.hints(wanted, records=items)}
    if not result["data"]["is_complete"]:
        result["message"] = f"Some {kind} are missing: the member 'nodes' says why"
    return result


async def count_top_values(kind: Kind, call: Call, api: Api) -> dict[str, Any]:
    """The most frequent values of some fields."""
    search, fields = build_search(call, api), tuple(call["by"].split(","))
    wanted = await _readable_filter(kind, call, api)
    node_counts = await search.gather(CountValues(filter=wanted, by=fields), CountedValues)
    top = merge.top_values(list(node_counts.values()), call["limit"])
    groups = [
        {
            "values": group.values,
            "count": group.count,
            "first": time_text(group.first_ms),
            "last": time_text(group.last_ms),
        }
        for group in top.groups
    ]
    data = {"by": fields, "groups": groups, "has_more": top.has_more, "is_exact": top.is_exact}
    hints = await search.hints(wanted, merge.empty_fields(fields, top))
    return envelope.data_result(data | _node_results(search) | {"hints": hints})


async def export_records(kind: Kind, call: Call, api: Api) -> ApiReply:
    """All matches as one file. An error after its first bytes breaks the connection, so that no cut file looks whole."""
    form, wanted = call["format"], await _readable_filter(kind, call, api)
    pieces = export_client.export_matches(build_search(call, api), wanted, form, is_partial=call["partial"])
    first = await anext(pieces, b"")

    async def content() -> AsyncIterator[bytes]:
        async with aclosing(pieces):
            yield first
            async for piece in pieces:
                yield piece

    headers = (("Content-Disposition", f'attachment; filename="{kind}.{form}"'),)
    return ApiReply(200, b"", export_client.FORMATS[form], headers, stream=content())


def add_node_name(node: str, alert: Mapping[str, Any]) -> dict[str, Any]:
    """The alert as JSON object. The cluster reports its node, because an alert could name another one."""
    return {"node": node, **{name: value for name, value in alert.items() if name != "node"}}


def _alert_object(row: MergedAlert) -> dict[str, Any]:
    assert row.hit.line is not None
    return add_node_name(row.node, parse_alert_line(row.hit.line) or {"id": row.hit.id})


def _node_results(search: ClusterSearch) -> dict[str, Any]:
    """The result of each node, and whether all nodes answered in full."""
    nodes = {node: structs.asdict(outcome) for node, outcome in search.outcomes.items()}
    return {"nodes": nodes, "is_complete": not search.faults()}


async def histogram(kind: Kind, call: Call, api: Api) -> dict[str, Any]:
    """Number of records by time and level, and the rules and agents with the most records."""
    search, wanted = build_search(call, api), await _readable_filter(kind, call, api)
    buckets, span_s = call["buckets"], wanted.until - wanted.since
    step_s = max(1.0, span_s / buckets)
    asked = CountAlerts(filter=wanted, step_s=step_s, buckets=buckets)
    counted = list((await search.gather(asked, CountedAlerts)).values())
    bands = merge.sum_level_counts(counted, buckets)
    data = {
        "from": wanted.since,
        "step_s": step_s,
        "searched_from": max((wanted.since, *(node_result.reached for node_result in counted))),
        "low": bands.low,
        "medium": bands.medium,
        "high": bands.high,
        "rules": await _with_own_texts(_as_objects(merge.top_rules(counted, MAX_NAMED)), api),
        "agents": _as_objects(merge.top_agents(counted, MAX_NAMED)),
        "is_exact": merge.has_exact_tops(counted, MAX_NAMED),
    }
    return envelope.data_result(data | _node_results(search))


async def _with_own_texts(rules: list[dict[str, Any]], api: Api) -> list[dict[str, Any]]:
    """Replace each description with the one in the rule's file, because an alert's has the values of its event filled
    in.

    Rules that this node no longer has keep the alert's description.
    """
    if rules:
        texts = {str(item["id"]): item["description"] for item in await api.ruleset.items("rules")}
        for rule in rules:
            rule["description"] = texts.get(rule["id"]) or rule["description"]
    return rules


def _as_objects(rows: Iterable[Any]) -> list[dict[str, Any]]:
    return [structs.asdict(row) for row in rows]
