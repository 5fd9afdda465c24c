r"""Indexes Sigma rules by the strings that they require, to find the few rules that an event record can match. Pure.

    Image endswith \reg.exe  and  CommandLine contains (save or export)  and not ...
        demand 0:   image: \reg.exe|
        demand 1:   commandline: save, commandline: export

A demand (requirement) is a set of strings of which at least one must occur in the record. Each demand of each rule has
one bit in a large integer. One scan of each field sets the bits of the demands that the field satisfies. A rule is a
candidate if all its bits are set.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from garrison.analysis.patterns.pcre2_literals import required_literals
from garrison.analysis.patterns.prefilter import MAX_TEXT_BYTES, LogScanner, Prefilter
from garrison.analysis.sigma import model
from garrison.analysis.sigma.conditions import search_strings_for
from garrison.analysis.sigma.record import EDGE, SigmaRecord, normalize_field_name

MAX_DEMANDS: Final = 3
"""Maximum number of required string sets (demands) that are indexed per Sigma rule."""
MAX_PLAIN_SEARCHES: Final = 8
"""Maximum number of strings searched one by one in a field; Hyperscan is used for more."""

Demand = frozenset[tuple[bytes, bytes]]
"""A set of (field key, normalized string) pairs, of which at least one must occur in a record for a rule to match."""


def extract_required_string_sets(formula: model.Formula) -> list[Demand]:
    """Return the sets of strings that a Sigma condition requires, for indexing.

    A matching record contains at least one string from each set.

    At most MAX_DEMANDS sets are returned, the most selective first.
    """
    if isinstance(formula, model.Conjunction):
        requirements = dict.fromkeys(
            [demand for part in formula.parts for demand in extract_required_string_sets(part)]
        )
        return sorted(requirements, key=_estimate_match_frequency)[:MAX_DEMANDS]
    if isinstance(formula, model.Disjunction):
        branches = [extract_required_string_sets(part) for part in formula.parts]
        if not all(branches):
            return []
        return [
            frozenset([pair for branch in branches for pair in branch[rank % len(branch)]])
            for rank in range(max(map(len, branches), default=0))
        ]
    if isinstance(formula, model.TextTest):
        return _build_required_string_set(formula.field, search_strings_for(formula))
    if isinstance(formula, model.RegexTest) and formula.pattern.isascii():
        return _build_required_string_set(formula.field, list(required_literals(formula.pattern.encode())))
    return []


def _build_required_string_set(field: str, texts: list[bytes]) -> list[Demand]:
    if not texts or any(not text or b"\0" in text for text in texts):
        return []
    key = normalize_field_name(field.encode())
    return [frozenset([(key, text) for text in texts])]


def _estimate_match_frequency(required_strings: Demand) -> float:
    """Estimate how often events contain one of the required strings: more and shorter strings score higher."""
    return sum(sorted([1 / len(text) ** 3 for _, text in required_strings]))


class FieldSearch:
    """Searches one field for all strings that Sigma rules require in it.

    Each string maps to a bit mask that identifies the rule requirements which the string satisfies.
    """

    def __init__(self, key: bytes, bits_by_text: dict[bytes, int]) -> None:
        self.key = key
        self._whole: dict[bytes, int] = {}
        self._parts: list[tuple[bytes, int]] = []
        for text, bits in bits_by_text.items():
            if text.startswith(EDGE) and text.endswith(EDGE) and text != EDGE:
                self._whole[text[1:-1]] = bits
            else:
                self._parts.append((text[-MAX_TEXT_BYTES:], bits))
        self._prefilter: Prefilter | None = None
        if len(self._parts) > MAX_PLAIN_SEARCHES and Prefilter.is_available():
            self._prefilter = Prefilter([frozenset([text]) for text, _ in self._parts])

    def find_met_requirements(self, normalized_text: bytes, scanners: dict[FieldSearch, LogScanner]) -> int:
        """Search a field's text for the strings that Sigma rules require.

        Return a bit mask with one bit set for each satisfied requirement.

        `scanners` caches the Hyperscan scanners of the calling thread.
        """
        met = 0
        if self._whole:
            for value in normalized_text[1:-1].split(EDGE):
                if value in self._whole:
                    met |= self._whole[value]
        if self._prefilter is not None:
            scanner = scanners.get(self)
            if scanner is None:
                scanner = scanners[self] = self._prefilter.create_scanner()
            hits = scanner.scan(normalized_text)
            if hits is not None:
                for number in hits:
                    met |= self._parts[number][1]
                return met
        for text, bits in self._parts:
            if normalized_text.find(text) >= 0:
                met |= bits
        return met


class RequirementIndex:
    """Indexes Sigma conditions by their required strings, to find the few that a record can match.

    Each requirement has one bit in a mask. With `count` conditions, requirement number `rank` of the condition at
    `position` has bit `rank * count + position`.
    """

    def __init__(self, formulas: Sequence[model.Formula]) -> None:
        self._count = len(formulas)
        self._always_met = 0
        fields: dict[bytes, dict[bytes, int]] = {}
        for position, formula in enumerate(formulas):
            demands = extract_required_string_sets(formula)
            for rank in range(MAX_DEMANDS):
                bit = 1 << (rank * self._count + position)
                if rank >= len(demands):
                    self._always_met |= bit
                    continue
                for key, text in demands[rank]:
                    bits_by_text = fields.setdefault(key, {})
                    bits_by_text[text] = bits_by_text[text] | bit if text in bits_by_text else bit
        self._searches = [FieldSearch(key, bits_by_text) for key, bits_by_text in fields.items()]

    def find_candidate_rule_positions(
        self, record: SigmaRecord, scanners: dict[FieldSearch, LogScanner]
    ) -> list[int]:
        """Return the positions of the Sigma conditions that may match, because the record contains their required
        strings.
        """
        met, values = self._always_met, record.values
        for search in self._searches:
            if search.key in values or not search.key:
                if bits := search.find_met_requirements(record.normalized_text(search.key), scanners):
                    met |= bits
        left = met
        for rank in range(1, MAX_DEMANDS):
            left &= met >> (rank * self._count)
        positions = []
        while left:
            position = left.bit_length() - 1
            positions.append(position)
            left ^= 1 << position
        return positions
