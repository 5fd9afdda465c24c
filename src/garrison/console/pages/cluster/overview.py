"""The first page: attacks, then problems, nodes, agents and events of the cluster."""

from __future__ import annotations

from collections import Counter
from typing import Any
from urllib.parse import urlencode

from garrison.console.alerts.attacks import HIGH, MAX_ROWS, MEDIUM, Attack, build_rules_query, ranked_rules
from garrison.console.alerts.rows import AlertRow, list_node_errors, to_alert_row
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.ports import ApiFault
from garrison.console.topology import build_topology_map
from garrison.console.visit import Visit
from garrison.core.tasks import run_all

MINUTES = 60
DAY = "24h"
MAX_GROUPS = 1000
"""Groups of one count; the API allows no more. The page marks the figures of a count that has more."""
NEWEST_ALERTS = 50
BANDS = ("high", "medium", "low")
"""Levels of alerts. The highest is at the bottom of the chart, where it is easy to see."""
STATES = ("disconnected", "pending", "active", "never_connected")
"""States of agents, from the bottom of the chart to its top."""
MAX_VERSIONS = 5
"""The most frequent versions that the overview names. The others are the empty rest of the bar."""


def routes() -> list[PageRoute]:
    """Return the route of `/`."""
    return [page_route("GET /", overview)]


async def overview(visit: Visit) -> Page:
    """Show attacks and the state of the cluster. A part without data gives the reason.

    The open page updates both parts separately with `only`, because a search of alerts costs more than the rest.
    """
    only = visit.query["only"]
    values: dict[str, Any] = {"has_attacks": only != "cluster", "has_cluster": only != "attacks"}
    if only == "cluster":
        return Page("cluster/overview.html", values | await _fetch_cluster_summary(visit))
    if only == "attacks":
        return Page("cluster/overview.html", values | await _fetch_attack_summary(visit))
    sections = await run_all(
        _fetch_attack_summary(visit), _fetch_cluster_summary(visit), name="console.overview"
    )
    return Page("cluster/overview.html", values | sections[0] | sections[1])


async def _fetch_attack_summary(visit: Visit) -> dict[str, Any]:
    """Return the most severe rules of the last day, and the nodes with missing alerts."""
    try:
        return await _fetch_severe_rules(visit)
    except ApiFault as fault:
        if fault.status == 401:
            raise
        return {"attacks_fault": fault}


async def _fetch_severe_rules(visit: Visit) -> dict[str, Any]:
    answers: list[dict[str, Any]] = []

    async def search(end: str, **query: Any) -> dict[str, Any]:
        answers.append(await visit.get(f"/x/v1/alerts{end}", since=DAY, **query))
        return answers[-1]

    async def count(level: int, by: str = "", q: str | None = None) -> dict[str, Any]:
        return await search("/count", level=level, by=f"rule.level,rule.id{by}", q=q, limit=MAX_GROUPS)

    level, counted = MEDIUM, await count(MEDIUM)
    rules = ranked_rules(counted)
    more = len(rules) - MAX_ROWS
    # A count omits its rarest groups, which may be the most severe ones. Higher levels have fewer groups.
    while counted["has_more"] and rules and rules[:MAX_ROWS][-1].level > level:
        level = rules[:MAX_ROWS][-1].level
        rules = ranked_rules(counted := await count(level))
    rules = rules[:MAX_ROWS]
    by_agent: dict[str, Any] = (
        await count(level, ",agent.id", build_rules_query(rules))
        if rules
        else {"groups": [], "has_more": False}
    )
    agents = Counter(tuple(group["values"][:2]) for group in by_agent["groups"])
    newest: dict[tuple[str, str], AlertRow] = {}
    for _ in rules:  # each search finds the newest alert of one more rule at least
        if lacking := [rule for rule in rules if (str(rule.level), rule.id) not in newest]:
            page = await search("", level=level, q=build_rules_query(lacking), limit=NEWEST_ALERTS)
            newest = {
                (row.level, row.rule): row for row in map(to_alert_row, reversed(page["affected_items"]))
            } | newest
    return {
        "attacks": [
            Attack(row=newest[key], count=rule.alerts, agents=agents[key])
            for rule in rules
            if (key := (str(rule.level), rule.id)) in newest
        ],
        "attacks_fault": None,
        "has_high": any(rule.level >= HIGH for rule in rules),
        "more_rules": max(0, more),
        "is_cut": counted["has_more"],
        "has_more_agents": by_agent["has_more"],
        "silent": sorted({node for answer in answers for node, _ in list_node_errors(answer)}),
    }


async def _fetch_cluster_summary(visit: Visit) -> dict[str, Any]:
    cluster, agents, history = await visit.try_get_all(
        ("/x/v1/topology", {}), ("/overview/agents", {}), ("/x/v1/history", {"minutes": MINUTES})
    )
    return {
        "cluster": cluster,
        "topology_map": build_topology_map(cluster.value) if cluster.value else None,
        "agents": agents,
        "versions": _build_version_bar(agents.value) if agents.value else [],
        "history": history,
        "events": _sum_per_minute(history.value, "events", history.value["step_s"]) if history.value else [],
        "levels": {band: _sum_per_minute(history.value, band) for band in BANDS} if history.value else {},
        "level_totals": {band: _sum_all_minutes(history.value, band) for band in BANDS}
        if history.value
        else {},
        "by_state": {state: history.value["states"][state] for state in STATES} if history.value else {},
    }


def _build_version_bar(agents: dict[str, Any]) -> list[tuple[str, int, str, str]]:
    """Return the most frequent versions as parts of a bar: text, count, style and link."""
    known = [version_count for version_count in agents["agent_version"] if version_count["version"] != "N/A"]
    top_versions = sorted(known, key=lambda version_count: -version_count["count"])[:MAX_VERSIONS]
    return [
        (
            version_count["version"].removeprefix("Wazuh v"),
            version_count["count"],
            f"c{number}",
            f"/agents?{urlencode({'q': 'version=' + version_count['version']})}",
        )
        for number, version_count in enumerate(top_versions, 1)
    ]


def _sum_all_minutes(history: dict[str, Any], name: str) -> int:
    """Return the sum of all known minutes of all nodes, with the running one."""
    ended = sum(value or 0 for series in history["nodes"].values() for value in series[name])
    return round(float(ended + history.get("running", {}).get(name, 0)))


def _sum_per_minute(history: dict[str, Any], name: str, by: float = 1.0) -> list[float | None]:
    """Return the sum over all nodes for each minute, divided by `by`. It is None if a running node has no value."""
    sums: list[float | None] = []
    left = history.get("left", {})
    for minute in range(
        max((len(node_series[name]) for node_series in history["nodes"].values()), default=0)
    ):
        at = history["from"] + minute * history["step_s"]
        values = [
            0.0 if node in left and at >= left[node] else series[name][minute]
            for node, series in history["nodes"].items()
        ]
        known = [value for value in values if value is not None]
        sums.append(sum(known) / by if len(known) == len(values) else None)
    return sums
