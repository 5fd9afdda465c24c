"""Finds the patterns that can match a log, with one pass over the log. Pure, by Hyperscan.

    table = RequiredTexts(); number = table.add(pattern.required()); ...
    scanner = Prefilter(table.text_sets).scanner()
    scanner.scan(b"... log ...")  ->  {3, 17, 204}      numbers of the text sets that occur

A pattern can match only if one of its required texts occurs in the log, in either letter case. If the pattern's number
is not in the result, it need not be tried. Only plain texts are searched, because Hyperscan's own expressions miss some
matches. Without the library all patterns are tried, with the same verdicts.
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
"""Shorter texts are ignored unless they are rare. Smaller: every log hits; larger: more patterns are always tried."""
MAX_TEXT_BYTES: Final = 64
"""Only this much of a text is searched."""

MIN_SELECTIVE_BYTES: Final = 8
"""Shorter texts such as `user` and `from` occur in many logs. Measured: 6 and 8 are equally fast, 4 and none slower."""

TextSet = frozenset[bytes]


class RequiredTexts:
    """Numbers the sets of required texts; equal sets share a number."""

    def __init__(self) -> None:
        self._numbers: dict[TextSet, int] = {}

    def add(self, texts: TextSet) -> int:
        """Return the number of a set of lower-case texts; NO_PREFILTER if it is empty or its texts occur in every log."""
        if not texts or not all(map(_is_useful, texts)):
            return NO_PREFILTER
        text_set = frozenset(text[:MAX_TEXT_BYTES] for text in texts)
        return self._numbers.setdefault(text_set, len(self._numbers))

    def add_selective(self, texts: TextSet) -> int:
        """Return the number for a pattern that is rarely tried; NO_PREFILTER also if its texts occur in many logs.

        Reporting a hit costs as much as trying the pattern once.
        """
        return self.add(texts) if texts and min(map(len, texts)) >= MIN_SELECTIVE_BYTES else NO_PREFILTER

    @property
    def text_sets(self) -> tuple[TextSet, ...]:
        """All sets, by number."""
        return tuple(self._numbers)


class Prefilter:
    """All required texts in one automaton."""

    def __init__(self, text_sets: Sequence[TextSet]) -> None:
        texts = [(number, text) for number, text_set in enumerate(text_sets) for text in sorted(text_set)]
        self._database = _compile(texts) if texts else None

    @staticmethod
    def is_available() -> bool:
        """Return True if Hyperscan is installed."""
        return hyperscan is not None

    def scanner(self) -> LogScanner:
        """Return a scanner with its own working memory, for one thread at a time."""
        return LogScanner(self._database)


class LogScanner:
    """Scans logs one by one. `failures` counts the scans that Hyperscan aborted."""

    def __init__(self, database: Any) -> None:
        self._scan = database.scan if database is not None else None
        self._scratch = hyperscan.Scratch(database) if database is not None else None
        self.failures = 0

    def scan(self, log: bytes) -> set[int] | None:
        """Return the numbers of the text sets that occur in `log`; None if Hyperscan aborted: then all patterns are
        tried.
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


def _is_useful(text: bytes) -> bool:
    return b"\0" not in text and (len(text) >= MIN_TEXT_BYTES or text in RARE_BYTES)


def _record_hit(number: int, start: int, end: int, flags: int, found: set[int]) -> None:
    found.add(number)


def _compile(texts: Sequence[tuple[int, bytes]]) -> Any:
    database = hyperscan.Database(mode=hyperscan.HS_MODE_BLOCK)
    database.compile(
        expressions=[text for _, text in texts],
        ids=[number for number, _ in texts],
        elements=len(texts),
        flags=hyperscan.HS_FLAG_CASELESS | hyperscan.HS_FLAG_SINGLEMATCH,
        literal=True,
    )
    return database
