"""Patterns of the language PCRE2. Pure.

Source: docs/protocol/decoding.md 3.6; docs/decisions/008-pattern-engines.md.
"""

from __future__ import annotations

import re
from typing import Any

import pcre2

from garrison.analysis.patterns import work_limit
from garrison.analysis.patterns.linear import Search, loose_like_pcre2, search_like_pcre2
from garrison.analysis.patterns.pattern import PCRE2, Pattern
from garrison.analysis.patterns.pcre2_literals import required_literals
from garrison.analysis.patterns.pcre2_matcher import Match, Matcher
from garrison.analysis.patterns.regex_pattern import LOWER_CASE
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.core.osregex import BadOsRegex, OsRegexMatch, SearchGivenUp

MAX_SCANNED_AT_A_PLACE = 1_000_000_000
"""Estimated bytes that PCRE2 may read from one start position."""

_ONE_CHARACTER = re.compile(rb"\\[^A]|\[\^?+\]?+(?:\\.|[^\]\\])*+\]", re.DOTALL)
_INNER_GROUP = re.compile(rb"\([^()]*\)")
_UNCLEAR = re.compile(rb"\\[QEc]|\[:\^?[a-z]+:\]|\(\*|\(\?(?:[#C]|[\^a-zA-Z]*[mx])")
"""Syntax that changes the meaning of `^`, or that can hide a bracket."""


class Pcre2Pattern(Pattern):
    """PCRE2 over bytes, without options and with the library's own limits. An error during a search means "no match".

    The library limits the work for one start position only. Long subjects are therefore searched in linear time if
    possible.
    Otherwise each start position is tried on its own, so that the time limit of the event can stop the search.
    """

    def __init__(self, source: bytes) -> None:
        super().__init__(source, PCRE2)
        try:
            self._matcher = Matcher(source)
        except pcre2.PatternError as error:
            raise BadOsRegex(str(error)) from error
        self._by_size: dict[int, Any] = {}
        self._required: frozenset[bytes] | None = None
        self._linear: Search | None = None
        self._is_linear_made = False
        self._is_cheap = False

    def _compile_with_limit(self, length: int) -> Any:
        """Return the pattern with a limit for subjects of about `length` bytes.

        It runs without PCRE2's JIT compiler, because JIT code counts few of its steps and may run for minutes.
        """
        size = 1 << length.bit_length()
        compiled = self._by_size.get(size)
        if compiled is None:
            limit = max(2 * size, MAX_SCANNED_AT_A_PLACE // size)
            compiled = self._by_size[size] = pcre2.compile(
                b"(*LIMIT_MATCH=%d)" % limit + self.source, jit=False
            )
        return compiled

    def _match_long(self, subject: bytes) -> Match | None:
        """Return the match for a long subject; None also if the search was stopped."""
        try:
            if WORK_LIMIT.is_spent():
                raise SearchGivenUp
            match = self._search_long(subject)
        except (pcre2.LibraryError, SearchGivenUp):
            WORK_LIMIT.cut()
            return None
        return None if match is None else Match(match.end(), list(match.groups()))

    def _search_long(self, subject: bytes) -> Any:
        required = self.required()
        if required and not _contains_any(LOWER_CASE.lowered(subject), required):
            return None
        if not self._is_linear_made:
            self._linear = search_like_pcre2(self.source)
            self._is_cheap = _is_cheap(self.source)
            self._is_linear_made = True
        linear = self._linear
        if linear is not None and b"\v" not in subject and not subject.endswith(b"\n"):
            return linear(subject)
        counted = self._compile_with_limit(len(subject))
        if self._is_cheap:
            return counted.search(subject)
        for start in range(len(subject) + 1):
            if WORK_LIMIT.is_spent():
                raise SearchGivenUp
            match = counted.match(subject, start)
            if match is not None:
                return match
        return None

    def test(self, subject: bytes) -> bool:
        if len(subject) > work_limit.LONG_BYTES:
            return self._match_long(subject) is not None
        try:
            return self._matcher.fits(subject)
        except pcre2.LibraryError:
            WORK_LIMIT.cut()
            return False

    def _match(self, subject: bytes) -> Match | None:
        if len(subject) > work_limit.LONG_BYTES:
            return self._match_long(subject)
        try:
            return self._matcher.search(subject)
        except pcre2.LibraryError:
            WORK_LIMIT.cut()
            return None

    def find(self, subject: bytes) -> int | None:
        match = self._match(subject)
        return None if match is None else match.end - 1

    def extract(self, subject: bytes) -> OsRegexMatch | None:
        match = self._match(subject)
        if match is None:
            return None
        groups = match.groups
        while groups and groups[-1] is None:
            groups.pop()
        return OsRegexMatch(match.end - 1, tuple([group or b"" for group in groups]))

    def required(self) -> frozenset[bytes]:
        if self._required is None:
            self._required = required_literals(self.source)
        return self._required

    def loose(self) -> bytes | None:
        return loose_like_pcre2(self.source)

    def first_bytes(self) -> frozenset[int] | None:
        return None


def is_anchored(source: bytes) -> bool:
    """Return True if every branch of a valid pattern begins at the start of the subject; False also if unsure."""
    if b"|" not in source:
        return source.removeprefix(b"(?i)").startswith((b"^", rb"\A")) and b"(?m" not in source
    if _UNCLEAR.search(source):
        return False
    outline, groups = _ONE_CHARACTER.sub(b".", source.removeprefix(b"(?i)")), 1
    while groups:
        outline, groups = _INNER_GROUP.subn(b".", outline)
    return all(branch.startswith((b"^", rb"\A")) for branch in outline.split(b"|"))


def _is_cheap(source: bytes) -> bool:
    """Return True if only the start of a subject is tried, or if nothing in the pattern repeats."""
    if is_anchored(source):
        return True
    plain = source.removeprefix(b"(*UTF)").replace(rb"\N{U+", b"")
    return not any(byte in b"*+{" for byte in plain)


def _contains_any(low: bytes, texts: frozenset[bytes]) -> bool:
    for text in texts:  # noqa: SIM110 - a generator costs more than the searches
        if low.find(text) >= 0:
            return True
    return False
