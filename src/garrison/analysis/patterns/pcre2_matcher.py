r"""PCRE2 searches over bytes with little overhead. Pure.

    Matcher(rb"user=(\w+)( \d+)?").search(b"user=ana")   ->  Match(end=8, groups=[b"ana", None])

The Python layer of the `pcre2` package costs more than most matches. This module calls the functions of its inner
module `_cy` in the same way as that layer (version 0.7, which is pinned). A test compares the two ways. If `_cy` has
another interface, the package's public API is used.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pcre2

try:
    from pcre2 import _cy

    _match: Callable[..., Any] | None = _cy.match
    _span: Callable[[Any, bytes, int], tuple[int, int]] = _cy.match_substring_span_bynumber
    _text: Callable[[Any, bytes, int], bytes | None] = _cy.match_substring_bynumber
    _CONTEXT: Any = _cy.create_match_context()
except (ImportError, AttributeError):  # another version of the package
    _match = None


class Match:
    """The result of a PCRE2 search: the end offset of the match and the captured groups.

    A group that did not match is None.
    """

    __slots__ = ("end", "groups")

    def __init__(self, end: int, groups: list[bytes | None]) -> None:
        self.end = end
        self.groups = groups


class Matcher:
    """A compiled PCRE2 expression.

    Construction raises `pcre2.PatternError`; a search raises `pcre2.LibraryError` when it hits a match limit.
    """

    __slots__ = ("_code", "_groups", "_search")

    def __init__(self, source: bytes) -> None:
        compiled: Any = pcre2.compile(source)
        self._search: Callable[[bytes], Any] = compiled.search
        self._groups = range(1, compiled.groups + 1)
        self._code: Any = getattr(compiled, "_pcre2_code", None) if _match is not None else None

    def matches(self, subject: bytes) -> bool:
        """Return True if the expression matches anywhere in `subject`."""
        if _match is None or self._code is None:
            return self._search(subject) is not None
        return _match(self._code, subject, len(subject), 0, _CONTEXT, 0)[0] is not None

    def search(self, subject: bytes) -> Match | None:
        """Return the leftmost match."""
        if _match is None or self._code is None:
            match = self._search(subject)
            return None if match is None else Match(match.end(), list(match.groups()))
        data = _match(self._code, subject, len(subject), 0, _CONTEXT, 0)[0]
        if data is None:
            return None
        end = _span(data, subject, 0)[1]
        return Match(end, [_text(data, subject, number) for number in self._groups])
