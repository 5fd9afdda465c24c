"""The operations on alerts. Every node searches its own alerts, and this node merges the answers."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any, TypeVar

from msgspec import structs

from garrison.api.agents.views import all_rows, visible
from garrison.api.alerts.filter import filter_of
from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.errors import failure
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.fabric.identity.node_info import NodeInfo
from garrison.ground.errors import FabricError, GarrisonError
from garrison.search import merge
from garrison.search.lines import alert_of
from garrison.search.merge import MergedAlert
from garrison.search.messages import (
    MAX_HITS,
    AlertFilter,
    CountAlerts,
    CountedAlerts,
    FindAlerts,
    FoundAlerts,
    Hit,
)

FOUND = result_texts("alerts", "were returned")
MAX_SEARCH_S = 60.0
"""Search time of a node when the caller waits; else half of the call's limit. Half of it finds less in large files;
twice as long holds the caller longer."""
MAX_ROUNDS = 4
"""Requests for lines that did not fit into the first answers. Half of it cuts pages of long alerts; twice as many
delay them."""
MAX_NAMED = 10
"""Rules and agents in a summary. Half of it hides more of the frequent ones; twice as many make the answer longer."""


Missing = Mapping[str, str]
"""Node -> the reason why it does not answer."""

T = TypeVar("T", FoundAlerts, CountedAlerts)


async def readable_agents(call: Call, api: Api) -> tuple[str, ...] | None:
    """The ids of the agents whose alerts the caller may read; None for all."""
    if call.rights.allows_all("agent:read", "agent:id"):
        return None
    return await api.thread_pool(lambda: tuple(row.agent.id for row in visible(call, all_rows(api))))


def nodes_of(call: Call, api: Api) -> tuple[list[str], Missing]:
    """The nodes to search, and those that belong to the cluster but are down. Error 1730 for an unknown node."""
    names = [each.name for each in api.cluster.nodes()]
    missing = {each.name: _down(each) for each in api.cluster.absent()}
    if not call["node"]:
        return names, missing
    if call["node"] in missing:
        return [], {call["node"]: missing[call["node"]]}
    if call["node"] not in names:
        raise failure(1730)
    return [call["node"]], {}


def _down(node: NodeInfo) -> str:
    since = f" since {_moment(node.left_at)}" if node.left_at else ""
    return (
        f"the node is down{since}, and its alerts are missing here: start it, or remove it for good with "
        f"'garrison cluster dismiss {node.name}'"
    )


def _moment(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _within_s(call: Call, api: Api) -> float:
    """Seconds that a node may search."""
    limit_s = api.settings.get("intervals.request_timeout")
    return (
        MAX_SEARCH_S if call["wait_for_complete"] or not limit_s else min(MAX_SEARCH_S, max(1.0, limit_s / 2))
    )


async def find(call: Call, api: Api) -> dict[str, Any]:
    """The newest alerts of all nodes."""
    offset, limit = call["offset"], call["limit"]
    if offset + limit > MAX_HITS:
        raise failure(2003, f"offset: pages end at {MAX_HITS} alerts; ask for an earlier time with 'until'")
    wanted = filter_of(call.values, await readable_agents(call, api), call.at)
    nodes, missing = nodes_of(call, api)
    # The alerts of a later page are known only after all nodes have answered. Their lines are requested then.
    asked = FindAlerts(
        filter=wanted, want=offset + limit, has_lines=not offset, within_s=_within_s(call, api)
    )
    answers = await api.alerts.find(dict.fromkeys(nodes, asked))
    found = _successful_or_raise(answers)
    page = await _with_lines(merge.merged_page(found, offset, limit), asked, api)
    total = sum(each.matched for each in found.values())
    result = envelope.list_result([_item(row) for row in page], None, FOUND, total)
    result["data"] |= _node_results(answers, wanted, missing)
    return result


async def _with_lines(page: list[MergedAlert], asked: FindAlerts, api: Api) -> list[MergedAlert]:
    """Fetch the lines that did not fit into the first answers. The page is cut when some are still missing."""
    for _ in range(MAX_ROUNDS):
        lacking = merge.hits_without_line(page)
        if not lacking:
            return page
        again = {node: _query_for(hits, asked) for node, hits in lacking.items()}
        page = merge.with_lines(page, _successful(await api.alerts.find(again)))
    return merge.before_gap(page)


def _query_for(hits: list[Hit], asked: FindAlerts) -> FindAlerts:
    """A query for exactly these alerts."""
    times = [hit.at_ms / 1000 for hit in hits]
    ids = tuple(hit.id for hit in hits)
    only = structs.replace(asked.filter, since=min(times), until=max(times), ids=ids)
    return structs.replace(asked, filter=only, want=len(hits), has_lines=True)


def _successful(answers: Mapping[str, T | GarrisonError]) -> dict[str, T]:
    """The answers that are not errors."""
    return {node: answer for node, answer in answers.items() if not isinstance(answer, GarrisonError)}


def _successful_or_raise(answers: Mapping[str, T | GarrisonError]) -> dict[str, T]:
    """The answers that are not errors; raise the error when all nodes failed."""
    found = _successful(answers)
    if answers and not found:
        raise next(each for each in answers.values() if isinstance(each, GarrisonError))
    return found


def at_node(node: str, alert: Mapping[str, Any]) -> dict[str, Any]:
    """The alert as JSON object. The cluster reports its node, because an alert could name another one."""
    return {"node": node, **{name: value for name, value in alert.items() if name != "node"}}


def _item(row: MergedAlert) -> dict[str, Any]:
    assert row.hit.line is not None
    return at_node(row.node, alert_of(row.hit.line) or {"id": row.hit.id})


def _node_results(
    answers: Mapping[str, FoundAlerts | CountedAlerts | GarrisonError], wanted: AlertFilter, missing: Missing
) -> dict[str, Any]:
    """The result of each node, and whether all nodes answered in full."""
    nodes = {node: _node_result(answer, wanted) for node, answer in answers.items()}
    nodes |= {node: {"matched": 0, "damaged": 0, "fault": fault} for node, fault in missing.items()}
    return {"nodes": nodes, "is_complete": not any(each["fault"] for each in nodes.values())}


def _node_result(answer: FoundAlerts | CountedAlerts | GarrisonError, wanted: AlertFilter) -> dict[str, Any]:
    if isinstance(answer, GarrisonError):
        away = "the node did not answer" if isinstance(answer, FabricError) else ""
        return {"matched": 0, "damaged": 0, "fault": ": ".join(filter(None, (away, str(answer))))}
    matched = (
        answer.matched
        if isinstance(answer, FoundAlerts)
        else sum(map(sum, (answer.low, answer.medium, answer.high)))
    )
    faults = [f"a file cannot be read: {fault}" for fault in answer.faults]
    if answer.reached > wanted.since:
        faults.append(
            f"the time limit was reached: only alerts since {_moment(answer.reached)} were searched"
        )
    return {"matched": matched, "damaged": answer.damaged, "fault": "; ".join(faults)}


async def histogram(call: Call, api: Api) -> dict[str, Any]:
    """Number of alerts by time and level, and the rules and agents with the most alerts."""
    wanted = filter_of(call.values, await readable_agents(call, api), call.at)
    buckets, span_s = call["buckets"], wanted.until - wanted.since
    step_s = max(1.0, span_s / buckets)
    asked = CountAlerts(filter=wanted, step_s=step_s, buckets=buckets, within_s=_within_s(call, api))
    nodes, missing = nodes_of(call, api)
    answers = await api.alerts.tally(nodes, asked)
    counted = list(_successful_or_raise(answers).values())
    bands = merge.bands_of(counted, buckets)
    data = {
        "from": wanted.since,
        "step_s": step_s,
        "searched_from": max((wanted.since, *(each.reached for each in counted))),
        "low": bands.low,
        "medium": bands.medium,
        "high": bands.high,
        "rules": await _with_own_texts(_as_objects(merge.top_rules(counted, MAX_NAMED)), api),
        "agents": _as_objects(merge.top_agents(counted, MAX_NAMED)),
    }
    return envelope.data_result(data | _node_results(answers, wanted, missing))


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
