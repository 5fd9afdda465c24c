r"""An event as Sigma rules see it: its log sources, and its fields under Sigma's names. Pure.

    values["image"]     C:\Windows\CMD.exe
    folded("image")     |c:\windows\cmd.exe|        `|` stands for the byte EDGE

The edges turn `equals`, `startswith` and `endswith` into searches for a part: `\cmd.exe|`. A field with several values
has an edge between them, so the same search tests each value.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from garrison.analysis.event import Event

EDGE: Final = b"\xff"
"""UTF-8 has no such byte, so no rule contains it. Folding replaces it in events."""

SEPARATOR: Final = b"\0"
"""Separates the values of one field. The analysis has replaced this byte in all logs."""

WHOLE_TEXT: Final = b""
"""The name of the field that keywords search."""

_FOLDING: Final = EDGE + bytes(range(1, 255)).lower() + b"\xfe"


def field_key(name: bytes) -> bytes:
    """Return a field's name without letter case, spaces and underscores, because rules and products differ in these."""
    return name.lower().translate(None, b" _")


class SigmaRecord:
    """The fields of one event by `field_key`. Without a field WHOLE_TEXT, keywords search all values.

    `unlogged` has the fields that the format of this log lacks. Nothing shows that they were empty.
    """

    __slots__ = ("_folded", "sources", "unlogged", "values")

    def __init__(
        self, sources: tuple[str, ...], values: dict[bytes, bytes], unlogged: tuple[bytes, ...] = ()
    ) -> None:
        self.unlogged = unlogged
        self.sources = sources
        self.values = values
        self._folded: dict[bytes, bytes] = {}

    def _value(self, key: bytes) -> bytes:
        value = self.values.get(key)
        if value is None:
            return b"" if key else b"\n".join(self.values.values())
        return b"" if value == b"-" else value

    def texts(self, key: bytes) -> list[bytes]:
        """Return the values of a field as they were logged; none if it is missing, empty or `-`."""
        value = self._value(key)
        return value.split(SEPARATOR) if value else []

    def folded(self, key: bytes) -> bytes:
        """Return the values in lower case between edges; empty if the field is missing, empty or `-`."""
        folded_text = self._folded.get(key)
        if folded_text is None:
            value = self._value(key)
            folded_text = self._folded[key] = EDGE + value.translate(_FOLDING) + EDGE if value else b""
        return folded_text


@dataclass(frozen=True, slots=True)
class RecordReader:
    """One log format. `read` returns the records of an event; none for events of other formats.

    `sources` maps each log source to its field names, separated by spaces; None if the event decides the names.
    Events of the agents' modules reach only the readers with `reads_modules`.
    """

    read: Callable[[Event], Sequence[SigmaRecord]]
    sources: Mapping[str, str | None]
    reads_modules: bool = False
