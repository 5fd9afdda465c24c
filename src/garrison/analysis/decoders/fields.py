"""Adds fields to an event. Pure."""

from __future__ import annotations

from typing import Final

from garrison.analysis.event import Event

MAX_DYNAMIC_FIELDS: Final = 256
"""Fields of one event, the default of 4.x. An event that has more gets the field `dropped_fields`."""
MAX_NAMES: Final = 8_192
"""Cached names."""
MAX_REMEMBERED_NAME: Final = 128
"""Longer names are not cached, because they are rare or hostile."""

Name = tuple[bytes, bytes]
"""A field's name as written, and in lower case."""


def add_dynamic(event: Event, name: bytes, value: bytes) -> None:
    """Append a dynamic field if there is room. The first of equal names counts."""
    dynamic = event.dynamic
    if len(dynamic) < MAX_DYNAMIC_FIELDS:
        dynamic.append((name, value))
        lowered = name.lower()
        by_name = event.by_name
        if lowered not in by_name:
            by_name[lowered] = value
    else:
        event.lacks_fields = True


def add_named(event: Event, name: str, value: str) -> None:
    """Append a text field. Invalid UTF-8 arrives as `surrogateescape`."""
    add_field(event, FIELD_NAMES.names_of("", name), raw_text(value))


def add_field(event: Event, name: Name, value: bytes) -> None:
    """Append a dynamic field whose name is known in both forms."""
    dynamic = event.dynamic
    if len(dynamic) < MAX_DYNAMIC_FIELDS:
        raw, lowered = name
        dynamic.append((raw, value))
        by_name = event.by_name
        if lowered not in by_name:
            by_name[lowered] = value
    else:
        event.lacks_fields = True


def add_internal_field(event: Event, name: bytes, value: bytes) -> None:
    """Append a field of the analysis itself, which always has room. `name` is in lower case."""
    event.dynamic.append((name, value))
    event.by_name.setdefault(name, value)


def add_members(event: Event, prefix: str, members: dict[str, str]) -> None:
    """Append a field for each member, as far as there is room. All texts are valid Unicode."""
    known, dynamic, by_name = FIELD_NAMES.at(prefix), event.dynamic, event.by_name
    for name, text in members.items():
        if len(dynamic) >= MAX_DYNAMIC_FIELDS:
            event.lacks_fields = True
            return
        raw, lowered = known.get(name) or FIELD_NAMES.add(known, prefix, name)
        value = text.encode()
        dynamic.append((raw, value))
        if lowered not in by_name:
            by_name[lowered] = value


def raw_text(text: str) -> bytes:
    """Return the original bytes of a text."""
    try:
        return text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-8", "surrogateescape")


class FieldNameCache:
    """Cache for names of nested fields, by their prefix: `win.system.` and `eventID`.

    The same few names occur in every event. A full cache is emptied.
    """

    def __init__(self) -> None:
        self._places: dict[str, dict[str, Name]] = {}
        self._count = 0

    def at(self, prefix: str) -> dict[str, Name]:
        """Return the known names with one prefix."""
        names = self._places.get(prefix)
        if names is None:
            names = {}
            if len(prefix) <= MAX_REMEMBERED_NAME:
                self._count_new_name()
                self._places[prefix] = names
        return names

    def add(self, known: dict[str, Name], prefix: str, name: str) -> Name:
        """Create a field's name and add it to `known`."""
        raw = raw_text(prefix + name)
        made = raw, raw.lower()
        if len(prefix) + len(name) <= MAX_REMEMBERED_NAME:
            self._count_new_name()
            known[name] = made
        return made

    def names_of(self, prefix: str, name: str) -> Name:
        """Return the name as written, and in lower case."""
        known = self.at(prefix)
        return known.get(name) or self.add(known, prefix, name)

    def _count_new_name(self) -> None:
        self._count += 1
        if self._count > MAX_NAMES:
            for known in self._places.values():
                known.clear()
            self._places.clear()
            self._count = 1


FIELD_NAMES: Final = FieldNameCache()
"""The cache of this process."""
