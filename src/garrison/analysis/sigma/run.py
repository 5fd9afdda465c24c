"""Evaluates all Sigma rules against an event. Pure, except for the `SigmaMemory` state that the caller passes in.

    event ─▶ records with their log sources ─▶ candidates of the index ─▶ tests ─▶ correlations ─▶ one verdict

The evaluation changes neither the event nor the state of the XML rules.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from garrison.analysis.event import SIGMA, Event, MitreMark, RuleInfo, Verdict
from garrison.analysis.modules.dispatch import DECODERS as MODULES
from garrison.analysis.patterns.prefilter import LogScanner
from garrison.analysis.sigma.correlation import CorrelationGroups
from garrison.analysis.sigma.index import FieldSearch
from garrison.analysis.sigma.program import SigmaProgram, SourceRules
from garrison.analysis.sigma.record import SigmaRecord

MAX_GROUPS: Final = 23
"""Maximum number of Sigma rules listed in an alert's `groups`.

The format allows 1,023 bytes there, and each rule takes 43.
"""
MAX_COMBINATIONS: Final = 4_096
"""Size limit of the cache of merged rule metadata.

The cache has one entry for each set of Sigma rules that matched the same event.
"""


@dataclass(slots=True)
class SigmaMemory:
    """The state of Sigma rules between events. `fired` counts the matches of this hour by the rule's number."""

    groups: CorrelationGroups
    fired: dict[int, int] = field(default_factory=dict)


class SigmaMatcher:
    """Evaluates compiled Sigma rules against events, in one thread.

    `tries_all` bypasses the index; the verdicts are the same.
    """

    def __init__(self, program: SigmaProgram, *, tries_all: bool = False) -> None:
        self._program = program
        self._module_readers = [reader for reader in program.readers if reader.reads_modules]
        self._tries_all = tries_all
        self._correlated = frozenset(
            [rule.uuid for logic in program.correlations.values() for rule in logic.rules]
        )
        self._scanners: dict[FieldSearch, LogScanner] = {}
        self._combinations: dict[frozenset[str], RuleInfo] = {}

    def evaluate(self, event: Event, memory: SigmaMemory) -> Verdict | None:
        """Return one merged verdict for all Sigma rules that match the event; None if no alerting rule matches."""
        matched = self.find_matches(event)
        if not matched:
            return None
        self.count_correlations(event, matched, memory)
        return self.build_verdict(event, frozenset(matched), memory)

    def find_matches(self, event: Event) -> dict[str, SigmaRecord]:
        """Return the matching record of each rule that matches the event, by UUID. Correlations are left out."""
        program = self._program
        matched: dict[str, SigmaRecord] = {}
        for reader in self._module_readers if event.queue in MODULES else program.readers:
            for record in reader.read(event):
                for source in record.sources:
                    rules = program.sources.get(source)
                    if rules is not None:
                        self._add_matching_rules(rules, record, matched)
        if matched and program.exceptions:
            return {uuid: record for uuid, record in matched.items() if not self._is_suppressed(uuid, event)}
        return matched

    def is_correlated(self, matched: dict[str, SigmaRecord]) -> bool:
        """Return True if a correlation counts one of the `matched` rules."""
        return not self._correlated.isdisjoint(matched)

    def count_correlations(
        self, event: Event, matched: dict[str, SigmaRecord], memory: SigmaMemory
    ) -> frozenset[str]:
        """Count the event, and return the UUIDs of the correlations that fire. They are added to `matched` too."""
        fired: list[str] = []
        for uuid, logic in self._program.correlations.items():
            if self._is_suppressed(uuid, event):
                continue
            last = memory.groups.count_event(uuid, logic, matched, event)
            if last is not None:
                matched[uuid] = last
                fired.append(uuid)
        return frozenset(fired)

    def build_verdict(
        self, event: Event, rule_uuids: frozenset[str], memory: SigmaMemory, shows_evidence: bool = False
    ) -> Verdict | None:
        """Return one verdict for these rules; None if none of them alerts. The evidence is the last correlation's."""
        alerting = rule_uuids - self._program.silent
        if not alerting:
            return None
        info = self._get_merged_rule_metadata(alerting)
        for match in info.matches:
            memory.fired[match.id] = memory.fired.get(match.id, 0) + 1
        evidence = memory.groups.evidence[::-1] if shows_evidence else []
        verdict = Verdict(
            event=event,
            rule=info,
            description=info.description,
            fired_times=memory.fired[info.id],
            is_recorded=True,
            is_alert=info.is_logged,
            is_mailed=info.is_mailed,
            previous=tuple([item[2] for item in evidence]),
        )
        verdict.layer, verdict.is_added = SIGMA, True
        verdict.counted_senders = tuple([item[1] for item in evidence])
        verdict.log_span_s = memory.groups.log_span_s if shows_evidence else 0
        return verdict

    def _is_suppressed(self, rule_uuid: str, event: Event) -> bool:
        return any(
            all(test(event) for test in tests) for tests in self._program.exceptions.get(rule_uuid, ())
        )

    def _add_matching_rules(
        self, source_rules: SourceRules, record: SigmaRecord, records_by_matched_rule: dict[str, SigmaRecord]
    ) -> None:
        rules = source_rules.rules
        positions: Sequence[int]
        if source_rules.index is None or self._tries_all:
            positions = range(len(rules))
        else:
            positions = source_rules.index.find_candidate_rule_positions(record, self._scanners)
        for position in positions:
            uuid, test = rules[position]
            if uuid not in records_by_matched_rule and test(record):
                records_by_matched_rule[uuid] = record

    def _get_merged_rule_metadata(self, rule_uuids: frozenset[str]) -> RuleInfo:
        combined = self._combinations.get(rule_uuids)
        if combined is None:
            if len(self._combinations) >= MAX_COMBINATIONS:
                self._combinations.clear()
            combined = self._combinations[rule_uuids] = _combine_rules(
                [self._program.rules[uuid] for uuid in rule_uuids]
            )
        return combined


def _combine_rules(rules: list[RuleInfo]) -> RuleInfo:
    """Merge the Sigma rules that matched one event into one rule for the alert.

    The rule with the highest level is the base; the lowest id breaks ties. The groups and ATT&CK techniques of all
    rules are added.
    """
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
