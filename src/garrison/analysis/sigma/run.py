"""Tests an event against all Sigma rules. Pure, except for the given memory.

    event ─▶ records with their log sources ─▶ candidates of the index ─▶ tests ─▶ correlations ─▶ one verdict

Nothing here changes the event or the memory of the rule tree.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from garrison.analysis.event import Event, MitreMark, RuleInfo, Verdict
from garrison.analysis.modules.dispatch import DECODERS as MODULES
from garrison.analysis.patterns.prefilter import LogScanner
from garrison.analysis.sigma.correlation import CorrelationGroups
from garrison.analysis.sigma.index import FieldSearch
from garrison.analysis.sigma.program import SigmaProgram, SourceRules
from garrison.analysis.sigma.record import SigmaRecord

MAX_GROUPS: Final = 23
"""Rules that an alert names in `groups`. The format allows 1,023 bytes there, and each rule takes 43."""
MAX_COMBINATIONS: Final = 4_096
"""Cached combinations of rules."""


@dataclass(slots=True)
class SigmaMemory:
    """The state of Sigma rules between events. `fired` counts the matches of this hour by the rule's number."""

    groups: CorrelationGroups
    fired: dict[int, int] = field(default_factory=dict)


class SigmaMatcher:
    """Evaluates one program in one thread. `tries_all` ignores the index; the verdicts are the same."""

    def __init__(self, program: SigmaProgram, *, tries_all: bool = False) -> None:
        self._program = program
        self._module_readers = [reader for reader in program.readers if reader.reads_modules]
        self._tries_all = tries_all
        self._scanners: dict[FieldSearch, LogScanner] = {}
        self._combinations: dict[frozenset[str], RuleInfo] = {}

    def verdict(self, event: Event, memory: SigmaMemory) -> Verdict | None:
        """Return one verdict for all matching rules; None if no rule matches that raises alerts."""
        program = self._program
        matched: dict[str, SigmaRecord] = {}
        for reader in self._module_readers if event.queue in MODULES else program.readers:
            for record in reader.read(event):
                for source in record.sources:
                    rules = program.sources.get(source)
                    if rules is not None:
                        self._match(rules, record, matched)
        if not matched:
            return None
        if program.exceptions:
            matched = {uuid: record for uuid, record in matched.items() if not self._is_excepted(uuid, event)}
        for uuid, logic in program.correlations.items():
            if self._is_excepted(uuid, event):
                continue
            last = memory.groups.count(uuid, logic, matched, event)
            if last is not None:
                matched[uuid] = last
        alerting = frozenset(matched) - program.silent
        if not alerting:
            return None
        info = self._cached_combined_rule(alerting)
        for match in info.matches:
            memory.fired[match.id] = memory.fired.get(match.id, 0) + 1
        return Verdict(
            event=event,
            rule=info,
            description=info.description,
            fired_times=memory.fired[info.id],
            is_recorded=True,
            is_alert=info.is_logged,
            is_mailed=info.is_mailed,
        )

    def _is_excepted(self, uuid: str, event: Event) -> bool:
        return any(all(test(event) for test in tests) for tests in self._program.exceptions.get(uuid, ()))

    def _match(self, source: SourceRules, record: SigmaRecord, matched: dict[str, SigmaRecord]) -> None:
        rules = source.rules
        places: Sequence[int]
        if source.index is None or self._tries_all:
            places = range(len(rules))
        else:
            places = source.index.candidates(record, self._scanners)
        for place in places:
            uuid, test = rules[place]
            if uuid not in matched and test(record):
                matched[uuid] = record

    def _cached_combined_rule(self, uuids: frozenset[str]) -> RuleInfo:
        combined = self._combinations.get(uuids)
        if combined is None:
            if len(self._combinations) >= MAX_COMBINATIONS:
                self._combinations.clear()
            combined = self._combinations[uuids] = _combine_rules(
                [self._program.rules[uuid] for uuid in uuids]
            )
        return combined


def _combine_rules(rules: list[RuleInfo]) -> RuleInfo:
    """Return the rule with the highest level and then the lowest id, with the groups and techniques of all."""
    rules = sorted(rules, key=lambda rule: (-rule.level, rule.id))
    matches = tuple([rule.matches[0] for rule in rules])
    techniques = dict.fromkeys(
        [technique for rule in rules if rule.mitre is not None for technique in rule.mitre.ids]
    )
    return replace(
        rules[0],
        groups=rules[0].groups + "".join([f"sigma_{match.uuid}," for match in matches[:MAX_GROUPS]]).encode(),
        mitre=MitreMark(ids=tuple(techniques)) if techniques else None,
        matches=matches,
    )
