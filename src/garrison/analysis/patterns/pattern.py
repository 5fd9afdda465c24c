"""The common interface of all pattern languages. Pure.

    pattern.test(subject)      True for a match
    pattern.find_match_end(subject)      index of the last matched byte, None without a match
    pattern.extract(subject)   the match with its captures

Source: docs/protocol/decoding.md 3.
"""

from __future__ import annotations

from garrison.core.osregex import OsRegexMatch

OSMATCH, OSREGEX, PCRE2, STRING = "osmatch", "osregex", "pcre2", "string"


class Pattern:
    """A compiled pattern; each language has its own subclass."""

    def __init__(self, source: bytes, language: str) -> None:
        self.source = source
        self.language = language
        self.is_pcre2 = language == PCRE2

    def test(self, subject: bytes) -> bool:
        """Return True if `subject` matches."""
        raise NotImplementedError

    def find_match_end(self, subject: bytes) -> int | None:
        """Return the index of the last matched byte (-1 for an empty match at the start); None without a match."""
        raise NotImplementedError

    def extract(self, subject: bytes) -> OsRegexMatch | None:
        """Return the match with its captures, or None if `subject` does not match."""
        raise NotImplementedError

    def required_substrings(self) -> frozenset[bytes]:
        """Return lower-case strings for prefiltering: a text can match only if it contains at least one of them.

        An empty set means that no such strings are known.
        """
        raise NotImplementedError

    def superset_regex(self) -> bytes | None:
        """Return an RE2 expression that matches every subject that this pattern matches, and possibly more; None if
        none is known.
        """
        return None

    def first_bytes(self) -> frozenset[int] | None:
        """Return the possible first bytes of a match in lower case; None if they are not known."""
        raise NotImplementedError
