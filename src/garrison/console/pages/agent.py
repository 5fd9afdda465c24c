"""One agent: state, groups, running configuration, alerts and actions."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

import orjson

from garrison.console.agents.bulk_order import BulkOrder, plan
from garrison.console.agents.item import complete_agent
from garrison.console.choices import names
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.pages.lost_agents import lost_of
from garrison.console.ports import ApiFault
from garrison.console.tables import flat
from garrison.console.visit import Visit, path_part

ALERTS, CHANGES = 10, 20
ALERTS_SINCE = "7d"

CONFIGURATIONS: Mapping[str, Sequence[str]] = {
    "agent": ("client", "buffer", "labels", "internal"),
    "logcollector": ("localfile", "socket", "internal"),
    "syscheck": ("syscheck", "rootcheck", "internal"),
    "wmodules": ("wmodules",),
    "com": ("active-response", "logging", "internal"),
}
STATISTICS = ("agent", "logcollector")

_ABOUT = re.compile(r"agents? ([0-9]+(?:, [0-9]+)*)")


def routes() -> list[PageRoute]:
    """Return the routes of `/agents/{id}`. They must follow those of the list, because they match more paths."""
    return [page_route("GET /agents/{id}", agent), page_route("GET /agents/{id}/running", running)]


async def agent(visit: Visit) -> Page:
    """Show the agent. With `only=state`, the answer has only the state, which the page updates every few seconds."""
    found = await agent_of(visit)
    lost = await lost_of(visit, [found])
    values: dict[str, Any] = {
        "agent": found,
        "as_of": "",
        "lost_at": lost.get(found["id"]),
        "is_whole": visit.query["only"] != "state",
    }
    if values["is_whole"]:
        known = await names(visit, "/groups")
        values |= {
            "other_groups": [name for name in known if name not in found["group"]],
            "orders": _orders(found),
            "alerts": await visit.try_get(
                "/x/v1/alerts", agent=found["id"], since=ALERTS_SINCE, limit=ALERTS
            ),
            "changes": await _changes(visit, found["id"]),
            "configurations": CONFIGURATIONS,
        }
    return Page("agents/agent.html", values)


async def agent_of(visit: Visit) -> dict[str, Any]:
    """Return the agent with the id in the page's path. Raises `ApiFault` 404 if there is none."""
    identity = visit.parts["id"]
    if not (identity.isascii() and identity.isdigit() and 3 <= len(identity) <= 8):
        raise ApiFault(404, f"'{identity[:60]}' is no agent's id")
    items = (await visit.get("/agents", agents_list=identity))["affected_items"]
    if not items or identity == "000":
        raise ApiFault(404, f"there is no agent {identity}")
    return complete_agent(items[0])


def _orders(found: Mapping[str, Any]) -> dict[str, BulkOrder]:
    """Return the possible orders. An agent without a connection can only be deleted."""
    acts = ("restart", "reconnect", "delete") if found["status"] == "active" else ("delete",)
    return {act: plan(act, [found], with_active=True).order for act in acts}


async def _changes(visit: Visit, identity: str) -> Any:
    """Return the journal's entries about the agent. File names may contain its id too, so more words are checked."""
    part = await visit.try_get("/x/v1/journal", q=f"about~agent;about~{identity}", limit=CHANGES)
    if part.value is None:
        return part
    return type(part)([each for each in part.value["affected_items"] if _is_about(each["about"], identity)])


def _is_about(text: str, identity: str) -> bool:
    """Return True for entries that begin with `agent 003` or `agents 003, 004`."""
    found = _ABOUT.match(text)
    return found is not None and identity in found[1].split(", ")


async def running(visit: Visit) -> Page:
    """Show a part of the agent's running configuration, or its statistics."""
    found = await agent_of(visit)
    component, _, name = visit.query["of"].partition("/")
    path, values, text = f"/agents/{path_part(found['id'])}", None, ""
    if component == "statistics" and name in STATISTICS:
        part = await visit.try_get(f"{path}/stats/{name}")
        values = (
            flat(part.value["affected_items"][0]) if part.value and part.value["affected_items"] else None
        )
    elif name in CONFIGURATIONS.get(component, ()):
        part = await visit.try_get(f"{path}/config/{component}/{name}")
        text = orjson.dumps(part.value, option=orjson.OPT_INDENT_2).decode() if part.value is not None else ""
    else:
        part = None
    return Page(
        "agents/running.html",
        {
            "agent": found,
            "configurations": CONFIGURATIONS,
            "statistics": STATISTICS,
            "of": visit.query["of"],
            "part": part,
            "values": values,
            "text": text,
        },
    )
