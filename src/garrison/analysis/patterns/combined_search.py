"""One RE2 search that can rule out many rare patterns together. Pure.

    search = CombinedSearch([root.prematch for root in roots])
    search.excludes(log)      True: none of the patterns matches

Some decoders match only shapes of text, such as a date or a number of words. `prefilter` cannot rule them out, because
they require no plain text. If one of them matches too often, the combined search is given up, because it saves nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from garrison.analysis.patterns.linear import Finder, compile_finder
from garrison.analysis.patterns.pattern import Pattern

MIN_TRIALS: Final = 256
"""Searches before the first decision."""
MIN_SEARCHES_PER_MATCH: Final = 8
"""At most every eighth search may match."""


class CombinedSearch:
    """One search for several patterns."""

    __slots__ = ("_find", "_found", "_searched")

    def __init__(self, patterns: Sequence[Pattern]) -> None:
        self._find = _compile_combined(patterns)
        self._searched = self._found = 0

    def excludes(self, log: bytes) -> bool:
        """Return True if none of the patterns matches."""
        find = self._find
        if find is None:
            return False
        self._searched += 1
        if find(log) < 0:
            return True
        self._found += 1
        if self._found * MIN_SEARCHES_PER_MATCH > self._searched + MIN_TRIALS:
            self._find = None
        return False


def _compile_combined(patterns: Sequence[Pattern]) -> Finder | None:
    """Return the search; None if RE2 is missing or cannot express one of the patterns."""
    sources = [pattern.loose() for pattern in patterns]
    known = [source for source in sources if source is not None]
    return compile_finder(b"|".join(known)) if known and len(known) == len(sources) else None
