"""Inserts an event's fields into a rule's description. Pure.

    User $(dstuser) logged in from $(srcip)

Source: docs/protocol/rules.md 2.4.
"""

from __future__ import annotations

from collections.abc import Callable

from garrison.analysis.event import STATIC_FIELDS, Event
from garrison.analysis.rules.conditions import Value, dynamic, static

MAX_BYTES = 1024
"""Length of a filled description, as in 4.x: above it the template is shown."""


def compile_description(text: bytes) -> Callable[[Event], bytes]:
    """Return the function that fills in `text`. Missing fields become empty."""
    pieces: list[bytes | Value] = []
    rest = text
    while True:
        before, opened, after = rest.partition(b"$(")
        name, closed, tail = after.partition(b")")
        if not opened or not closed:
            pieces.append(rest)
            break
        pieces += [before, _field_getter(name)]
        rest = tail
    if len(pieces) == 1:
        return lambda event: text

    def describe(event: Event) -> bytes:
        filled = b"".join(piece if isinstance(piece, bytes) else piece(event) or b"" for piece in pieces)
        return text if len(filled) >= MAX_BYTES else filled

    return describe


def _field_getter(name: bytes) -> Value:
    word = name.decode("latin-1")
    if word in STATIC_FIELDS:
        return static(word)
    if word == "program_name":
        return lambda event: event.program_name
    if word == "hostname":
        return lambda event: event.hostname
    return dynamic(name)
