"""Implements decoder and rule patterns of `type="pcre2"`, with limits on search time. Pure.

Source: docs/protocol/decoding.md 3.6; docs/decisions/008-pattern-engines.md.
"""

from __future__ import annotations

import re
from typing import Any

import pcre2

from garrison.analysis.patterns import work_limit
from garrison.analysis.patterns.linear import Search, compile_pcre2_with_re2, pcre2_to_re2_superset
from garrison.analysis.patterns.pattern import PCRE2, Pattern
from garrison.analysis.patterns.pcre2_literals import required_literals
from garrison.analysis.patterns.pcre2_matcher import Match, Matcher
from garrison.analysis.patterns.regex_pattern import LOWER_CASE
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.core.osregex import BadOsRegex, OsRegexMatch, SearchGivenUp

MAX_SCAN_PER_START_BYTES = 1_000_000_000
"""Approximate maximum number of bytes that PCRE2 may read while matching from one start position."""

_ONE_CHARACTER = re.compile(rb"\\[^A]|\[\^?+\]?+(?:\\.|[^\]\\])*+\]", re.DOTALL)
_INNER_GROUP = re.compile(rb"\([^()]*\)")
_UNCLEAR = re.compile(rb"\\[QEc]|\[:\^?[a-z]+:\]|\(\*|\(\?(?:[#C]|[\^a-zA-Z]*[mx])")
"""Syntax that changes the meaning of `^`, or that can hide a bracket."""


class Pcre2Pattern(Pattern):
    """A compiled PCRE2 pattern of a rule or decoder.

    It uses PCRE2's default options and limits, and treats a search error as "no match".

    The library limits the work for one start position only. Long texts are therefore searched with RE2, in linear time,
    if possible. Otherwise each start position is tried on its own, so that the time limit of the event can stop the
    search.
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

    def _compile_with_match_limit(self, subject_length: int) -> Any:
        """Compile and cache the pattern with a PCRE2 match limit that suits texts of about `subject_length` bytes.

        JIT compilation is off, because JIT code counts few of its steps toward the limit and may run for minutes.
        """
        size = 1 << subject_length.bit_length()
        compiled = self._by_size.get(size)
        if compiled is None:
            limit = max(2 * size, MAX_SCAN_PER_START_BYTES // size)
            compiled = self._by_size[size] = pcre2.compile(
                b"(*LIMIT_MATCH=%d)" % limit + self.source, jit=False
            )
        return compiled

    def _search_long_text_within_limit(self, subject: bytes) -> Match | None:
        """Search a long subject within the event's time limit.

        Return None if nothing matches or the search was aborted.
        """
        try:
            if WORK_LIMIT.is_exceeded():
                raise SearchGivenUp
            match = self._search_long_text_or_raise(subject)
        except (pcre2.LibraryError, SearchGivenUp):
            WORK_LIMIT.record_abort()
            return None
        return None if match is None else Match(match.end(), list(match.groups()))

    def _search_long_text_or_raise(self, subject: bytes) -> Any:
        required = self.required_substrings()
        if required and not _contains_any_substring(LOWER_CASE.lowered(subject), required):
            return None
        if not self._is_linear_made:
            self._linear = compile_pcre2_with_re2(self.source)
            self._is_cheap = _is_cheap_to_search(self.source)
            self._is_linear_made = True
        linear = self._linear
        if linear is not None and b"\v" not in subject and not subject.endswith(b"\n"):
            return linear(subject)
        counted = self._compile_with_match_limit(len(subject))
        if self._is_cheap:
            return counted.search(subject)
        for start in range(len(subject) + 1):
            if WORK_LIMIT.is_exceeded():
                raise SearchGivenUp
            match = counted.match(subject, start)
            if match is not None:
                return match
        return None

    def test(self, subject: bytes) -> bool:
        if len(subject) > work_limit.LONG_BYTES:
            return self._search_long_text_within_limit(subject) is not None
        try:
            return self._matcher.matches(subject)
        except pcre2.LibraryError:
            WORK_LIMIT.record_abort()
            return False

    def _search_within_limits(self, subject: bytes) -> Match | None:
        if len(subject) > work_limit.LONG_BYTES:
            return self._search_long_text_within_limit(subject)
        try:
            return self._matcher.search(subject)
        except pcre2.LibraryError:
            WORK_LIMIT.record_abort()
            return None

    def find_match_end(self, subject: bytes) -> int | None:
        match = self._search_within_limits(subject)
        return None if match is None else match.end - 1

    def extract(self, subject: bytes) -> OsRegexMatch | None:
        match = self._search_within_limits(subject)
        if match is None:
            return None
        groups = match.groups
        while groups and groups[-1] is None:
            groups.pop()
        return OsRegexMatch(match.end - 1, tuple([group or b"" for group in groups]))

    def required_substrings(self) -> frozenset[bytes]:
        if self._required is None:
            self._required = required_literals(self.source)
        return self._required

    def superset_regex(self) -> bytes | None:
        return pcre2_to_re2_superset(self.source)

    def first_bytes(self) -> frozenset[int] | None:
        return None


def is_anchored(source: bytes) -> bool:
    """Return True if every branch of a valid PCRE2 pattern is anchored at the start of the subject.

    Return False if that is uncertain.
    """
    if b"|" not in source:
        return source.removeprefix(b"(?i)").startswith((b"^", rb"\A")) and b"(?m" not in source
    if _UNCLEAR.search(source):
        return False
    outline, groups = _ONE_CHARACTER.sub(b".", source.removeprefix(b"(?i)")), 1
    while groups:
        outline, groups = _INNER_GROUP.subn(b".", outline)
    return all(branch.startswith((b"^", rb"\A")) for branch in outline.split(b"|"))


def _is_cheap_to_search(source: bytes) -> bool:
    """Return True if the pattern is anchored at the start of the subject, or contains no repetition."""
    if is_anchored(source):
        return True
    plain = source.removeprefix(b"(*UTF)").replace(rb"\N{U+", b"")
    return not any(byte in b"*+{" for byte in plain)


def _contains_any_substring(lowered: bytes, substrings: frozenset[bytes]) -> bool:
    for text in substrings:  # noqa: SIM110 - a generator costs more than the searches
        if lowered.find(text) >= 0:
            return True
    return False
