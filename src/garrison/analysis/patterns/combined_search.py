"""One RE2 search that can rule out many rare patterns together. Pure.

    search = CombinedSearch([root.prematch for root in roots])
    search.rules_out_all(log)      True: none of the patterns matches

Some decoders match only shapes of text, such as a date or a number of words. `prefilter` cannot rule them out, because
they require no plain text. A combined search that matches too often saves no time, and is disabled.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from garrison.analysis.patterns.linear import Finder, compile_finder
from garrison.analysis.patterns.pattern import Pattern

MIN_TRIALS: Final = 256
"""Number of non-matching searches credited to a new combined search, so that a few early matches do not disable it."""
MIN_SEARCHES_PER_MATCH: Final = 8
"""A combined search is disabled if more than one in this many searches matches."""


class CombinedSearch:
    """Joins several patterns into one RE2 expression, to rule them all out with a single search."""

    __slots__ = ("_find", "_match_count", "_search_count")

    def __init__(self, patterns: Sequence[Pattern]) -> None:
        self._find = _compile_patterns_into_one_regex(patterns)
        self._search_count = self._match_count = 0

    def rules_out_all(self, log: bytes) -> bool:
        """Return True if it is certain that none of the patterns matches `log`.

        False means that the caller must try each pattern separately.
        """
        find = self._find
        if find is None:
            return False
        self._search_count += 1
        if find(log) < 0:
            return True
        self._match_count += 1
        if self._match_count * MIN_SEARCHES_PER_MATCH > self._search_count + MIN_TRIALS:
            self._find = None
        return False


def _compile_patterns_into_one_regex(patterns: Sequence[Pattern]) -> Finder | None:
    """Compile all patterns into one RE2 search function. Return None if RE2 is missing or cannot express one of them."""
    sources = [pattern.superset_regex() for pattern in patterns]
    usable_sources = [source for source in sources if source is not None]
    return (
        compile_finder(b"|".join(usable_sources))
        if usable_sources and len(usable_sources) == len(sources)
        else None
    )
