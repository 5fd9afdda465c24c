"""Converts alert lines for the search engine, which accepts only UTF-8. Pure.

A log can contain any bytes, and its alert keeps them. Invalid bytes 80 to FF become the unused characters U+10FF80 to
U+10FFFF for the engine, and are converted back afterwards. If a log contains such a character itself, its four bytes are
converted in the same way.
"""

from __future__ import annotations

import json
import re
from datetime import datetime
from typing import Any

import orjson

from garrison.alerts.json_text import encode_json

_REPLACEMENT_BASE = 0x10FF00
_FOREIGN = re.compile("[\udc80-\udcff\U0010ff80-\U0010ffff]+")
_REPLACEMENTS = re.compile("[\U0010ff80-\U0010ffff]+")
_TOKENS = re.compile(rb'"(?:[^"\\]|\\.)*"|[\[\]{}]', re.DOTALL)
_HEAD = re.compile(rb'\{"timestamp":"([0-9T:.+\-]{23,32})"')
MAX_LINE_BYTES = 16 << 20
"""Longer lines are ignored. Half may ignore alerts with very large fields; twice takes more memory for one line."""
MAX_DEPTH = 100
"""Levels of nesting. Half returns more members as text; twice may exceed the limits of JSON readers."""
MAX_SHOWN_BYTES = 200_000
"""Longer lines are shortened. Half shortens more alerts; twice leaves room for fewer alerts in a reply."""
_MAX_SHOWN_TEXT = 2_000
"""Halved, an oversized alert shows less of its log; doubled, fewer alerts fit in a reply."""
_ALWAYS_SHOWN = ("timestamp", "rule", "agent", "manager", "id", "cluster", "location")


def to_engine_text(lines: bytes) -> bytes:
    """Return the lines as valid UTF-8."""
    if lines.isascii():
        return lines
    return _FOREIGN.sub(_to_replacements, lines.decode("utf-8", "surrogateescape")).encode()


def _to_replacements(found: re.Match[str]) -> str:
    return "".join(chr(_REPLACEMENT_BASE + byte) for byte in found[0].encode("utf-8", "surrogateescape"))


def from_engine_text(text: str) -> bytes:
    """Return the original bytes of a text from `to_engine_text`."""
    return _REPLACEMENTS.sub(_to_bytes, text).encode("utf-8", "surrogateescape")


def _to_bytes(found: re.Match[str]) -> str:
    return bytes(ord(char) - _REPLACEMENT_BASE for char in found[0]).decode("utf-8", "surrogateescape")


def time_of(line: bytes) -> float | None:
    """Return the alert's time in seconds since 1970, from the beginning of its line; None if there is none."""
    found = _HEAD.match(line)
    if found is None:
        return None
    try:
        return datetime.fromisoformat(found[1].decode("ascii")).timestamp()
    except (ValueError, OverflowError):
        return None


def alert_of(line: bytes) -> dict[str, Any] | None:
    """Return the object of a line, with invalid bytes as `surrogateescape`; None if it is not an object.

    A member that nests deeper than MAX_DEPTH is returned as text, so that a hostile log cannot break the client's parser.
    """
    text = flattened(line)
    try:
        alert = orjson.loads(text)
    except ValueError:
        try:
            alert = json.loads(text.decode("utf-8", "surrogateescape"))
        except (ValueError, RecursionError):
            return None
    return alert if isinstance(alert, dict) else None


def flattened(line: bytes) -> bytes:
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


def shortened(line: bytes) -> bytes:
    """Return the line; if it is too long, return the alert with `is_cut` and the beginning of its log."""
    if len(line) <= MAX_SHOWN_BYTES:
        return line
    alert = alert_of(line) or {}
    short = {name: alert[name] for name in _ALWAYS_SHOWN if name in alert}
    if isinstance(log := alert.get("full_log"), str):
        short["full_log"] = log[:_MAX_SHOWN_TEXT]
    text = encode_json({**short, "is_cut": True})
    return text if len(text) <= MAX_SHOWN_BYTES else encode_json({"id": alert.get("id"), "is_cut": True})
