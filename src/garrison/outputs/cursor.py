"""The progress of one reader in the alert files. Pure.

A cursor has one offset for each recent file, because a node whose clock is set back appends to an earlier file again.
Offsets count plain bytes, so that they stay valid after compression.
"""

from __future__ import annotations

from datetime import date
from typing import Annotated

import msgspec

KEPT_DAYS = 3
"""Days with files that a cursor remembers. Fewer miss records after a wrong date was corrected; more make
each save larger."""


class FileMark(msgspec.Struct, frozen=True, array_like=True):
    """A place in one file. `head` is a checksum of the file's first line, which reveals a replaced file."""

    day: date
    part: int
    offset: Annotated[int, msgspec.Meta(ge=0)] = 0
    head: int = 0


class OutputCursor(msgspec.Struct, frozen=True):
    """Files with a mark are read up to it. Other files are read if their day is before `since`, else unread."""

    since: date
    marks: tuple[FileMark, ...] = ()

    def moved_to(self, mark: FileMark) -> OutputCursor:
        """Return the cursor with a new mark for one file."""
        marks = [each for each in self.marks if (each.day, each.part) != (mark.day, mark.part)] + [mark]
        days = sorted({each.day for each in marks if self.since <= each.day <= mark.day})
        if len(days) <= KEPT_DAYS:
            return OutputCursor(self.since, tuple(marks))
        return OutputCursor(days[-KEPT_DAYS], tuple(each for each in marks if each.day >= days[-KEPT_DAYS]))
