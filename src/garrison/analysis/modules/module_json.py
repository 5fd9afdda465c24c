"""Reads values from the JSON of agent modules. Pure.

The functions accept `Members` and dicts. A missing member, or one of another type, counts as empty.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from garrison.analysis.decoders import cjson
from garrison.analysis.event import Event


class NoEvent(ValueError):
    """The message of a module is no event; the text has the reason for the log."""


class StateOnly(NoEvent):
    """The message is valid, but only the store of host states reads it."""


def read_object(event: Event) -> Any:
    """Return the JSON object of the message. Raises `NoEvent`."""
    try:
        value = cjson.parse_quickly(event.log)
    except cjson.NotJson as error:
        raise NoEvent(f"invalid JSON: {error}") from error
    if not is_object(value):
        raise NoEvent("not a JSON object")
    if isinstance(value, cjson.Members):
        event.replaced += value.replaced
    return value


def is_object(value: Any) -> bool:
    """Return True for a JSON object in either form."""
    return isinstance(value, dict | cjson.Members)


def members(value: Any) -> Iterator[tuple[str, Any]]:
    """Return the members of an object in order; nothing for other values."""
    if isinstance(value, cjson.Members):
        return iter(value)
    return iter(value.items()) if isinstance(value, dict) else iter(())


def member(value: Any, name: str) -> Any:
    """Return the first member with that name; None if there is none."""
    if isinstance(value, dict):
        return value.get(name)
    return next((member_value for key, member_value in members(value) if key == name), None)


def text(value: Any) -> str:
    """Return a text unchanged and a number in its shortest form; empty for other values."""
    if isinstance(value, str):
        return value
    if isinstance(value, bool) or value is None:
        return ""
    if isinstance(value, int):
        return str(value)
    if isinstance(value, float) and abs(value) < 1e300 and value == int(value):
        return str(int(value))
    return repr(value) if isinstance(value, float) and value == value else ""


def texts(value: Any) -> list[str]:
    """Return the texts of an array without its other elements."""
    return [element for element in value if isinstance(element, str)] if isinstance(value, list) else []


def encode_text(value: str) -> bytes:
    """Return the text in the bytes of a field."""
    return value.encode("utf-8", "surrogateescape")
