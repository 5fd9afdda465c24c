"""`<ignore>` and `<restrict>` of a `<localfile>`: expressions that cannot block an agent. Pure computing.

    LogPattern("(a+)+$").is_in(line)      ->  True where the line has a match

Attackers may write log lines that make a search slow. RE2 prevents this, because its time grows only with the length of a
line. It does not support look-around, back references and possessive repetition, so PCRE2 searches those patterns with
limits: it reads the first MAX_COUNTED_BYTES of a line, and the pattern is disabled after MAX_SLOW slow searches.
"""

from __future__ import annotations

import os
import re
import time
from typing import Any

import pcre2
import re2

MAX_MEMORY_BYTES = 256 << 10
"""Memory of one RE2 expression."""

MAX_COUNTED_BYTES = 4096
"""Bytes of a line that PCRE2 reads."""

MAX_STEPS = 200_000
"""Steps of PCRE2 at one position: two milliseconds."""

SLOW_S = 0.01
"""Unit for the time of slow searches. Harmless ones take microseconds."""

MAX_SLOW = 100
"""Slow searches until a pattern is disabled, which costs an agent one second in all."""

MAX_TRIED_STEPS = 500_000
"""Steps of PCRE2 in a trial. Harmless patterns need some thousands."""

MAX_TRIED_REPEATS = 36
"""Repetitions of a word in a trial."""

MAX_TRIED_WORDS = 40
"""Words of a pattern from which the trial builds its inputs."""

MAX_TRIED_GROUPS = 10
"""Groups of a pattern that the trial repeats."""


class BadPattern(ValueError):
    """The text is not a valid expression; the message says why."""


class LogPattern:
    """One expression, searched in the bytes of a line. Raises `BadPattern`."""

    def __init__(self, source: str) -> None:
        pattern = os.fsencode(source)
        options = re2.Options()
        options.encoding = re2.Options.Encoding.LATIN1  # bytes, as PCRE2 takes them here
        options.max_mem = MAX_MEMORY_BYTES
        options.log_errors = False
        options.never_capture = True
        self.source = source
        self.is_given_up = False
        self._slow = 0
        self._counted: Any = None
        try:
            self._linear = re2.compile(pattern, options)
        except re2.error:
            self._linear = None
            try:
                self._counted = pcre2.compile(b"(*LIMIT_MATCH=%d)" % MAX_STEPS + pattern, jit=False)
            except pcre2.LibraryError as error:
                raise BadPattern(f"'{source[:100]}': {error}") from error

    def is_in(self, line: bytes) -> bool | None:
        """True when the line has a match; None when the search reached its limit or the pattern is disabled."""
        if self._linear is not None:
            return self._linear.search(line) is not None
        if self.is_given_up:
            return None
        if is_cut := len(line) > MAX_COUNTED_BYTES:
            line = line[:MAX_COUNTED_BYTES] + b"\0"  # so that `$` does not match at the cut
        began = time.thread_time()
        is_match: bool | None = None
        try:
            is_match = self._counted.search(line) is not None
        except pcre2.LibraryError:
            self._slow += 1
        self._slow += int((time.thread_time() - began) / SLOW_S)
        self.is_given_up = self._slow >= MAX_SLOW
        return None if is_cut and not is_match else is_match


def find_slow_line(source: str) -> str:
    """The beginning of a line that blocks the engine of stock agents; empty when none is found.

    Nested repetition multiplies the ways to match a line: `(a+)+$` has 2 to the power of 35 for 36 times `a`. The trial
    repeats words and letters of the pattern. The pattern itself follows them, because the engine stops at once when the
    line lacks a required letter. The pattern is also tried from each group on, because no such line gets past a fixed
    text before the group. The trial finds the common cases and is no proof.
    """
    groups = [match.start() for match in re.finditer(r"\\.|\(", source) if match[0] == "("]
    starts = dict.fromkeys([0, *groups[:MAX_TRIED_GROUPS]])
    return next(filter(None, (_find_slow_prefix(source[start:]) for start in starts)), "")


def _find_slow_prefix(source: str) -> str:
    try:
        compiled = pcre2.compile(b"(*LIMIT_MATCH=%d)" % MAX_TRIED_STEPS + os.fsencode(source), jit=False)
    except pcre2.LibraryError:  # it begins inside of another group
        return ""
    words: list[str] = [*re.findall(r"\w{2,}", source), *re.findall(r"\w", source), *"a0 .-/,:;="]
    for word in list(dict.fromkeys(words))[:MAX_TRIED_WORDS]:
        line = word * MAX_TRIED_REPEATS
        try:
            compiled.search(os.fsencode(f"{line}\x01{source}\x01"))
        except pcre2.LibraryError:
            return line[:12]
    return ""
