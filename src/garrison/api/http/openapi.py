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


def build_openapi_document(routes: Iterable[Route], api_version: str) -> Tree:
    """The whole document."""
    paths: Tree = {}
    for route in routes:
        paths.setdefault(route.path, {})[route.method.lower()] = describe_operation(route)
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


def describe_operation(route: Route) -> Tree:
    """The description of one operation."""
    definition: Tree = {
        "operationId": operation_id(route),
        "summary": route.about,
        "tags": [route.path.split("/")[1] or "root"],
        "security": _describe_security(route),
        "parameters": [
            *(_describe_parameter(parameter, "path") for parameter in route.path_values),
            *(_describe_parameter(parameter, "query") for parameter in route.declared()),
            *(_CONDITIONS if route.is_conditional else ()),
        ],
        "responses": _describe_responses(route),
    }
    if route.actions:
        definition["x-rights"] = list(route.actions)
    if route.is_deprecated:
        definition["deprecated"] = True
    if route.body is not None:
        definition["requestBody"] = _describe_body(route.body)
    return definition


def _describe_security(route: Route) -> list[Tree]:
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


def _describe_parameter(parameter: Parameter, place: str) -> Tree:
    definition: Tree = {
        "name": parameter.name,
        "in": place,
        "required": place == "path" or parameter.required,
        "schema": parameter.schema(),
    }
    if parameter.about:
        definition["description"] = parameter.about
    if parameter.is_list and place == "query":
        definition |= {"style": "form", "explode": False}
    return definition


def _describe_body(body: Body) -> Tree:
    schema: Tree = {"type": "string", "format": "binary"}
    if body.content_type == JSON:
        schema = (
            {"type": "object"}
            if body.is_any_object
            else _build_object_schema(body.members, is_open=body.is_open)
        )
    return {"required": body.required, "content": {body.content_type: {"schema": schema}}}


def _build_object_schema(members: Sequence[BodyMember], *, is_open: bool = False) -> Tree:
    return {
        "type": "object",
        "properties": {member.name: _build_member_schema(member) for member in members},
        "required": [member.name for member in members if member.required],
        "additionalProperties": is_open,
    }


def _build_member_schema(member: BodyMember) -> Tree:
    match member.kind:
        case "strings":
            return {
                "type": "array",
                "items": _build_member_schema(replace(member, kind="string")),
                "minItems": member.min_items,
                "maxItems": member.max_items,
            }
        case "object" if member.members:
            return _build_object_schema(member.members)
        case "integer":
            return {"type": "integer", "minimum": member.minimum, "maximum": member.maximum}
        case "string":
            schema: Tree = {"type": "string", "maxLength": member.maximum}
            if (form := member.documented or member.form) is not None:
                schema |= form.schema() | {"maxLength": min(member.maximum, form.maximum)}
            if member.choices:
                schema["enum"] = list(member.choices)
            return schema
    return {"type": member.kind}


def list_statuses(route: Route) -> list[int]:
    """All HTTP statuses that the operation can return."""
    status_codes = {route.status, 400, 401, 403, 404, 405, 413, 417, 429, 500, 503}
    if route.body is not None:
        status_codes |= {406, 415, 408}
    if route.is_conditional:
        status_codes.add(412)
    return sorted(status_codes)


def _describe_content(content_type: str) -> tuple[str, Tree]:
    if content_type == RESULT:
        return JSON, {"schema": {"$ref": "#/components/schemas/Result"}}
    return content_type.partition(";")[0], {}


def _describe_responses(route: Route) -> Tree:
    responses: Tree = {}
    for status in list_statuses(route):
        if status < 300:
            content = dict(map(_describe_content, route.content_types))
            responses[str(status)] = {"description": "done", "content": content}
        else:
            problem = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
            responses[str(status)] = {"description": TITLES.get(status, "Error"), "content": problem}
    return responses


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
