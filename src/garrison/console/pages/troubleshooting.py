"""The reason why an agent is silent, from its state, its last event and the logs of the nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from garrison.console.choices import fetch_names
from garrison.console.languages import to_datetime
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.pages.agent import fetch_agent
from garrison.console.pages.hosts.host import render_host_page
from garrison.console.pages.lost_agents import fetch_loss_times
from garrison.console.ports import Query
from garrison.console.visit import Visit, quote_path_segment

LINES = 10
REFUSALS = {
    "(1404)": "key",
    "(1406)": "key",
    "(1407)": "counter",
    "(1408)": "address",
    "counters that were used before": "counter",
}
"""Causes by a part of a node's log line. Source: docs/protocol/agent-channel.md 9."""
STATUS_CODES = {1: "version", 2: "version", 3: "stopped"}


def routes() -> list[PageRoute]:
    """Return the route of the tab."""
    return [page_route("GET /agents/{id}/troubleshooting", show_troubleshooting)]


async def show_troubleshooting(visit: Visit) -> Page:
    """Show the likely cause with its remedy, and the evidence."""
    agent = await fetch_agent(visit)
    lost_at = (await fetch_loss_times(visit, [agent])).get(agent["id"])
    nodes = await fetch_names(visit, "/cluster/nodes")
    searches = [(node, f"'{agent[field]}'") for node in nodes for field in ("id", "name")]
    calls: list[tuple[str, Query]] = [
        (f"/cluster/{quote_path_segment(node)}/logs", {"search": text, "limit": LINES, "sort": "-timestamp"})
        for node, text in searches
    ]
    last_event: Query = {"agent": agent["id"], "since": "7d", "limit": 1}
    events, *logs = await visit.try_get_all(("/x/v1/events", last_event), *calls)
    answers = [(node, part.value) for (node, _), part in zip(searches, logs, strict=True)]
    lines = {
        (line["timestamp"], node, line["description"])
        for node, node_log in answers
        if node_log
        for line in node_log["affected_items"]
    }
    newest = sorted(lines, reverse=True)[:LINES]
    return await render_host_page(
        visit,
        "agents/troubleshooting.html",
        lost_at=lost_at,
        events=events,
        lines=newest,
        nodes=nodes,
        unread=sorted({node for node, node_log in answers if not node_log}),
        cause=find_likely_cause(agent, newest, is_lost=lost_at is not None),
    )


def find_likely_cause(
    agent: Mapping[str, Any], lines: Sequence[tuple[str, str, str]], *, is_lost: bool
) -> str:
    """Return a key of the template's table of causes. `lines` are (time, node, text), the newest first.

    A refusal counts only if it is newer than the last keepalive.
    """
    if agent["status"] == "active" and not is_lost:
        return "active"
    seen = to_datetime(agent["lastKeepAlive"])
    for time, _, text in lines:
        at, cause = to_datetime(time), next((REFUSALS[part] for part in REFUSALS if part in text), None)
        if cause and at and (seen is None or at > seen):
            return cause
    return "disconnected" if is_lost else STATUS_CODES.get(agent["status_code"], str(agent["status"]))
