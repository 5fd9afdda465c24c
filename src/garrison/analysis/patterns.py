r"""Compiles patterns of every Wazuh pattern language: OS_Match, OS_Regex, PCRE2 and plain strings. Pure.

    compile_pattern(rb"^user (\w+)", OSREGEX).test(subject)

The core matches them. Source: docs/protocol/decoding.md 3.
"""

from __future__ import annotations

from collections.abc import Callable

from garrison.analysis.native import Pattern as Pattern
from garrison.core import osregex

OSMATCH, OSREGEX, PCRE2, STRING = "osmatch", "osregex", "pcre2", "string"


def compile_pattern(source: bytes, language: str) -> Pattern:
    """Return the pattern. Raises `BadOsRegex` with the reason if it is invalid; every OS_Match pattern is valid."""
    try:
        if language == OSREGEX and len(source) > osregex.MAX_PATTERN_BYTES:
            raise ValueError
        return Pattern(source, language)
    except ValueError as error:
        if language == OSREGEX:
            osregex.parse(source)  # it words the reason, as it does for the agent's policies
        raise osregex.BadOsRegex(str(error)) from error


def compile_word_match(source: bytes) -> Callable[[bytes], bool]:
    """Return the test for a pattern of OS_WordMatch, which `if_group` uses.

    An alternative with a leading `^` matches a prefix, and any other a substring. `$` and `!` are ordinary characters.
    """
    texts = source.lower().split(b"|")
    starts = tuple(text[1:] for text in texts if text.startswith(b"^"))
    parts = [text for text in texts if not text.startswith(b"^")]

    def is_match(subject: bytes) -> bool:
        lowered = subject.lower()
        for part in parts:
            if lowered.find(part) >= 0:  # a large ruleset makes a million of these tests
                return True
        return lowered.startswith(starts)

    return is_match
