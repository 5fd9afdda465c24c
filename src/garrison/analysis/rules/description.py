"""Inserts an event's fields into a rule's description. Pure.

    User $(dstuser) logged in from $(srcip)

Source: docs/protocol/rules.md 2.4.
"""

from __future__ import annotations

from collections.abc import Callable

from garrison.analysis.event import STATIC_FIELDS, Event
from garrison.analysis.rules.conditions import (
    Value,
    dynamic_field_getter,
    plain_field_getter,
    static_field_getter,
)

MAX_BYTES = 1024
"""Length limit of a rule description after its `$(field)` placeholders are filled in, as in Wazuh 4.x.

A description that reaches the limit is shown with its placeholders unfilled.
"""


def compile_description(template: bytes, *, shows_plain_values: bool = False) -> Callable[[Event], bytes]:
    """Return a function that replaces the `$(field)` placeholders of a rule description with an event's values.

    Missing fields become empty. Windows values are escaped as in 4.x, unless `shows_plain_values` is set.
    """
    parts: list[bytes | Value] = []
    rest = template
    while True:
        before, opened, after = rest.partition(b"$(")
        name, closed, tail = after.partition(b")")
        if not opened or not closed:
            parts.append(rest)
            break
        is_plain = shows_plain_values and name.startswith(b"win.")
        parts += [before, plain_field_getter(name) if is_plain else _placeholder_value_getter(name)]
        rest = tail
    if len(parts) == 1:
        return lambda event: template

    def fill_placeholders(event: Event) -> bytes:
        filled = b"".join(part if isinstance(part, bytes) else part(event) or b"" for part in parts)
        return template if len(filled) >= MAX_BYTES else filled

    return fill_placeholders


def _placeholder_value_getter(name: bytes) -> Value:
    field_name = name.decode("latin-1")
    if field_name in STATIC_FIELDS:
        return static_field_getter(field_name)
    if field_name == "program_name":
        return lambda event: event.program_name
    if field_name == "hostname":
        return lambda event: event.hostname
    return dynamic_field_getter(name)
