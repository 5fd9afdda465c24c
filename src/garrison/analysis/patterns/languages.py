r"""Patterns of all languages, compiled from their texts. Pure.

    compile_pattern(rb"^user (\w+)", OSREGEX).extract(subject)

Source: docs/protocol/decoding.md 3.
"""

from __future__ import annotations

from garrison.analysis.patterns import osmatch
from garrison.analysis.patterns.pattern import OSMATCH as OSMATCH
from garrison.analysis.patterns.pattern import OSREGEX as OSREGEX
from garrison.analysis.patterns.pattern import PCRE2 as PCRE2
from garrison.analysis.patterns.pattern import STRING as STRING
from garrison.analysis.patterns.pattern import Pattern as Pattern
from garrison.analysis.patterns.pcre2_literals import listed_words
from garrison.analysis.patterns.pcre2_pattern import Pcre2Pattern as Pcre2Pattern
from garrison.analysis.patterns.regex_pattern import RegexPattern as RegexPattern
from garrison.core.osregex import OsRegexMatch as Found


class MatchPattern(Pattern):
    """OS_Match. It has no captures and no match position; `find` returns 0."""

    def __init__(self, source: bytes) -> None:
        super().__init__(source, OSMATCH)
        self.compiled = osmatch.compile_match(source)
        self._fits = self.compiled.test

    def test(self, subject: bytes) -> bool:
        return self._fits(subject)

    def find(self, subject: bytes) -> int | None:
        return 0 if self._fits(subject) else None

    def extract(self, subject: bytes) -> Found | None:
        return Found(0) if self._fits(subject) else None

    def required(self) -> frozenset[bytes]:
        choices = self.compiled.choices
        if self.compiled.is_negated or any(not choice.text for choice in choices):
            return frozenset()
        return frozenset(choice.text for choice in choices)

    def first_bytes(self) -> frozenset[int] | None:
        choices = self.compiled.choices
        if self.compiled.is_negated or not all(choice.at_start and choice.text for choice in choices):
            return None
        return frozenset(choice.text[0] for choice in choices)


class StringPattern(Pattern):
    """Plain equality of bytes; letter case matters."""

    def __init__(self, source: bytes) -> None:
        super().__init__(source, STRING)

    def test(self, subject: bytes) -> bool:
        return subject == self.source

    def find(self, subject: bytes) -> int | None:
        return len(subject) - 1 if subject == self.source else None

    def extract(self, subject: bytes) -> Found | None:
        return Found(len(subject) - 1) if subject == self.source else None

    def required(self) -> frozenset[bytes]:
        return frozenset({self.source.lower()} - {b""})

    def first_bytes(self) -> frozenset[int] | None:
        return frozenset(self.source.lower()[:1]) or None


def exact_values(pattern: Pattern) -> frozenset[bytes] | None:
    """Return the texts that can match, in lower case; None if the pattern is no list of fixed texts."""
    if isinstance(pattern, RegexPattern):
        return pattern.exact_values()
    if isinstance(pattern, MatchPattern):
        return pattern.compiled.exact_values()
    if isinstance(pattern, Pcre2Pattern):
        return listed_words(pattern.source)
    return frozenset({pattern.source.lower()}) if isinstance(pattern, StringPattern) else None


def compile_pattern(source: bytes, language: str) -> Pattern:
    """Return the compiled pattern. Raises `BadOsRegex` with the reason."""
    if language == OSMATCH:
        return MatchPattern(source)
    if language == OSREGEX:
        return RegexPattern(source)
    if language == PCRE2:
        return Pcre2Pattern(source)
    return StringPattern(source)
