"""The first page: attacks, then problems, nodes, agents and events of the cluster. Source: spec/api.md 5.3."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from garrison.console.alerts.attacks import HIGH, MAX_ALERTS, MAX_ROWS, MEDIUM, most_severe
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.topology import topology_map
from garrison.console.visit import Visit
from garrison.ground.tasks import run_all

MINUTES = 60
DAY = "24h"
BANDS = ("high", "medium", "low")
"""Levels of alerts. The highest is at the bottom of the chart, where it is easy to see."""
STATES = ("disconnected", "pending", "active", "never_connected")
"""States of agents, from the bottom of the chart to its top."""
MAX_VERSIONS = 5
"""Halved, the overview hides common versions; doubled, the card outgrows its neighbors."""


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
        return Page("cluster/overview.html", values | await _cluster(visit))
    if only == "attacks":
        return Page("cluster/overview.html", values | await _attacks(visit))
    found = await run_all(_attacks(visit), _cluster(visit), name="console.overview")
    return Page("cluster/overview.html", values | found[0] | found[1])


async def _attacks(visit: Visit) -> dict[str, Any]:
    """Return the most severe alerts of the last day, and the nodes with missing alerts."""
    path, asked = "/x/v1/alerts", {"since": DAY, "limit": MAX_ALERTS}
    high = await visit.try_get(path, level=HIGH, **asked)
    found = most_severe(high.value["affected_items"]) if high.value else []
    if high.value and len(found) < MAX_ROWS:
        medium = await visit.try_get(path, level=MEDIUM, **asked)
        if medium.value:
            known = {each.row.rule for each in found}
            more = [
                each for each in most_severe(medium.value["affected_items"]) if each.row.rule not in known
            ]
            found = [*found, *more][:MAX_ROWS]
    return {
        "attacks": found,
        "attacks_fault": high.fault,
        "high_count": high.value["total_affected_items"] if high.value else 0,
        "silent": [node for node, told in high.value.get("nodes", {}).items() if told["fault"]]
        if high.value
        else [],
    }


async def _cluster(visit: Visit) -> dict[str, Any]:
    cluster, agents, history = await visit.try_get_all(
        ("/x/v1/topology", {}), ("/overview/agents", {}), ("/x/v1/history", {"minutes": MINUTES})
    )
    return {
        "cluster": cluster,
        "topology_map": topology_map(cluster.value) if cluster.value else None,
        "agents": agents,
        "versions": _versions(agents.value) if agents.value else [],
        "history": history,
        "events": _sum(history.value, "events", history.value["step_s"]) if history.value else [],
        "levels": {band: _sum(history.value, band) for band in BANDS} if history.value else {},
        "by_state": {state: history.value["states"][state] for state in STATES} if history.value else {},
    }


def _versions(agents: dict[str, Any]) -> list[tuple[str, int, str, str]]:
    """Return the most frequent versions as parts of a bar: text, count, style and link."""
    known = [each for each in agents["agent_version"] if each["version"] != "N/A"]
    found = sorted(known, key=lambda each: -each["count"])[:MAX_VERSIONS]
    return [
        (
            each["version"].removeprefix("Wazuh v"),
            each["count"],
            f"c{number}",
            f"/agents?{urlencode({'q': 'version=' + each['version']})}",
        )
        for number, each in enumerate(found, 1)
    ]


def _sum(history: dict[str, Any], name: str, by: float = 1.0) -> list[float | None]:
    """Return the sum over all nodes for each minute, divided by `by`. It is None if a running node has no value."""
    found: list[float | None] = []
    left = history.get("left", {})
    for minute in range(max((len(each[name]) for each in history["nodes"].values()), default=0)):
        at = history["from"] + minute * history["step_s"]
        values = [
            0.0 if node in left and at >= left[node] else series[name][minute]
            for node, series in history["nodes"].items()
        ]
        known = [value for value in values if value is not None]
        found.append(sum(known) / by if len(known) == len(values) else None)
    return found
