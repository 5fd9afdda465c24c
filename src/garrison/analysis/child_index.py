"""Index of a rule's children: it returns only those that can match an event. Pure.

    index.candidates(event, prefilter_hits)   ->  some of the children, in the order of trial

Each child is filed in one place: under exact field values, under a field pattern, under a prefilter number, or as
"always tried". `rules/index.py` chooses the place. Left-out children would have failed before they changed any
memory, so the verdict is the same as with all children.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Generic, TypeVar

from garrison.analysis.event import Event
from garrison.analysis.patterns.languages import Pattern

Child = TypeVar("Child")

MAX_UNINDEXED: Final = 3
"""Up to this many children are tried without the index."""

MAX_REMEMBERED: Final = 4_096
"""Cached values of one field."""

MAX_REMEMBERED_BYTES: Final = 256
"""Longer values are not cached."""

MIN_TRIALS: Final = 1_024
"""Cache misses before the cache may be given up."""

Places = tuple[int, ...]
"""Positions of children in the order of trial."""


class FieldTable:
    """The conditions of children on one field: exact values, and patterns with cached answers.

    Most fields repeat (programs, hosts, process images). If a field's values do not repeat, the cache is given up and
    all children with a pattern on the field are tried.
    """

    __slots__ = ("_by_value", "_hits", "_known", "_misses", "_patterns", "_some")

    def __init__(self) -> None:
        self._by_value: dict[bytes, Places] = {}
        self._patterns: list[tuple[int, Pattern, bool]] = []
        self._some: Places = ()
        self._known: dict[bytes, Places] = {}
        self._hits = self._misses = 0

    def add_values(self, place: int, values: frozenset[bytes]) -> None:
        """File a child under the lower-case values that it accepts."""
        for value in values:
            self._by_value[value] = (*self._by_value.get(value, ()), place)

    def add_pattern(self, place: int, pattern: Pattern, *, negated: bool) -> None:
        """File a child under a pattern that must match, or with `negated` must not."""
        self._patterns.append((place, pattern, negated))
        self._some = (*self._some, place)

    def places(self, value: bytes) -> Places:
        """Return the children whose condition may hold for `value`, in no order."""
        positions = self._by_value.get(value.lower(), ()) if self._by_value else ()
        if not self._patterns:
            return positions
        known = self._known.get(value)
        if known is not None:
            self._hits += 1
            return positions + known if positions else known
        self._misses += 1
        if len(value) > MAX_REMEMBERED_BYTES or self._misses > max(self._hits, MIN_TRIALS):
            return positions + self._some
        known = tuple([place for place, pattern, negated in self._patterns if pattern.test(value) != negated])
        if len(self._known) >= MAX_REMEMBERED:
            self._known.clear()
        self._known[value] = known
        return positions + known


class ChildIndex(Generic[Child]):
    """The children of one rule node, for the events of one decoder."""

    __slots__ = ("_always", "_by_prefilter_id", "_dynamic", "_nodes", "_other", "_prefilter_ids", "_static")

    def __init__(self, nodes: list[Child]) -> None:
        self._nodes = nodes
        self._always: list[int] = []
        self._by_prefilter_id: dict[int, Places] = {}
        self._prefilter_ids: frozenset[int] = frozenset()
        self._static: list[tuple[str, FieldTable]] = []
        self._dynamic: list[tuple[bytes, FieldTable]] = []
        self._other: list[tuple[Callable[[Event], bytes | None], FieldTable]] = []

    def add_always(self, place: int) -> None:
        """File a child that is always tried."""
        self._always.append(place)

    def add_prefilter_id(self, place: int, prefilter_id: int) -> None:
        """File a child under a prefilter number."""
        self._by_prefilter_id[prefilter_id] = (*self._by_prefilter_id.get(prefilter_id, ()), place)
        self._prefilter_ids = frozenset(self._by_prefilter_id)

    def add_static(self, name: str, table: FieldTable) -> None:
        """Add the conditions on a static field."""
        self._static.append((name, table))

    def add_dynamic(self, name: bytes, table: FieldTable) -> None:
        """Add the conditions on a dynamic field; `name` is in lower case."""
        self._dynamic.append((name, table))

    def add_other(self, value_of: Callable[[Event], bytes | None], table: FieldTable) -> None:
        """Add the conditions on any other value of an event."""
        self._other.append((value_of, table))

    def candidates(self, event: Event, hits: set[int]) -> list[Child]:
        """Return the children that can match, in the order of trial."""
        nodes = self._nodes
        if len(nodes) <= MAX_UNINDEXED:
            return nodes
        positions = self._always.copy()
        if self._prefilter_ids:
            for prefilter_id in self._prefilter_ids & hits:
                positions += self._by_prefilter_id[prefilter_id]
        if event.static:
            static = event.static
            for name, table in self._static:
                value = static.get(name)
                if value is not None:
                    positions += table.places(value)
        if event.by_name:
            by_name = event.by_name
            for lowered, table in self._dynamic:
                value = by_name.get(lowered)
                if value is not None:
                    positions += table.places(value)
        for value_of, table in self._other:
            value = value_of(event)
            if value is not None:
                positions += table.places(value)
        positions.sort()
        return [nodes[place] for place in positions]
