"""Adds fields to the event of a module that Python decodes. Pure."""

from __future__ import annotations

from garrison.analysis.event import Event
from garrison.analysis.native import MAX_DYNAMIC_FIELDS


def add_dynamic_field(event: Event, name: bytes, value: bytes) -> None:
    """Append a dynamic field to the event, unless it already has MAX_DYNAMIC_FIELDS.

    For duplicate names, lookups return the first value.
    """
    dynamic = event.dynamic
    if len(dynamic) < MAX_DYNAMIC_FIELDS:
        dynamic.append((name, value))
        event.by_name.setdefault(name.lower(), value)
    else:
        event.lacks_fields = True


def add_text_field(event: Event, name: str, value: str) -> None:
    """Append a dynamic field whose name and value are `str`. Invalid UTF-8 must be encoded as `surrogateescape`."""
    add_dynamic_field(event, to_original_bytes(name), to_original_bytes(value))


def to_original_bytes(text: str) -> bytes:
    """Encode a string as UTF-8, restoring the invalid bytes that `surrogateescape` preserved."""
    try:
        return text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-8", "surrogateescape")
