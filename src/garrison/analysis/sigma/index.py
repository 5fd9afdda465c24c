r"""Finds the few rules of one log source that a record can match. Pure.

    Image endswith \reg.exe  and  CommandLine contains (save or export)  and not ...
        demand 0:   image: \reg.exe|
        demand 1:   commandline: save, commandline: export

A demand is a set of texts of which at least one must occur. Each demand of each rule has one bit in a large integer.
One pass over each field sets the bits of the demands that it meets. A rule is a candidate if all its bits are set.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from garrison.analysis.patterns.pcre2_literals import required_literals
from garrison.analysis.patterns.prefilter import MAX_TEXT_BYTES, LogScanner, Prefilter
from garrison.analysis.sigma import model
from garrison.analysis.sigma.conditions import needles_of
from garrison.analysis.sigma.record import EDGE, SigmaRecord, field_key

MAX_DEMANDS: Final = 3
"""Indexed demands of one rule."""
MAX_PLAIN_SEARCHES: Final = 8
"""Texts of one field that are searched one by one."""

Demand = frozenset[tuple[bytes, bytes]]
"""Pairs of a field's key and a folded text."""


def requirements_of(formula: model.Formula) -> list[Demand]:
    """Return up to MAX_DEMANDS demands that every matching record meets, the most selective first."""
    if isinstance(formula, model.Conjunction):
        requirements = dict.fromkeys([demand for part in formula.parts for demand in requirements_of(part)])
        return sorted(requirements, key=_commonness)[:MAX_DEMANDS]
    if isinstance(formula, model.Disjunction):
        branches = [requirements_of(part) for part in formula.parts]
        if not all(branches):
            return []
        return [
            frozenset([pair for branch in branches for pair in branch[rank % len(branch)]])
            for rank in range(max(map(len, branches), default=0))
        ]
    if isinstance(formula, model.TextTest):
        return _make_requirement(formula.field, needles_of(formula))
    if isinstance(formula, model.RegexTest) and formula.pattern.isascii():
        return _make_requirement(formula.field, list(required_literals(formula.pattern.encode())))
    return []


def _make_requirement(field: str, texts: list[bytes]) -> list[Demand]:
    if not texts or any(not text or b"\0" in text for text in texts):
        return []
    key = field_key(field.encode())
    return [frozenset([(key, text) for text in texts])]


def _commonness(demand: Demand) -> float:
    """Estimate how often a demand is met: many and short texts occur in more events."""
    return sum(sorted([1 / len(text) ** 3 for _, text in demand]))


class FieldSearch:
    """All texts that rules demand of one field, each with the bits of its demands."""

    def __init__(self, key: bytes, bits_of: dict[bytes, int]) -> None:
        self.key = key
        self._whole: dict[bytes, int] = {}
        self._parts: list[tuple[bytes, int]] = []
        for text, bits in bits_of.items():
            if text.startswith(EDGE) and text.endswith(EDGE) and text != EDGE:
                self._whole[text[1:-1]] = bits
            else:
                self._parts.append((text[-MAX_TEXT_BYTES:], bits))
        self._prefilter: Prefilter | None = None
        if len(self._parts) > MAX_PLAIN_SEARCHES and Prefilter.is_available():
            self._prefilter = Prefilter([frozenset([text]) for text, _ in self._parts])

    def met_by(self, folded: bytes, scanners: dict[FieldSearch, LogScanner]) -> int:
        """Return the bits of the demands that the field meets. `scanners` holds the working memory of one thread."""
        met = 0
        if self._whole:
            for value in folded[1:-1].split(EDGE):
                if value in self._whole:
                    met |= self._whole[value]
        if self._prefilter is not None:
            scanner = scanners.get(self)
            if scanner is None:
                scanner = scanners[self] = self._prefilter.scanner()
            hits = scanner.scan(folded)
            if hits is not None:
                for number in hits:
                    met |= self._parts[number][1]
                return met
        for text, bits in self._parts:
            if folded.find(text) >= 0:
                met |= bits
        return met


class DemandIndex:
    """The index of some formulas. Demand `rank` of the formula at `place` has the bit `rank * count + place`."""

    def __init__(self, formulas: Sequence[model.Formula]) -> None:
        self._count = len(formulas)
        self._always_met = 0
        fields: dict[bytes, dict[bytes, int]] = {}
        for place, formula in enumerate(formulas):
            demands = requirements_of(formula)
            for rank in range(MAX_DEMANDS):
                bit = 1 << (rank * self._count + place)
                if rank >= len(demands):
                    self._always_met |= bit
                    continue
                for key, text in demands[rank]:
                    bits_of = fields.setdefault(key, {})
                    bits_of[text] = bits_of[text] | bit if text in bits_of else bit
        self._searches = [FieldSearch(key, bits_of) for key, bits_of in fields.items()]

    def candidates(self, record: SigmaRecord, scanners: dict[FieldSearch, LogScanner]) -> list[int]:
        """Return the places of the formulas whose demands the record meets."""
        met, values = self._always_met, record.values
        for search in self._searches:
            if search.key in values or not search.key:
                if bits := search.met_by(record.folded(search.key), scanners):
                    met |= bits
        left = met
        for rank in range(1, MAX_DEMANDS):
            left &= met >> (rank * self._count)
        places = []
        while left:
            place = left.bit_length() - 1
            places.append(place)
            left ^= 1 << place
        return places
