"""Helpers that read values from the JSON messages of agent modules, such as syscheck and syscollector. Pure.

A JSON object may be a dict or a `cjson.Members`. A member that is missing or has the wrong type counts as empty.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from garrison.analysis.decoders import cjson
from garrison.analysis.event import Event


class NoEvent(ValueError):
    """A message from an agent module yields no event to analyze. The exception text gives the reason for the log."""


class StateOnly(NoEvent):
    """A module message is valid, but only updates the stored host state and is not analyzed as an event."""


def parse_json_object(event: Event) -> Any:
    """Parse the event's log text as JSON and return the object.

    Raises `NoEvent` if the text is not a valid JSON object.
    """
    try:
        value = cjson.parse_with_fast_path(event.log)
    except cjson.NotJson as error:
        raise NoEvent(f"invalid JSON: {error}") from error
    if not is_object(value):
        raise NoEvent("not a JSON object")
    if isinstance(value, cjson.Members):
        event.replaced += value.replaced
    return value


def is_object(value: Any) -> bool:
    """Return True if `value` is a parsed JSON object: a dict or `Members`."""
    return isinstance(value, dict | cjson.Members)


def iter_members(value: Any) -> Iterator[tuple[str, Any]]:
    """Iterate over the (name, value) pairs of a JSON object in order; yield nothing for other values."""
    if isinstance(value, cjson.Members):
        return iter(value)
    return iter(value.items()) if isinstance(value, dict) else iter(())


def get_member(value: Any, name: str) -> Any:
    """Return the value of the first member `name` of a JSON object, or None if it is missing."""
    if isinstance(value, dict):
        return value.get(name)
    return next((member_value for key, member_value in iter_members(value) if key == name), None)


def as_text(value: Any) -> str:
    """Convert a JSON string or number to a string, with numbers in their shortest form.

    Return an empty string for other values.
    """
    if isinstance(value, str):
        return value
    if isinstance(value, bool) or value is None:
        return ""
    if isinstance(value, int):
        return str(value)
    if isinstance(value, float) and abs(value) < 1e300 and value == int(value):
        return str(int(value))
    return repr(value) if isinstance(value, float) and value == value else ""


def list_strings_in_array(json_array: Any) -> list[str]:
    """Return the string elements of a JSON array, or an empty list if the value is not an array."""
    return (
        [element for element in json_array if isinstance(element, str)]
        if isinstance(json_array, list)
        else []
    )


def encode_text(value: str) -> bytes:
    """Encode a string as UTF-8 for an event field, restoring invalid bytes from their surrogate escapes."""
    return value.encode("utf-8", "surrogateescape")
