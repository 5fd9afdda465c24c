"""Checks a file before its upload with the checks of the upload, and tries it on logs. Nothing is saved."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.api.agents.group_views import agent_conf_faults
from garrison.api.http import envelope
from garrison.api.http.errors import failure
from garrison.api.http.parameters import decode_file_content
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.api.ruleset.items import find_malformed_line
from garrison.api.ruleset.logtest_views import (
    extract_explained_result,
    extract_logtest_data,
    logtest_parameters,
)
from garrison.core.errors import Diagnostic

RIGHTS = {
    "agent.conf": "group:update_config",
    "rules": "rules:update",
    "decoders": "decoders:update",
    "list": "lists:update",
}
"""Kind of file -> the right to upload it."""

MAX_SHOWN = 200
"""Diagnostics in one answer."""

MAX_TRIED = 100
"""Logs in one trial."""


async def validate(call: Call, api: Api) -> dict[str, Any]:
    """Every fault and warning of the file with its position."""
    kind = call["kind"]
    call.rights.require_on_any_resource(RIGHTS[kind])
    name = call["file"] or (
        "agent.conf" if kind == "agent.conf" else "list" if kind == "list" else f"new_{kind}.xml"
    )
    faults = await _find_diagnostics(api, kind, name, call.body)
    return envelope.data_result(_format_diagnostics(faults))


async def try_draft(call: Call, api: Api) -> dict[str, Any]:
    """The log test's results with this content of a rule file, and the file's faults. Nothing is saved."""
    body = call.body
    kind, name, logs = body["kind"], body.get("file") or f"new_{body['kind']}.xml", body["logs"]
    call.rights.require("logtest:run")
    call.rights.require_on_any_resource(RIGHTS[kind])
    asked = [logtest_parameters(body, log) for log in logs]
    content = decode_file_content(body["text"])
    faults, replies = await api.cluster.try_with(_build_custom_file_path(kind, name), content, asked)
    return envelope.data_result(
        {
            **_format_diagnostics(faults),
            "trials": [extract_explained_result(extract_logtest_data(reply)) for reply in replies],
        }
    )


def _format_diagnostics(faults: Sequence[Diagnostic]) -> dict[str, Any]:
    return {
        "faults": [_format_diagnostic(diagnostic) for diagnostic in faults[:MAX_SHOWN]],
        "count": len(faults),
    }


def _build_custom_file_path(kind: str, name: str) -> str:
    if not name.endswith(".xml"):
        raise failure(1307, f"file: '{name[:60]}' does not end with .xml")
    return f"etc/{kind}/{name}"


async def _find_diagnostics(api: Api, kind: str, name: str, content: bytes) -> Sequence[Diagnostic]:
    if kind == "agent.conf":
        return (await api.thread_pool(lambda: agent_conf_faults(content, name, api)))[1]
    if kind == "list":
        line = find_malformed_line(content)
        return (
            [
                Diagnostic(
                    path=name,
                    line=line,
                    found="a line that is not an entry",
                    expected="key:value, or key: alone",
                )
            ]
            if line
            else []
        )
    return await api.cluster.faults_with(_build_custom_file_path(kind, name), content)


def _format_diagnostic(fault: Diagnostic) -> dict[str, Any]:
    return {
        "file": fault.path,
        "line": fault.line,
        "column": fault.column,
        "severity": "warning" if fault.is_warning else "error",
        "what": fault.found,
        "expected": fault.expected,
    }
