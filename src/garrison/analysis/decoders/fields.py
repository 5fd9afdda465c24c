"""Adds fields to an event. Pure."""

from __future__ import annotations

from typing import Final

from garrison.analysis.event import Event

MAX_DYNAMIC_FIELDS: Final = 256
"""Maximum number of dynamic fields per event, the default of Wazuh 4.x.

An event with more gets the field `dropped_fields`.
"""
MAX_CACHED_NAMES: Final = 8_192
"""Maximum number of field names in the name cache."""
MAX_CACHED_NAME_CHARS: Final = 128
"""Field names longer than this are not cached, because they are rare or hostile."""

Name = tuple[bytes, bytes]
"""A field's name as written, and in lower case."""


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


def add_internal_field(event: Event, name: bytes, value: bytes) -> None:
    """Append a field that the analysis itself generates; it is exempt from MAX_DYNAMIC_FIELDS.

    `name` must be in lower case.
    """
    event.dynamic.append((name, value))
    event.by_name.setdefault(name, value)


def replace_fields(event: Event, names: frozenset[bytes], fields: dict[bytes, bytes]) -> None:
    """Replace the decoded fields that have these lower-case `names` with `fields`, so that a log cannot forge them."""
    event.dynamic = [*fields.items(), *[pair for pair in event.dynamic if pair[0].lower() not in names]]
    for name in names:
        event.by_name.pop(name, None)
    event.by_name.update(fields)


def to_original_bytes(text: str) -> bytes:
    """Encode a string as UTF-8, restoring the invalid bytes that `surrogateescape` preserved."""
    try:
        return text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-8", "surrogateescape")


class FieldNameCache:
    """Caches dotted field names as bytes, both as written and in lower case.

    Names are grouped by prefix: `win.system.eventID` is stored as `eventID` under `win.system.`.

    The same few names occur in every event. When the cache is full, it is emptied.
    """

    def __init__(self) -> None:
        self._names_by_prefix: dict[str, dict[str, Name]] = {}
        self._count = 0

    def names_with_prefix(self, prefix: str) -> dict[str, Name]:
        """Return the cached field names that have this prefix, keyed by their last part."""
        names = self._names_by_prefix.get(prefix)
        if names is None:
            names = {}
            if len(prefix) <= MAX_CACHED_NAME_CHARS:
                self._count_entry_and_clear_if_full()
                self._names_by_prefix[prefix] = names
        return names

    def encode_and_cache(self, cached_names: dict[str, Name], prefix: str, name: str) -> Name:
        """Return the field name `prefix + name` as bytes, as written and in lower case.

        A short name is also stored in `cached_names`.
        """
        raw = to_original_bytes(prefix + name)
        made = raw, raw.lower()
        if len(prefix) + len(name) <= MAX_CACHED_NAME_CHARS:
            self._count_entry_and_clear_if_full()
            cached_names[name] = made
        return made

    def _count_entry_and_clear_if_full(self) -> None:
        self._count += 1
        if self._count > MAX_CACHED_NAMES:
            for cached_names in self._names_by_prefix.values():
                cached_names.clear()
            self._names_by_prefix.clear()
            self._count = 1


FIELD_NAMES: Final = FieldNameCache()
"""The process-wide cache of encoded field names."""
