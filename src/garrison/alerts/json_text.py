"""Compact JSON for values that may contain invalid UTF-8. Pure.

Logs can contain any bytes, and an alert must show the log as it was received. Valid text is written as UTF-8; invalid
bytes are written unchanged. `orjson` encodes valid text and refuses the rest, which the slower encoder below handles.
Such texts are `bytes`, or `str` with `surrogateescape`.

`/` is not escaped; control characters are `\\b \\f \\n \\r \\t` or `\\u00xx`. Source: docs/protocol/alerts.md 2.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final

import orjson

_ESCAPED: Final = re.compile(rb'[\x00-\x1f"\\]')
_SHORT: Final = {
    b'"': b'\\"',
    b"\\": b"\\\\",
    b"\b": b"\\b",
    b"\f": b"\\f",
    b"\n": b"\\n",
    b"\r": b"\\r",
    b"\t": b"\\t",
}
_TOKEN: Final = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|[][{}]|[^][{}",:\s]+')


def decode_json(text: bytes) -> Any:
    """Return the value of valid JSON of any depth. Invalid UTF-8 appears as with `surrogateescape`."""
    levels: list[list[Any]] = [[]]
    for token in _TOKEN.findall(text.decode("utf-8", "surrogateescape")):
        if token in ("[", "{"):
            levels.append([])
        elif token in ("]", "}"):
            items = levels.pop()
            levels[-1].append(items if token == "]" else dict(zip(items[::2], items[1::2], strict=True)))
        else:
            levels[-1].append(json.loads(token))
    return levels[0][0]


def encode_json(value: Any) -> bytes:
    """Return `value` as JSON without spaces and without a newline."""
    try:
        return orjson.dumps(value)
    except TypeError:
        return encode_json_fallback(value)


class _Raw:
    """Output that is already encoded."""

    def __init__(self, text: bytes) -> None:
        self.text = text


def encode_json_fallback(value: Any) -> bytes:
    """Encode compact JSON for the values that orjson rejects: invalid UTF-8, very deep nesting and very large
    integers.
    """
    chunks: list[bytes] = []
    waiting: list[Any] = [value]
    while waiting:
        item = waiting.pop()
        if isinstance(item, _Raw):
            chunks.append(item.text)
        elif isinstance(item, str | bytes):
            chunks.append(_encode_string(item))
        elif isinstance(item, dict):
            waiting.append(_Raw(b"}"))
            waiting.extend(reversed(_object_tokens(item)))
        elif isinstance(item, list | tuple):
            waiting.append(_Raw(b"]"))
            waiting.extend(reversed(_array_tokens(item)))
        elif isinstance(item, int) and not isinstance(item, bool):
            chunks.append(b"%d" % item)
        else:
            chunks.append(orjson.dumps(item))
    return b"".join(chunks)


def _object_tokens(value: dict[Any, Any]) -> list[Any]:
    members: list[Any] = [_Raw(b"{")]
    for name, member in value.items():
        comma = b"," if len(members) > 1 else b""
        members += [_Raw(comma + _encode_string(name) + b":"), member]
    return members


def _array_tokens(value: list[Any] | tuple[Any, ...]) -> list[Any]:
    elements: list[Any] = [_Raw(b"[")]
    for element in value:
        if len(elements) > 1:
            elements.append(_Raw(b","))
        elements.append(element)
    return elements


def _encode_string(text: str | bytes) -> bytes:
    if isinstance(text, bytes):
        raw = text
    else:
        try:
            raw = text.encode("utf-8", "surrogateescape")
        except UnicodeEncodeError:
            raw = text.encode("utf-8", "surrogatepass")  # a lone surrogate must not raise an error
    return b'"' + _ESCAPED.sub(_escape_matched_character, raw) + b'"'


def _escape_matched_character(match: re.Match[bytes]) -> bytes:
    char = match[0]
    return _SHORT.get(char) or b"\\u%04x" % char[0]
