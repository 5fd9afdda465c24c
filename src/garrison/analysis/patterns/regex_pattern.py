"""OS_Regex patterns: equivalent regular expressions where they are proven, else the walk of `osregex`. Pure.

Source: docs/protocol/decoding.md 3.2, 3.3; docs/decisions/008-pattern-engines.md.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from garrison.analysis.patterns import work_limit
from garrison.analysis.patterns.linear import Finder, compile_finder
from garrison.analysis.patterns.osregex_translation import (
    TranslatedRegex,
    first_members,
    leading_literal,
    longest_literal,
    translate,
)
from garrison.analysis.patterns.pattern import OSREGEX, Pattern
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.core import osregex
from garrison.core.osregex import OsRegexAlternative, OsRegexMatch, SearchGivenUp

DecodeAttempt = Callable[[bytes, int], re.Match[bytes] | None]
Begin = Callable[[bytes], re.Match[bytes] | None]


class LowerCaseCache:
    """Caches the last text in lower case, because dozens of patterns read the same log in a row."""

    __slots__ = ("_low", "_text")

    def __init__(self) -> None:
        self._text = self._low = b""

    def lowered(self, text: bytes) -> bytes:
        """Return the text in lower case."""
        if text is not self._text:
            self._text, self._low = text, text.lower()
        return self._low


LOWER_CASE: Final = LowerCaseCache()


class RegexPattern(Pattern):
    """An OS_Regex pattern."""

    def __init__(self, source: bytes) -> None:
        super().__init__(source, OSREGEX)
        self.alternatives = osregex.parse(source)
        self._has_groups = osregex.alternative_has_groups(self.alternatives)
        self._fits: Callable[[bytes], bool] | None = None
        self._plans: tuple[SearchPlan, ...] | None = None
        self._known_translations: tuple[TranslatedRegex, ...] | None = None
        self._long_finder: Finder | None = None
        self._is_finder_made = False

    def _translations(self) -> tuple[TranslatedRegex, ...]:
        if self._known_translations is None:
            self._known_translations = tuple([translate(alternative) for alternative in self.alternatives])
        return self._known_translations

    def test(self, subject: bytes) -> bool:
        fits = self._fits
        if fits is None:  # compiled at the first use, because most patterns of a ruleset are never used
            fits = self._fits = self._build_fast_test()
        return fits(subject)

    def _build_fast_test(self) -> Callable[[bytes], bool]:
        if any(not alternative.items and not alternative.at_end for alternative in self.alternatives):
            return lambda subject: True
        values = self.exact_values()
        if values is not None:
            return lambda subject: subject.lower() in values
        if all(translation.is_exact for translation in self._translations()):
            return self._build_exact_test()
        if all(translation.loose_source is not None for translation in self._translations()):
            return self._build_guarded_test()
        return self._slow_test

    def exact_values(self) -> frozenset[bytes] | None:
        """Return the matching texts in lower case if the pattern is a list of `^text$`, else None."""
        values: set[bytes] = set()
        for alternative in self.alternatives:
            if not (alternative.at_start and alternative.at_end and alternative.items):
                return None
            if any(item.kind > osregex.ONE or len(item.members) != 1 for item in alternative.items):
                return None
            if any(item.kind == osregex.PAREN for item in alternative.items):
                return None
            values.add(b"".join(bytes(item.members) for item in alternative.items))
        return frozenset(values)

    def _build_exact_test(self) -> Callable[[bytes], bool]:
        if len(self.alternatives) == 1:
            alternative = self.alternatives[0]
            literal = longest_literal(alternative)
            if len(literal) == len(alternative.items) and not alternative.at_end:
                if alternative.at_start:
                    return lambda subject: subject.lower().startswith(literal)
                return lambda subject: LOWER_CASE.lowered(subject).find(literal) >= 0
        search, find = re.compile(self._join_loose_expressions(), re.DOTALL).search, self._find_long

        def test(subject: bytes) -> bool:
            if len(subject) > work_limit.LONG_BYTES:
                return find(subject.lower()) >= 0
            return search(subject.lower()) is not None

        return test

    def _join_loose_expressions(self) -> bytes:
        return b"|".join(
            translation.loose_source
            for translation in self._translations()
            if translation.loose_source is not None
        )

    def _build_guarded_test(self) -> Callable[[bytes], bool]:
        search, find = re.compile(self._join_loose_expressions(), re.DOTALL).search, self._find_long
        slow = self._slow_test

        def test(subject: bytes) -> bool:
            if len(subject) > work_limit.OPEN_BYTES:
                return find(subject.lower()) >= 0 and slow(subject)
            return search(subject.lower()) is not None and slow(subject)

        return test

    def _find_long(self, low: bytes) -> int:
        """Return where any `loose` expression matches a long subject, -1 for nowhere, 0 if that is unknown."""
        if WORK_LIMIT.is_spent():
            WORK_LIMIT.cut()
            return -1
        if not self._is_finder_made:
            self._long_finder = compile_finder(self._join_loose_expressions())
            self._is_finder_made = True
        find = self._long_finder
        return find(low) if find is not None else 0

    def _slow_test(self, subject: bytes) -> bool:
        return self._search(subject, captures=False) is not None

    def find(self, subject: bytes) -> int | None:
        match = self._search(subject, captures=False)
        return None if match is None else match.last

    def extract(self, subject: bytes) -> OsRegexMatch | None:
        return self._search(subject, captures=True)

    def _search(self, subject: bytes, *, captures: bool) -> OsRegexMatch | None:
        low = LOWER_CASE.lowered(subject)
        plans = self._plans
        if plans is None:
            plans = self._plans = tuple(map(SearchPlan, self.alternatives, self._translations()))
        for plan in plans:
            start = plan.start_in(low)
            if start < 0:
                continue
            match = None
            if plan.attempt is not None:
                if plan.begin is not None:
                    begin = plan.begin(low, start)
                    if begin is None:
                        continue
                    start = begin.start()
                match = plan.attempt(low, start)
                if match is None and plan.is_exact:
                    continue
            if match is None or (plan.tail is not None and _is_short_tail(match, len(low))):
                walked = self._walk(plan, low, captures=captures)
                if walked is None:
                    continue
                return OsRegexMatch(
                    walked[0], osregex.extract_captures(subject, walked[1]) if captures else ()
                )
            spans = match.regs
            last = spans[0][1] - 1
            if plan.tail is not None:
                last = plan.tail.last(spans[-1][0], spans[-1][1], len(subject))
            if not captures:
                return OsRegexMatch(last)
            return OsRegexMatch(
                last, tuple([subject[start:end] for start, end in spans[1 : plan.groups + 1]])
            )
        return None

    def _walk(self, plan: SearchPlan, low: bytes, *, captures: bool) -> tuple[int, list[int]] | None:
        if plan.prefix and low.find(plan.literal) < 0:
            return None
        if len(low) > work_limit.OPEN_BYTES:
            if plan.first_position(low) < 0:
                return None
        elif plan.loose is not None and plan.loose(low) is None:
            return None
        try:
            return osregex.match_alternative(plan.alternative, low, captures=captures and self._has_groups)
        except SearchGivenUp:
            WORK_LIMIT.cut()
            return None

    def required(self) -> frozenset[bytes]:
        texts = frozenset(map(longest_literal, self.alternatives))
        return frozenset() if b"" in texts else texts

    def loose(self) -> bytes | None:
        if any(translation.loose_source is None for translation in self._translations()):
            return None
        return b"(?i:" + self._join_loose_expressions() + b")"

    def first_bytes(self) -> frozenset[int] | None:
        possible_bytes: frozenset[int] = frozenset()
        for alternative in self.alternatives:
            members = first_members(alternative)
            if members is None:
                return None
            possible_bytes |= members
        return possible_bytes


class SearchPlan:
    """The search for one alternative: `attempt` starts where `begin` matches. Open cases go to the walk.

    A subject without `literal` cannot match. The prefilter cannot replace this check, because it works on the whole log
    and on all alternatives together. An anchored alternative also needs `prefix` at the start of the subject.
    """

    __slots__ = (
        "_is_finder_made",
        "_is_literal_first",
        "_long_finder",
        "_loose_source",
        "alternative",
        "attempt",
        "begin",
        "groups",
        "is_exact",
        "literal",
        "loose",
        "prefix",
        "tail",
    )

    def __init__(self, alternative: OsRegexAlternative, translation: TranslatedRegex) -> None:
        strict, begin, loose = translation.strict(), translation.begin(), translation.loose()
        self.alternative = alternative
        self.is_exact = translation.is_exact
        self.literal = longest_literal(alternative)
        leading = leading_literal(alternative)
        self.prefix = leading if alternative.at_start else b""
        self._is_literal_first = leading == self.literal
        self.attempt: DecodeAttempt | None = None
        if strict is not None:
            self.attempt = strict.search if translation.is_exact else strict.match
        self.begin: DecodeAttempt | None = (
            begin.search if begin is not None and not translation.is_exact else None
        )
        self.loose: Begin | None = loose.search if loose is not None else None
        self.tail = translation.tail
        self.groups = alternative.groups
        self._loose_source = translation.loose_source
        self._long_finder: Finder | None = None
        self._is_finder_made = False

    def start_in(self, low: bytes) -> int:
        """Return a position before which no match begins; -1 if there is no match."""
        is_limited = self.is_exact and len(low) > work_limit.LONG_BYTES
        if self.prefix:
            if not low.startswith(self.prefix):
                return -1
            if not (is_limited and WORK_LIMIT.is_spent()):
                return 0
        place = low.find(self.literal)  # half the time of `in`, which first tries to read a number
        if place < 0:
            return -1
        if is_limited:
            return self.first_position(low)
        return place if self._is_literal_first else 0

    def first_position(self, low: bytes) -> int:
        """Return where `loose` matches a long subject, -1 for nowhere, 0 if that is unknown."""
        if WORK_LIMIT.is_spent():
            WORK_LIMIT.cut()
            return -1
        if not self._is_finder_made:
            self._long_finder = compile_finder(self._loose_source) if self._loose_source is not None else None
            self._is_finder_made = True
        find = self._long_finder
        return find(low) if find is not None else 0


def _is_short_tail(match: re.Match[bytes], length: int) -> bool:
    """Return True if a repeated class at the end matched at most one byte, at the end of the subject.

    The walk must decide these cases: the result depends on how it entered the repetition.
    """
    start, end = match.regs[-1]
    return end == length and end - start <= 1
