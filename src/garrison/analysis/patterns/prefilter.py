"""Uses Hyperscan to find, in one pass over a log, which rule and decoder patterns can match that log. Pure.

    table = RequiredTexts(); number = table.add(pattern.required_substrings()); ...
    scanner = Prefilter(table.text_sets).create_scanner()
    scanner.scan(b"... log ...")  ->  {3, 17, 204}      numbers of the text sets that occur

A pattern can match only if one of its required texts occurs in the log, in either letter case. A pattern whose
prefilter id is not in the scan result can be skipped. Only plain texts are searched, because Hyperscan's own
expressions miss some matches. Without the library all patterns are tried, with the same verdicts.
Source: docs/decisions/008-pattern-engines.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from garrison.analysis.patterns.osregex_translation import RARE_BYTES

try:
    import hyperscan
except ImportError:  # a platform without the wheel
    hyperscan = None  # type: ignore[assignment]

NO_PREFILTER: Final = -1
MIN_TEXT_BYTES: Final = 2
"""Minimum length of a prefilter literal, except for rare bytes.

A lower value hits on every log; a higher one leaves more patterns unfiltered.
"""
MAX_TEXT_BYTES: Final = 64
"""Prefilter literals are truncated to this length."""

MIN_SELECTIVE_BYTES: Final = 8
"""Minimum length of a prefilter literal for patterns that are rarely tried.

Shorter literals, such as `user`, occur in too many logs.

In benchmarks, minimums of 6 and 8 were equally fast; 4 and no minimum were slower.
"""

MAX_TEXTS = 20_000
"""The literals of one ruleset; the stock and starter sets have about 3,400. Further patterns are always tried.

Hyperscan's time and memory for a database grow faster than this number, and variables can multiply it.
"""

TextSet = frozenset[bytes]


class RequiredTexts:
    """Assigns a prefilter id to each set of literals that a pattern requires; equal sets share an id."""

    def __init__(self) -> None:
        self._numbers: dict[TextSet, int] = {}
        self._text_count = 0

    def add(self, texts: TextSet) -> int:
        """Register the lower-case literals that a pattern requires, and return their prefilter id.

        Return NO_PREFILTER if the set is empty, if a literal is too common to be useful, or above MAX_TEXTS.
        """
        if not texts or not all(map(_is_usable_as_prefilter_literal, texts)):
            return NO_PREFILTER
        text_set = frozenset(text[:MAX_TEXT_BYTES] for text in texts)
        if text_set not in self._numbers and self._text_count + len(text_set) <= MAX_TEXTS:
            self._numbers[text_set] = len(self._numbers)
            self._text_count += len(text_set)
        return self._numbers.get(text_set, NO_PREFILTER)

    def add_if_selective(self, texts: TextSet) -> int:
        """Register a pattern's required literals only if all are long enough to be rare.

        Return their prefilter id, or NO_PREFILTER if they were not registered.

        Use this for rarely tried patterns, because each Hyperscan hit costs as much as trying the pattern once.
        """
        return self.add(texts) if texts and min(map(len, texts)) >= MIN_SELECTIVE_BYTES else NO_PREFILTER

    @property
    def text_sets(self) -> tuple[TextSet, ...]:
        """All registered literal sets, indexed by prefilter id."""
        return tuple(self._numbers)


class Prefilter:
    """A Hyperscan database of the literal strings that rule and decoder patterns require.

    It is used to skip patterns that cannot match a log.
    """

    def __init__(self, text_sets: Sequence[TextSet]) -> None:
        texts = [(number, text) for number, text_set in enumerate(text_sets) for text in sorted(text_set)]
        self._database = _compile_hyperscan_database(texts) if texts else None

    @staticmethod
    def is_available() -> bool:
        """Return True if Hyperscan is installed."""
        return hyperscan is not None

    def create_scanner(self) -> LogScanner:
        """Return a scanner with its own working memory, for one thread at a time."""
        return LogScanner(self._database)


class LogScanner:
    """Scans logs for the prefilter's literals with Hyperscan. `failures` counts the scans that Hyperscan aborted."""

    def __init__(self, database: Any) -> None:
        self._scan = database.scan if database is not None else None
        self._scratch = hyperscan.Scratch(database) if database is not None else None
        self.failures = 0

    def scan(self, log: bytes) -> set[int] | None:
        """Return the prefilter ids of the literal sets that occur in `log`.

        Return None if Hyperscan aborted; all patterns must then be tried.
        """
        hits: set[int] = set()
        if self._scan is not None:
            try:
                # positional arguments, because names cost a fifth of a scan
                self._scan(log, _record_hit, 0, hits, self._scratch)
            except hyperscan.error:
                self.failures += 1
                return None
        return hits


def _is_usable_as_prefilter_literal(text: bytes) -> bool:
    return b"\0" not in text and (len(text) >= MIN_TEXT_BYTES or text in RARE_BYTES)


def _record_hit(prefilter_id: int, start: int, end: int, flags: int, hits: set[int]) -> None:
    hits.add(prefilter_id)


def _compile_hyperscan_database(texts: Sequence[tuple[int, bytes]]) -> Any:
    database = hyperscan.Database(mode=hyperscan.HS_MODE_BLOCK)
    database.compile(
        expressions=[text for _, text in texts],
        ids=[number for number, _ in texts],
        elements=len(texts),
        flags=hyperscan.HS_FLAG_CASELESS | hyperscan.HS_FLAG_SINGLEMATCH,
        literal=True,
    )
    return database
