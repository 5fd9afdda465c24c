"""Names for selection lists."""

from __future__ import annotations

from garrison.console.visit import Visit

MAX_CHOICES = 500
"""Halved, a list of choices misses more names; doubled, each page with such a list grows."""


async def names(visit: Visit, path: str) -> list[str]:
    """Return the names in a list of the API, such as `/groups`; an empty list if the API refuses."""
    part = await visit.try_get(path, select="name", limit=MAX_CHOICES)
    return [each["name"] for each in part.value["affected_items"]] if part.value else []
