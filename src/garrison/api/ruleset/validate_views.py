"""Validates a file as an upload would, and tests draft rules and decoders on logs, without saving anything."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.api.agents.group_views import diagnose_agent_conf
from garrison.api.http import envelope
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import decode_file_content
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.api.ruleset.items import find_malformed_cdb_line
from garrison.api.ruleset.logtest_views import (
    build_logtest_parameters,
    extract_explained_result,
    extract_logtest_data,
)
from garrison.core.errors import Diagnostic

UPLOAD_ACTION_BY_KIND = {
    "agent.conf": "group:update_config",
    "rules": "rules:update",
    "decoders": "decoders:update",
    "list": "lists:update",
}
"""The RBAC action that is required to upload each kind of file."""

MAX_DIAGNOSTICS = 200
"""Maximum number of diagnostics in one response."""

MAX_DRAFT_TEST_LOGS = 100
"""Maximum number of logs in one test of a draft file."""


async def validate_file_without_saving(call: Call, api: Api) -> dict[str, Any]:
    """Validate the file in the request body without saving it, and return its errors and warnings with their
    positions.
    """
    kind = call["kind"]
    call.rights.require_permission_on_any_resource(UPLOAD_ACTION_BY_KIND[kind])
    name = call["file"] or (
        "agent.conf" if kind == "agent.conf" else "list" if kind == "list" else f"new_{kind}.xml"
    )
    diagnostics = await _find_file_errors_and_warnings(api, kind, name, call.body)
    return envelope.build_data_response(_format_diagnostics(diagnostics))


async def run_logtest_with_draft_file(call: Call, api: Api) -> dict[str, Any]:
    """Run the log test with an unsaved rule or decoder file, and return the results and the file's diagnostics."""
    body = call.body
    kind, name, logs = body["kind"], body.get("file") or f"new_{body['kind']}.xml", body["logs"]
    call.rights.require_permission("logtest:run")
    call.rights.require_permission_on_any_resource(UPLOAD_ACTION_BY_KIND[kind])
    logtest_requests = [build_logtest_parameters(body, log) for log in logs]
    content = decode_file_content(body["text"])
    diagnostics, replies = await api.cluster.run_logtest_with_draft(
        _build_custom_ruleset_file_path(kind, name), content, logtest_requests
    )
    return envelope.build_data_response(
        {
            **_format_diagnostics(diagnostics),
            "trials": [extract_explained_result(extract_logtest_data(reply)) for reply in replies],
        }
    )


def _format_diagnostics(diagnostics: Sequence[Diagnostic]) -> dict[str, Any]:
    return {
        "faults": [_format_diagnostic(diagnostic) for diagnostic in diagnostics[:MAX_DIAGNOSTICS]],
        "count": len(diagnostics),
    }


def _build_custom_ruleset_file_path(file_type: str, filename: str) -> str:
    if not filename.endswith(".xml"):
        raise build_api_error(1307, f"file: '{filename[:60]}' does not end with .xml")
    return f"etc/{file_type}/{filename}"


async def _find_file_errors_and_warnings(
    api: Api, file_type: str, filename: str, content: bytes
) -> Sequence[Diagnostic]:
    if file_type == "agent.conf":
        return (await api.thread_pool(lambda: diagnose_agent_conf(content, filename, api)))[1]
    if file_type == "list":
        line = find_malformed_cdb_line(content)
        return (
            [
                Diagnostic(
                    path=filename,
                    line=line,
                    found="a line that is not an entry",
                    expected="key:value, or key: alone",
                )
            ]
            if line
            else []
        )
    return await api.cluster.validate_ruleset_draft(
        _build_custom_ruleset_file_path(file_type, filename), content
    )


def _format_diagnostic(diagnostic: Diagnostic) -> dict[str, Any]:
    return {
        "file": diagnostic.path,
        "line": diagnostic.line,
        "column": diagnostic.column,
        "severity": "warning" if diagnostic.is_warning else "error",
        "what": diagnostic.found,
        "expected": diagnostic.expected,
    }
