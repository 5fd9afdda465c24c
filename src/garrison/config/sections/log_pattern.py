"""Matches the `<ignore>` and `<restrict>` regular expressions of a `<localfile>` in bounded time, so that they cannot
block an agent.

Pure computing.

    LogPattern("(a+)+$").matches(line)      ->  True where the line has a match

Attackers may write log lines that make a search slow. RE2 prevents this, because its time grows only with the length of a
line. It does not support look-around, back references and possessive repetition, so PCRE2 searches those patterns with
limits: it reads the first MAX_PCRE2_LINE_BYTES of a line, and the pattern is disabled after MAX_SLOW_SEARCHES slow
searches.
"""

from __future__ import annotations

import os
import re
import time
from typing import Any

import pcre2
import re2

MAX_MEMORY_BYTES = 256 << 10
"""The memory limit of one compiled RE2 expression."""

MAX_PCRE2_LINE_BYTES = 4096
"""PCRE2 searches only this many bytes at the start of a line."""

MAX_STEPS = 200_000
"""The PCRE2 match limit at one position of a line, which takes about two milliseconds."""

SLOW_SEARCH_S = 0.01
"""The CPU time after which a PCRE2 search counts as slow.

A search that takes three times this long counts as three slow searches. Harmless searches take microseconds.
"""

MAX_SLOW_SEARCHES = 100
"""A pattern is disabled after this many slow searches, which cost an agent one second in total."""

MAX_TRIED_STEPS = 500_000
"""The PCRE2 match limit when probing a pattern for catastrophic backtracking.

Harmless patterns need a few thousand steps.
"""

MAX_TRIED_REPEATS = 36
"""How often a word is repeated in a test line of the backtracking probe."""

MAX_TRIED_WORDS = 40
"""The number of words of a pattern from which the backtracking probe builds its test lines."""

MAX_TRIED_GROUPS = 10
"""The number of groups of a pattern at which the backtracking probe starts an additional test."""


class BadPattern(ValueError):
    """The text is not a valid expression; the message says why."""


class LogPattern:
    """A regular expression that searches raw log lines in bounded time.

    The constructor raises `BadPattern` for an invalid expression.
    """

    def __init__(self, source: str) -> None:
        pattern = os.fsencode(source)
        options = re2.Options()
        options.encoding = re2.Options.Encoding.LATIN1  # bytes, as PCRE2 takes them here
        options.max_mem = MAX_MEMORY_BYTES
        options.log_errors = False
        options.never_capture = True
        self.source = source
        self.is_disabled = False
        self._slow_searches = 0
        self._pcre2_pattern: Any = None
        try:
            self._re2_pattern = re2.compile(pattern, options)
        except re2.error:
            self._re2_pattern = None
            try:
                self._pcre2_pattern = pcre2.compile(b"(*LIMIT_MATCH=%d)" % MAX_STEPS + pattern, jit=False)
            except pcre2.LibraryError as error:
                raise BadPattern(f"'{source[:100]}': {error}") from error

    def matches(self, line: bytes) -> bool | None:
        """Return True if the pattern matches anywhere in `line`, and False if it does not.

        Return None if the result is unknown, because the search hit a limit or the pattern was disabled as too slow.
        """
        if self._re2_pattern is not None:
            return self._re2_pattern.search(line) is not None
        if self.is_disabled:
            return None
        if is_cut := len(line) > MAX_PCRE2_LINE_BYTES:
            line = line[:MAX_PCRE2_LINE_BYTES] + b"\0"  # so that `$` does not match at the cut
        began = time.thread_time()
        is_match: bool | None = None
        try:
            is_match = self._pcre2_pattern.search(line) is not None
        except pcre2.LibraryError:
            self._slow_searches += 1
        self._slow_searches += int((time.thread_time() - began) / SLOW_SEARCH_S)
        self.is_disabled = self._slow_searches >= MAX_SLOW_SEARCHES
        return None if is_cut and not is_match else is_match


def find_backtracking_input(pattern: str) -> str:
    """Search for a log line that causes catastrophic backtracking of `pattern` in stock agents.

    Return the start of that line, or an empty string if none is found.

    Nested repetition such as `(a+)+$` takes exponential time on a run of `a`. Each test line therefore repeats a word
    or letter of the pattern. The pattern's own text is appended, because PCRE2 gives up early if a required literal is
    missing. The part of the pattern that starts at each group is also tested alone, because test lines would not match
    the literal text before the group. This heuristic finds the common cases only.
    """
    groups = [match.start() for match in re.finditer(r"\\.|\(", pattern) if match[0] == "("]
    starts = dict.fromkeys([0, *groups[:MAX_TRIED_GROUPS]])
    return next(filter(None, (_probe_for_backtracking(pattern[start:]) for start in starts)), "")


def _probe_for_backtracking(pattern: str) -> str:
    try:
        compiled = pcre2.compile(b"(*LIMIT_MATCH=%d)" % MAX_TRIED_STEPS + os.fsencode(pattern), jit=False)
    except pcre2.LibraryError:  # it begins inside of another group
        return ""
    words: list[str] = [*re.findall(r"\w{2,}", pattern), *re.findall(r"\w", pattern), *"a0 .-/,:;="]
    for word in list(dict.fromkeys(words))[:MAX_TRIED_WORDS]:
        line = word * MAX_TRIED_REPEATS
        try:
            compiled.search(os.fsencode(f"{line}\x01{pattern}\x01"))
        except pcre2.LibraryError:
            return line[:12]
    return ""
