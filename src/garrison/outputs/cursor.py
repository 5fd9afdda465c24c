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
        marks = [
            file_mark for file_mark in self.marks if (file_mark.day, file_mark.part) != (mark.day, mark.part)
        ] + [mark]
        days = sorted({file_mark.day for file_mark in marks if self.since <= file_mark.day <= mark.day})
        if len(days) <= KEPT_DAYS:
            return OutputCursor(self.since, tuple(marks))
        return OutputCursor(
            days[-KEPT_DAYS], tuple(file_mark for file_mark in marks if file_mark.day >= days[-KEPT_DAYS])
        )
