"""Agents that lost their connection unexpectedly. In the 4.x states they remain active for some time."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from garrison.console.page import Page, PageRoute, page_route
from garrison.console.visit import Visit

PATH = "/x/v1/lost-agents"
ROWS = 100


def routes() -> list[PageRoute]:
    """Return the route of `/agents/lost`. It must precede the pages of single agents."""
    return [page_route("GET /agents/lost", list_lost_agents)]


async def list_lost_agents(visit: Visit) -> Page:
    """Show all lost agents, the latest loss first."""
    offset = visit.query.whole("offset", 0, 10**8)
    response = await visit.get(PATH, offset=offset, limit=ROWS)
    return Page(
        "agents/lost.html", {"found": response, "offset": offset, "limit": ROWS, "query": visit.query}
    )


async def fetch_loss_times(visit: Visit, agents: Iterable[Mapping[str, Any]]) -> dict[str, float]:
    """Return the time of the loss for each lost agent, by id."""
    ids = [agent["id"] for agent in agents if agent["status"] in ("active", "pending")]
    if not ids:
        return {}
    part = await visit.try_get(PATH, agents_list=ids, limit=len(ids))
    return (
        {lost_agent["id"]: lost_agent["lost_at"] for lost_agent in part.value["affected_items"]}
        if part.value
        else {}
    )
