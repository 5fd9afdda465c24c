"""One agent: state, groups, running configuration, alerts and actions."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

import orjson

from garrison.console.agents.bulk_order import BulkOrder, plan
from garrison.console.agents.item import complete_agent
from garrison.console.choices import fetch_names
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.pages.lost_agents import fetch_loss_times
from garrison.console.ports import ApiFault
from garrison.console.tables import flatten_values
from garrison.console.visit import Visit, quote_path_segment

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
    return [
        page_route("GET /agents/{id}", show_agent),
        page_route("GET /agents/{id}/running", show_running_config),
    ]


async def show_agent(visit: Visit) -> Page:
    """Show the agent. With `only=state`, the answer has only the state, which the page updates every few seconds."""
    agent_entry = await fetch_agent(visit)
    lost = await fetch_loss_times(visit, [agent_entry])
    values: dict[str, Any] = {
        "agent": agent_entry,
        "as_of": "",
        "lost_at": lost.get(agent_entry["id"]),
        "is_whole": visit.query["only"] != "state",
    }
    if values["is_whole"]:
        known = await fetch_names(visit, "/groups")
        values |= {
            "other_groups": [name for name in known if name not in agent_entry["group"]],
            "orders": _list_available_actions(agent_entry),
            "alerts": await visit.try_get(
                "/x/v1/alerts", agent=agent_entry["id"], since=ALERTS_SINCE, limit=ALERTS
            ),
            "changes": await _fetch_journal_entries(visit, agent_entry["id"]),
            "configurations": CONFIGURATIONS,
        }
    return Page("agents/agent.html", values)


async def fetch_agent(visit: Visit) -> dict[str, Any]:
    """Return the agent with the id in the page's path. Raises `ApiFault` 404 if there is none."""
    identity = visit.parts["id"]
    if not (identity.isascii() and identity.isdigit() and 3 <= len(identity) <= 8):
        raise ApiFault(404, f"'{identity[:60]}' is no agent's id")
    items = (await visit.get("/agents", agents_list=identity))["affected_items"]
    if not items or identity == "000":
        raise ApiFault(404, f"there is no agent {identity}")
    return complete_agent(items[0])


def _list_available_actions(found: Mapping[str, Any]) -> dict[str, BulkOrder]:
    """Return the possible orders. An agent without a connection can only be deleted."""
    acts = ("restart", "reconnect", "delete") if found["status"] == "active" else ("delete",)
    return {act: plan(act, [found], with_active=True).order for act in acts}


async def _fetch_journal_entries(visit: Visit, identity: str) -> Any:
    """Return the journal's entries about the agent. File names may contain its id too, so more words are checked."""
    part = await visit.try_get("/x/v1/journal", q=f"about~agent;about~{identity}", limit=CHANGES)
    if part.value is None:
        return part
    return type(part)(
        [entry for entry in part.value["affected_items"] if _mentions_agent(entry["about"], identity)]
    )


def _mentions_agent(text: str, identity: str) -> bool:
    """Return True for entries that begin with `agent 003` or `agents 003, 004`."""
    match = _ABOUT.match(text)
    return match is not None and identity in match[1].split(", ")


async def show_running_config(visit: Visit) -> Page:
    """Show a part of the agent's running configuration, or its statistics."""
    agent_entry = await fetch_agent(visit)
    component, _, name = visit.query["of"].partition("/")
    path, values, text = f"/agents/{quote_path_segment(agent_entry['id'])}", None, ""
    if component == "statistics" and name in STATISTICS:
        part = await visit.try_get(f"{path}/stats/{name}")
        values = (
            flatten_values(part.value["affected_items"][0])
            if part.value and part.value["affected_items"]
            else None
        )
    elif name in CONFIGURATIONS.get(component, ()):
        part = await visit.try_get(f"{path}/config/{component}/{name}")
        text = orjson.dumps(part.value, option=orjson.OPT_INDENT_2).decode() if part.value is not None else ""
    else:
        part = None
    return Page(
        "agents/running.html",
        {
            "agent": agent_entry,
            "configurations": CONFIGURATIONS,
            "statistics": STATISTICS,
            "of": visit.query["of"],
            "part": part,
            "values": values,
            "text": text,
        },
    )
