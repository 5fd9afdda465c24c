r"""Represents an event for Sigma matching: its log sources, and its field values under Sigma's field names. Pure.

    values["image"]     C:\Windows\CMD.exe
    normalized_text("image")     |c:\windows\cmd.exe|        `|` stands for the byte EDGE

The EDGE bytes turn `equals`, `startswith` and `endswith` into substring searches, such as `\cmd.exe|`. A field with
several values has an edge between them, so the same search tests each value.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from garrison.analysis.event import Event

EDGE: Final = b"\xff"
"""Byte that marks the start and end of each normalized field value.

It is invalid in UTF-8, so no rule contains it; normalization replaces it in events.
"""

SEPARATOR: Final = b"\0"
"""Byte (NUL) that separates multiple values of one field.

It cannot occur in a value, because the analyzer replaces NUL bytes in all logs.
"""

WHOLE_TEXT: Final = b""
"""Key of the pseudo-field with the whole log text, which Sigma keyword conditions search."""

_FOLDING: Final = EDGE + bytes(range(1, 255)).lower() + b"\xfe"


def normalize_field_name(name: bytes) -> bytes:
    """Return a field name in lower case, without spaces and underscores.

    Sigma rules and log sources often spell the same field differently.
    """
    return name.lower().translate(None, b" _")


class SigmaRecord:
    """The fields of one event for Sigma matching, keyed by `normalize_field_name`.

    Without a WHOLE_TEXT field, keywords search all values.

    `unlogged` lists the fields that this log format does not record. Their values are unknown, not empty.
    """

    __slots__ = ("_folded", "sources", "unlogged", "values")

    def __init__(
        self, sources: tuple[str, ...], values: dict[bytes, bytes], unlogged: tuple[bytes, ...] = ()
    ) -> None:
        self.unlogged = unlogged
        self.sources = sources
        self.values = values
        self._folded: dict[bytes, bytes] = {}

    def _get_raw_field_value(self, field_key: bytes) -> bytes:
        value = self.values.get(field_key)
        if value is None:
            return b"" if field_key else b"\n".join(self.values.values())
        return value

    def get_field_values(self, key: bytes) -> list[bytes]:
        """Return the values of a field as they were logged. The result is empty if the field is missing or empty."""
        value = self._get_raw_field_value(key)
        return value.split(SEPARATOR) if value else []

    def has_value(self, field_key: bytes) -> bool:
        """Return False if the field is missing, empty or the placeholder `-`."""
        return self._get_raw_field_value(field_key) not in (b"", b"-")

    def normalized_text(self, field_key: bytes) -> bytes:
        """Return a field's values in lower case, each enclosed in the EDGE delimiter byte.

        Return empty bytes if the field has no value.
        """
        folded_text = self._folded.get(field_key)
        if folded_text is None:
            value = self._get_raw_field_value(field_key)
            folded_text = self._folded[field_key] = EDGE + value.translate(_FOLDING) + EDGE if value else b""
        return folded_text


@dataclass(frozen=True, slots=True)
class RecordReader:
    """Converts events of one log format to Sigma records. `read` returns no records for events of other formats.

    `sources` maps each log source to its space-separated field names, or to None if the names vary by event.
    A reader receives events from agent modules only if `reads_modules` is True.
    """

    read: Callable[[Event], Sequence[SigmaRecord]]
    sources: Mapping[str, str | None]
    reads_modules: bool = False
