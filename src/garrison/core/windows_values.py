r"""Converts the values of Windows events between their two forms. Pure.

    plain      cmd /c "C:\a.exe" > out            on the host; for people, Sigma rules and silences
    escaped    cmd /c \"C:\\a.exe\" &gt; out      in the fields `win.*` of rules, alerts and archives, as in 4.x

The escaped form keeps the entities of the event's XML and the escapes of the agent's JSON. Only `win.system.message`
is always plain. Source: docs/protocol/alerts.md 7.6.
"""

from __future__ import annotations

import html
import json
import re
from collections.abc import Iterator
from typing import Any

EVENT_DATA = "data.win.eventdata."
"""The start of the fields whose names count without their blanks: `threat Name` is `threatName`."""

_CHARACTERS = {
    **{r"\\": "\\", r"\"": '"', r"\b": "\b", r"\f": "\f", r"\n": "\n", r"\r": "\r", r"\t": "\t"},
    **{"&lt;": "<", "&gt;": ">", "&quot;": '"', "&apos;": "'", "&amp;": "&"},
}
_JSON_ESCAPE = r'\\[\\"bfnrt]|\\u00[01][0-9a-f]'
_NUMERIC_ENTITY = "&#[0-9]{1,7};|&#x[0-9a-fA-F]{1,6};"
_ESCAPE = re.compile(f"{_JSON_ESCAPE}|&(?:lt|gt|quot|apos|amp);|{_NUMERIC_ENTITY}")
_is_well_escaped = re.compile(rf'(?:[^\\"\x00-\x1f]|{_JSON_ESCAPE})*+').fullmatch


def unescape_value(value: str) -> str:
    """Return the plain form of an escaped value, without white space at its end."""
    return _ESCAPE.sub(_resolve_escape, value).rstrip(" \t\r\n")


def _resolve_escape(match: re.Match[str]) -> str:
    escape = match[0]
    if escape in _CHARACTERS:
        return _CHARACTERS[escape]
    digits = escape.strip("\\&#;")
    code = int(digits) if digits.isdigit() else int(digits[1:], 16)
    return chr(code) if 0 < code < 0xD800 or 0xE000 <= code < 0x110000 else "\ufffd"


def unescape_field(name: bytes, value: bytes) -> bytes:
    """Return the plain form of any field of a Windows event."""
    if (b"\\" not in value and b"&" not in value) or not name.startswith(b"win."):
        return value
    if name == b"win.system.message":
        return value
    return unescape_value(value.decode("utf-8", "surrogateescape")).encode("utf-8", "surrogateescape")


def list_entity_patterns(character: str) -> list[str]:
    """Return regular expressions for the entities that stand for a character in any letter case."""
    codes = sorted(
        {ord(form) for form in (character, character.lower(), character.upper()) if len(form) == 1}
    )
    named = [name for name, plain in _CHARACTERS.items() if plain == character and name.startswith("&")]
    return [*named, *(f"&#(?:0*{code}|x0*{code:x});" for code in codes)]


def escape_value(plain: str) -> str:
    """Return the escaped form that a Windows host gives a plain value."""
    return escape_xml_text(html.escape(plain, quote=False))


def escape_xml_text(text: str) -> str:
    """Return the escaped form of a text as it stands in the event's XML."""
    return json.dumps(text, ensure_ascii=False)[1:-1]


def restore_xml_text(value: str) -> str:
    """Return the text that an escaped value had in the event's XML."""
    return re.sub(_JSON_ESCAPE, _resolve_escape, value)


def may_be_escaped(win: Any) -> bool:
    """Return False if a value of the JSON object `win` proves that the object has the plain form."""
    return all(_is_well_escaped(members[name]) for members, name in locate_values(win))


def unescape_values(win: Any) -> dict[str, str]:
    """Give the JSON object `win` the plain form, and return the changed values by their escaped form."""
    changed = {}
    for members, name in locate_values(win):
        value = members[name]
        if (plain := unescape_value(value)) != value:
            members[name] = changed[value] = plain
    return changed


def locate_values(win: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the object and the name of each text in the JSON object `win` that has two forms."""
    objects = [win] if isinstance(win, dict) else []
    for members in objects:  # the list grows while it is read
        for name, value in members.items():
            if isinstance(value, dict):
                objects.append(value)
            elif isinstance(value, str) and (name != "message" or members is not win.get("system")):
                yield members, name


def join_field_name(field: str) -> str:
    """Return the name under which searches know a field: `threat Name` of the event's data is `threatName`."""
    return field.replace(" ", "") if field.startswith(EVENT_DATA) else field
