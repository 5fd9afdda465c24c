"""The OpenAPI 3.1 description of the API, built from the table of routes. Pure.

Nothing here is written for a single operation, so the description always matches the routes.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from garrison.api.http.codes import TITLES
from garrison.api.http.parameters import BodyMember, Parameter
from garrison.api.http.routes import JSON, RESULT, Body, Route
from garrison.core import version

Tree = dict[str, Any]


def description(routes: Iterable[Route], api_version: str) -> Tree:
    """The whole document."""
    paths: Tree = {}
    for route in routes:
        paths.setdefault(route.path, {})[route.method.lower()] = operation(route)
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "Garrison",
            "version": api_version,
            "description": f"Garrison {version.GARRISON}: a cluster of security-monitoring managers.",
        },
        "paths": paths,
        "components": {
            "securitySchemes": {
                "bearer": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
                "basic": {"type": "http", "scheme": "basic"},
            },
            "schemas": {"Result": _RESULT, "Problem": _PROBLEM},
        },
    }


def operation(route: Route) -> Tree:
    """The description of one operation."""
    found: Tree = {
        "operationId": operation_id(route),
        "summary": route.about,
        "tags": [route.path.split("/")[1] or "root"],
        "security": _security(route),
        "parameters": [
            *(_parameter(each, "path") for each in route.path_values),
            *(_parameter(each, "query") for each in route.declared()),
            *(_CONDITIONS if route.is_conditional else ()),
        ],
        "responses": _responses(route),
    }
    if route.actions:
        found["x-rights"] = list(route.actions)
    if route.is_deprecated:
        found["deprecated"] = True
    if route.body is not None:
        found["requestBody"] = _body(route.body)
    return found


def _security(route: Route) -> list[Tree]:
    """The accepted authentication methods; an empty entry means that none is needed."""
    if is_log_in(route):
        return [{"basic": []}]
    if route.takes_basic:
        return [{"bearer": []}, {"basic": []}]
    return [{"bearer": []}, {"basic": []}, {}] if route.is_open_locally else [{"bearer": []}]


def is_log_in(route: Route) -> bool:
    """True for the operations that return a token."""
    return route.path.startswith("/security/user/authenticate") and route.method != "DELETE"


def operation_id(route: Route) -> str:
    """A unique name for each operation: `get_agents_agent_id_key`."""
    words = (
        route.path.strip("/")
        .replace("{", "")
        .replace("}", "")
        .replace("-", "_")
        .replace(".", "_")
        .replace("/", "_")
    )
    return f"{route.method.lower()}_{words or 'root'}"


def _parameter(parameter: Parameter, place: str) -> Tree:
    found: Tree = {
        "name": parameter.name,
        "in": place,
        "required": place == "path" or parameter.required,
        "schema": parameter.schema(),
    }
    if parameter.about:
        found["description"] = parameter.about
    if parameter.is_list and place == "query":
        found |= {"style": "form", "explode": False}
    return found


def _body(body: Body) -> Tree:
    schema: Tree = {"type": "string", "format": "binary"}
    if body.content_type == JSON:
        schema = {"type": "object"} if body.is_any_object else _object(body.members, is_open=body.is_open)
    return {"required": body.required, "content": {body.content_type: {"schema": schema}}}


def _object(members: Sequence[BodyMember], *, is_open: bool = False) -> Tree:
    return {
        "type": "object",
        "properties": {each.name: _member(each) for each in members},
        "required": [each.name for each in members if each.required],
        "additionalProperties": is_open,
    }


def _member(member: BodyMember) -> Tree:
    match member.kind:
        case "strings":
            return {
                "type": "array",
                "items": _member(replace(member, kind="string")),
                "minItems": member.min_items,
                "maxItems": member.max_items,
            }
        case "object" if member.members:
            return _object(member.members)
        case "integer":
            return {"type": "integer", "minimum": member.minimum, "maximum": member.maximum}
        case "string":
            found: Tree = {"type": "string", "maxLength": member.maximum}
            if (form := member.documented or member.form) is not None:
                found |= form.schema() | {"maxLength": min(member.maximum, form.maximum)}
            if member.choices:
                found["enum"] = list(member.choices)
            return found
    return {"type": member.kind}


def statuses(route: Route) -> list[int]:
    """All HTTP statuses that the operation can return."""
    found = {route.status, 400, 401, 403, 404, 405, 413, 417, 429, 500, 503}
    if route.body is not None:
        found |= {406, 415, 408}
    if route.is_conditional:
        found.add(412)
    return sorted(found)


def _content(content_type: str) -> tuple[str, Tree]:
    if content_type == RESULT:
        return JSON, {"schema": {"$ref": "#/components/schemas/Result"}}
    return content_type.partition(";")[0], {}


def _responses(route: Route) -> Tree:
    found: Tree = {}
    for status in statuses(route):
        if status < 300:
            content = dict(map(_content, route.content_types))
            found[str(status)] = {"description": "done", "content": content}
        else:
            problem = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
            found[str(status)] = {"description": TITLES.get(status, "Error"), "content": problem}
    return found


_CONDITIONS: tuple[Tree, ...] = (
    {
        "name": "If-Match",
        "in": "header",
        "required": False,
        "schema": {"type": "string"},
        "description": "only while the file has the content of this ETag; *: only where there is such a file",
    },
    {
        "name": "If-None-Match",
        "in": "header",
        "required": False,
        "schema": {"type": "string", "enum": ["*"]},
        "description": "*: only where there is no such file",
    },
)
_RESULT: Tree = {
    "type": "object",
    "properties": {
        "data": {},
        "message": {"type": "string"},
        "error": {"type": "integer", "enum": [0, 1, 2]},
    },
    "additionalProperties": False,
}
_PROBLEM: Tree = {
    "type": "object",
    "properties": {
        "title": {"type": "string"},
        "detail": {"type": "string"},
        "remediation": {"type": "string"},
        "dapi_errors": {
            "description": "The error by the name of the node that refused the call.",
            "type": "object",
            "additionalProperties": {
                "type": "object",
                "properties": {"error": {"type": "string"}, "logfile": {"type": "string"}},
                "required": ["error"],
            },
        },
        "error": {"type": "integer"},
    },
    "required": ["title", "detail"],
    "additionalProperties": False,
}
