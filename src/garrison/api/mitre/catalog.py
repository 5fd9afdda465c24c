"""Loads the package's ATT&CK catalog, which `scripts/attack-table` writes."""

from __future__ import annotations

import lzma
from functools import cache
from pathlib import Path

import orjson

from garrison.core.rpc import Document

CATALOG = Path(__file__).parent / "catalog.json.xz"
_OWN_REFERENCE = ("source", "external_id", "url")


@cache
def attack_catalog() -> dict[str, list[Document]]:
    """Return the items of each list under /mitre, by id. The first call unpacks 7 MB. Callers must not change them."""
    lists: dict[str, list[Document]] = orjson.loads(lzma.decompress(CATALOG.read_bytes()))
    references = [
        {"id": item["id"], "type": kind.removesuffix("s"), **reference}
        for kind, items in lists.items()
        if kind != "metadata"
        for item in items
        for reference in ({name: item[name] for name in _OWN_REFERENCE}, *item["references"])
    ]
    return lists | {"references": sorted(references, key=lambda item: item["id"])}
