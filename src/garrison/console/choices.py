"""Names for selection lists, and the agent that a user names in a field."""

from __future__ import annotations

from typing import Any

from garrison.console.ports import ApiFault
from garrison.console.visit import WHOLE_LIST, Visit


async def fetch_names(visit: Visit, path: str) -> list[str]:
    """Return the names in a list of the API, such as `/groups`; an empty list if the API refuses."""
    part = await visit.try_get(path, select="name", limit=WHOLE_LIST)
    return [entry["name"] for entry in part.value["affected_items"]] if part.value else []


async def find_agent_by_id_or_name(visit: Visit, text: str) -> Any:
    """Return the agent with this id, else with this name. Raises `ApiFault` 404 if there is none."""
    by_id = [{"agents_list": text.zfill(3)}] if text.isascii() and text.isdigit() else []
    for query in (*by_id, {"name": text}):
        part = await visit.try_get("/agents", **query)
        if part.fault and part.fault.status != 400:
            raise part.fault
        if part.value and part.value["affected_items"]:
            return part.value["affected_items"][0]
    raise ApiFault(404, f"there is no agent {text[:128]}")
