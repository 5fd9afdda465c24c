"""The statistics that an agent reports in its answers to `getstate`. Pure.

    agent         {"error":0,"data":{"status":"connected","last_keepalive":"2026-11-25 04:30:52",...}}
    logcollector  {"error":0,"remaining":true,"json_updated":false,"data":{"global":{...},"interval":{...}}}
                  {"error":1,"data":{},"message":"Statistics unavailable"}

The log collector sends many files in pages: `getstate next` requests the next one while `remaining` is true. With
`json_updated` the numbers have changed, and the pages begin again. Source: docs/protocol/agent-channel.md 7.1.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from garrison.api.http.errors import failure

Item = dict[str, Any]

FIRST, NEXT = "getstate", "getstate next"
MAX_PAGES = 64
"""Pages of up to 64 KiB. The caller gets error 1118 for an agent with more."""

_TIME = re.compile(r"(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)", re.ASCII)
_FIELDS: dict[str, type] = {
    "status": str,
    "last_keepalive": str,
    "last_ack": str,
    "msg_count": int,
    "msg_sent": int,
    "msg_buffer": int,
    "buffer_enabled": bool,
}
_SPANS = ("global", "interval")


def _decode_response(text: str) -> Mapping[str, Any]:
    try:
        response = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise failure(1117, f"the agent answered: {text[:200]}") from error
    if not isinstance(response, dict) or not isinstance(response.get("data"), dict):
        raise failure(1118, "the agent's answer has no statistics")
    if response.get("error"):
        raise failure(1117, f"the agent answered: {str(response.get('message', 'no reason'))[:200]}")
    return response


def agent_item(text: str) -> Item:
    """The state of the agent's client. Errors 1117, 1118."""
    data = _decode_response(text)["data"]
    if any(type(data.get(name)) is not kind for name, kind in _FIELDS.items()):
        raise failure(1118, f"the agent's answer lacks one of {', '.join(_FIELDS)}")
    return {name: _to_iso_time(data[name]) if name.startswith("last_") else data[name] for name in _FIELDS}


class CollectorPages:
    """Joins the pages of a log collector's statistics."""

    def __init__(self) -> None:
        self.item: Item = {}
        self.question: str | None = FIRST
        """The next question to the agent; None when all pages have arrived."""
        self._pages = 0

    def receive(self, text: str) -> None:
        """Add the page in the agent's answer. Errors 1117, 1118."""
        answer = _decode_response(text)
        self._pages += 1
        if self.question == FIRST:
            self.item = {}
        for name in _SPANS:
            if name not in answer["data"]:
                continue  # a page may end before the second span begins
            page = _parse_interval(answer["data"][name])
            if name in self.item:
                self.item[name]["files"] += page["files"]
                self.item[name]["end"] = page["end"]
            else:
                self.item[name] = page
        if answer.get("remaining") is not True:
            self.question = None
        elif self._pages >= MAX_PAGES:
            raise failure(1118, f"the agent's statistics have more than {MAX_PAGES} pages")
        else:
            self.question = FIRST if answer.get("json_updated") is True else NEXT


def _parse_interval(given: Any) -> Item:
    if not isinstance(given, dict) or not isinstance(given.get("files"), list):
        raise failure(1118, "the agent's answer has no list of files")
    return {
        "start": _to_iso_time(given.get("start")),
        "end": _to_iso_time(given.get("end")),
        "files": [_parse_file_entry(file_entry) for file_entry in given["files"]],
    }


def _parse_file_entry(given: Any) -> Item:
    try:
        return {
            "location": str(given["location"]),
            "events": int(given["events"]),
            "bytes": int(given["bytes"]),
            "targets": [{"name": str(one["name"]), "drops": int(one["drops"])} for one in given["targets"]],
        }
    except (KeyError, TypeError, ValueError) as error:
        raise failure(1118, "the agent's answer has a file without its numbers") from error


def _to_iso_time(given: Any) -> str:
    """Convert `2026-03-01 08:15:30` to `2026-03-01T08:15:30Z`; empty when the agent reports no time."""
    match = _TIME.fullmatch(given) if isinstance(given, str) else None
    return f"{match.group(1)}T{match.group(2)}Z" if match else ""
