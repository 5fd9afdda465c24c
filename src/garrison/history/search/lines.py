"""Decodes and shortens the lines of alerts and events, which can contain any bytes. Pure."""

from __future__ import annotations

import json
import re
from typing import Any

import orjson

from garrison.alerts.json_text import encode_json
from garrison.alerts.record import NestedFields
from garrison.history.segments import Kind
from garrison.history.text import from_engine_text

_TOKENS = re.compile(rb'"(?:[^"\\]|\\.)*"|[\[\]{}]', re.DOTALL)
MAX_DEPTH = 100
"""Levels of nesting."""
MAX_SHOWN_BYTES = 200_000
"""Longer lines are shortened."""
_MAX_SHOWN_TEXT = 2_000
"""Characters that a result shows of the log of an oversized alert."""
_ALWAYS_SHOWN = ("timestamp", "rule", "agent", "manager", "id", "cluster", "location")


def record_line(record: str, kind: Kind) -> bytes:
    """Return the line of a stored record. The dotted fields of an event are nested as those of an alert."""
    line = from_engine_text(record)
    event = parse_alert_line(line) if kind == "events" and '"data":{' in record else None
    if event is None or not isinstance(event.get("data"), dict):
        return line
    nested = NestedFields()
    for name, value in event.pop("data").items():
        nested.add(name, value)
    is_file_event = nested.members.keys() == {"syscheck"}
    return encode_json(event | (nested.members if is_file_event else {"data": nested.members}))


def parse_alert_line(line: bytes) -> dict[str, Any] | None:
    """Return the object of a line, with invalid bytes as `surrogateescape`; None if it is not an object.

    A member that nests deeper than MAX_DEPTH is returned as text, so that a hostile log cannot break the client's parser.
    """
    text = flatten_deep_members(line)
    try:
        alert = orjson.loads(text)
    except ValueError:
        try:
            alert = json.loads(text.decode("utf-8", "surrogateescape"))
        except (ValueError, RecursionError):
            return None
    return alert if isinstance(alert, dict) else None


def flatten_deep_members(line: bytes) -> bytes:
    """Return the line with all members that nest too deep as texts. Works without recursion."""
    if line.count(b"{") + line.count(b"[") <= MAX_DEPTH:
        return line
    pieces, done, depth, deepest, begin = [], 0, 0, 0, 0
    for token in _TOKENS.finditer(line):
        if token[0] in b"{[":
            depth += 1
            if depth == 2:
                begin, deepest = token.start(), 2
            deepest = max(deepest, depth)
        elif token[0] in b"}]":
            depth -= 1
            if depth == 1 and deepest > MAX_DEPTH:
                pieces += [line[done:begin], encode_json(line[begin : token.end()])]
                done = token.end()
    return b"".join([*pieces, line[done:]])


def truncate_line(line: bytes) -> bytes:
    """Return the line; if it is too long, return the alert with `is_cut` and the beginning of its log."""
    if len(line) <= MAX_SHOWN_BYTES:
        return line
    alert = parse_alert_line(line) or {}
    short = {name: alert[name] for name in _ALWAYS_SHOWN if name in alert}
    if isinstance(log := alert.get("full_log"), str):
        short["full_log"] = log[:_MAX_SHOWN_TEXT]
    text = encode_json({**short, "is_cut": True})
    return text if len(text) <= MAX_SHOWN_BYTES else encode_json({"id": alert.get("id"), "is_cut": True})
