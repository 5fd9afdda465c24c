"""Templates for the object `data` of an alert: encoded JSON with gaps for the values. Pure.

    static srcip, dynamic win.system.eventID, win.system.level
    {"srcip":"   ","win":{"system":{"eventID":"   ","level":"   "}}}

Events of one kind have the same field names in the same order. The template is computed once for these names and then
reused. `record.data_object` defines the format.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import orjson

from garrison.alerts.record import NestedFields, field_path
from garrison.analysis.event import STATIC_FIELDS

MAX_NAME_BYTES = 8_192
"""Longer lists of names are not cached, because they hardly ever repeat."""
MAX_KEPT_BYTES = 16 << 20
"""Approximate size of the cache, which is emptied when it is full."""
_OVERHEAD_BYTES = 400

Key = tuple[tuple[str, ...], tuple[bytes, ...]]
"""The names of the static and of the dynamic fields, each in the order of the event."""


class DataShape:
    """`pieces[0] value pieces[1] value ... pieces[-1]`; `order` has the index of each value.

    Values are counted from 0, static ones first. A value with a repeated name is omitted. Without values `pieces` is
    empty.
    """

    __slots__ = ("order", "pieces")

    def __init__(self, order: list[int], pieces: list[bytes]) -> None:
        self.order = order
        self.pieces = pieces


class DataShapes:
    """A cache of templates."""

    def __init__(self) -> None:
        self._known: dict[Key, DataShape] = {}
        self._bytes = 0

    def of(self, key: Key) -> DataShape:
        """Return the template for these names. Raises `TypeError` for names that are not UTF-8."""
        shape = self._known.get(key)
        if shape is None:
            shape = make_shape(key)
            size = sum(map(len, key[1]))
            if size <= MAX_NAME_BYTES:
                self._cache_shape(key, shape, size)
        return shape

    def _cache_shape(self, key: Key, shape: DataShape, size: int) -> None:
        weight = _OVERHEAD_BYTES + 2 * size + sum(map(len, shape.pieces)) + 100 * len(shape.pieces)
        if self._bytes + weight > MAX_KEPT_BYTES:
            self._known.clear()
            self._bytes = 0
        self._known[key] = shape
        self._bytes += weight


def make_shape(key: Key) -> DataShape:
    """Compute a template without the cache."""
    static, dynamic = key
    members: dict[str, Any] = {name: static.index(name) for name in STATIC_FIELDS if name in static}
    nested = NestedFields(members)
    for place, raw in enumerate(dynamic, len(static)):
        nested.put(field_path(raw), place)
    order: list[int] = []
    pieces: list[bytes] = []
    if members:
        _fill_template(members, order, pieces)
    return DataShape(order, pieces)


def _fill_template(members: dict[str, Any], order: list[int], pieces: list[bytes]) -> None:
    """Fill `order` and `pieces` from `members`. Uses a list instead of recursion, so that depth is not limited."""
    text = bytearray(b"{")
    waiting: list[Sequence[tuple[str, Any]]] = [list(members.items())]
    places = [0]
    while waiting:
        here, place = waiting[-1], places[-1]
        if place == len(here):
            waiting.pop()
            places.pop()
            text += b"}"
            continue
        places[-1] += 1
        name, below = here[place]
        if place:
            text += b","
        text += orjson.dumps(name) + b":"
        if isinstance(below, dict):
            text += b"{"
            waiting.append(list(below.items()))
            places.append(0)
        else:
            order.append(below)
            pieces.append(bytes(text) + b'"')
            text = bytearray(b'"')
    pieces.append(bytes(text))
