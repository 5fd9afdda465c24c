"""The reference of the API, from its OpenAPI description."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from scripts.reference.markdown import escaped, page, table

from garrison.api.http.openapi import build_openapi_document
from garrison.api.route_table import build_all_routes
from garrison.core import version

_COMMON = ("pretty", "wait_for_complete")
"""The page describes these parameters once."""

_MAX_SHOWN = 2**31 - 1
"""A larger maximum only guards against overflow, and is left out."""


def render() -> str:
    """Return a section for each operation, grouped by the beginning of the path."""
    groups: dict[str, list[str]] = defaultdict(list)
    for path, operations in build_openapi_document(build_all_routes(), version.PROTOCOL)["paths"].items():
        group = "/".join(path.split("/")[: 4 if path.startswith("/x/") else 2])
        for method, operation in operations.items():
            groups[group] += [f"### `{method.upper()} {path}`", *_operation(operation)]
    return page(text for group in sorted(groups) for text in (f"## `{group}`", *groups[group]))


def _operation(operation: dict[str, Any]) -> Iterator[str]:
    summary = operation["summary"]
    rights = ", ".join(f"`{right}`" for right in operation.get("x-rights", ()))
    yield (
        escaped(f"{summary[:1].upper()}{summary[1:]}.")
        + (" Deprecated." if operation.get("deprecated") else "")
        + (f" Rights: {rights}." if rights else "")
    )
    rows = [
        _row(
            parameter["name"],
            parameter["in"],
            parameter["schema"],
            parameter.get("required", False),
            parameter.get("description", ""),
        )
        for parameter in operation["parameters"]
        if parameter["name"] not in _COMMON
    ]
    for content_type, content in operation.get("requestBody", {}).get("content", {}).items():
        schema = content["schema"]
        members = schema.get("properties", {})
        rows += [_row(name, "body", member, name in schema["required"]) for name, member in members.items()]
        if not members:
            yield f"The body is `{content_type}`."
    yield table(("parameter", "in", "values"), rows)


def _row(
    name: str, place: str, schema: dict[str, Any], is_required: bool, about: str = ""
) -> tuple[str, str, str]:
    default = f"default `{json.dumps(schema['default'])}`" if "default" in schema else ""
    facts = (_values(schema), "required" if is_required else "", default, escaped(about))
    return f"`{name}`", place, "; ".join(filter(None, facts))


def _values(schema: dict[str, Any]) -> str:
    if "enum" in schema:
        return ", ".join(f"`{word}`" for word in schema["enum"])
    if "items" in schema:
        return f"list of {_values(schema['items'])}"
    if "properties" in schema:
        return "object with " + ", ".join(f"`{name}`" for name in schema["properties"])
    if "minimum" in schema:
        end = f" to {schema['maximum']}" if schema.get("maximum", _MAX_SHOWN) < _MAX_SHOWN else ""
        return f"{schema['type']} from {schema['minimum']}{end}"
    return str(schema.get("type", "any"))
