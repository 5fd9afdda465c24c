"""Fetches names for drop-down lists, and looks up the agent that a user typed into a form field."""

from __future__ import annotations

from typing import Any

from garrison.console.ports import ApiFault
from garrison.console.visit import MAX_API_LIMIT, Visit


async def fetch_names_for_dropdown(visit: Visit, api_path: str) -> list[str]:
    """Return the item names from an API list endpoint, such as `/groups`. Return an empty list if the API refuses."""
    result = await visit.try_get(api_path, select="name", limit=MAX_API_LIMIT)
    return [entry["name"] for entry in result.value["affected_items"]] if result.value else []


async def find_agent_by_id_or_name(visit: Visit, id_or_name: str) -> Any:
    """Fetch the agent whose ID or name equals `id_or_name`.

    A matching ID takes precedence. Raises `ApiFault` 404 if no agent matches.
    """
    by_id = [{"agents_list": id_or_name.zfill(3)}] if id_or_name.isascii() and id_or_name.isdigit() else []
    for query in (*by_id, {"name": id_or_name}):
        result = await visit.try_get("/agents", **query)
        if result.fault and result.fault.status != 400:
            raise result.fault
        if result.value and result.value["affected_items"]:
            return result.value["affected_items"][0]
    raise ApiFault(404, f"there is no agent {id_or_name[:128]}")
