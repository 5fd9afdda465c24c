"""Analyzes past events with the present ruleset and with a changed one, and counts the differences. Pure.

                        ┌─▶ present rules, own memory ─┐
    event ─▶ decoders ──┤                              ├─▶ alerts by rule and day, samples of differences
                        └─▶ changed rules, own memory ─┘

Both analyzers are those of a running node. They take the time from the events, so composite rules count as they did
then. Each event is decoded once if both rulesets have the same decoders, and twice otherwise.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from garrison.analysis.compile import compile_pair
from garrison.analysis.event import Arrival, RuleInfo, Verdict
from garrison.analysis.explain import explain_rule
from garrison.analysis.program import Program, rule_paths
from garrison.analysis.run import Analyzer, Decoded, decoding_order
from garrison.analysis.source import Source
from garrison.analysis.trace import TracingAnalyzer
from garrison.core.log import printable
from garrison.history.rehearsal.changes import (
    ChangeSample,
    ComparedRule,
    NodeChanges,
    NodeRuleCounts,
    SampleKind,
)
from garrison.history.rehearsal.period import DAY_S, MAX_SAMPLE_CHARACTERS, MAX_SAMPLES, sample_event

MAX_WARM_UP_S = 6 * 3_600
"""Time before the period whose events fill the windows of composite rules. A note names longer windows."""
MAX_WATCHED = 100
"""Edited rules that get samples of missed events."""
MAX_REASON_CHARACTERS = 500
"""One line of reasons."""


class RulesetReplay:
    """One rehearsal on one node. Raises `RuleError` if a ruleset does not load.

    Events before `since` only fill the memory of the analyzers.
    """

    def __init__(
        self, present: Source, changed: Source, *, since: float, host_name: bytes, memory_bytes: int
    ) -> None:
        old, new = compile_pair(present, changed)
        self._old = Analyzer(old, host_name=host_name, memory_bytes=memory_bytes)
        self._new = Analyzer(new, host_name=host_name, memory_bytes=memory_bytes)
        self._tracer = TracingAnalyzer(new, host_name=host_name)
        self._since = since
        self._rules = _compare_rules(_rule_texts(old, present), _rule_texts(new, changed))
        self._sigma_ids = {info.id for program in (old, new) for info in program.sigma.rules.values()}
        self._watched = _find_edited_neighbors(
            new, [rule.info.id for rule in new.rules if self._rules[rule.info.id].is_edited]
        )
        self._outcomes: Counter[tuple[int, _Outcome, _Outcome]] = Counter()
        """Events by their day and by the outcomes of both rulesets."""
        self._samples: dict[tuple[int, SampleKind], list[ChangeSample]] = defaultdict(list)
        self._sample_characters = 0

    @property
    def warm_up_s(self) -> int:
        """The time before the period that can influence an alert in it, at most MAX_WARM_UP_S."""
        return min(MAX_WARM_UP_S, self._longest_memory_s())

    def _longest_memory_s(self) -> int:
        spans = []
        for program in (self._old.program, self._new.program):
            spans += [
                max(rule.ignore_s, rule.search.timeframe_s if rule.search else 0) for rule in program.rules
            ]
            spans += [rule.throttle.timeframe_s for rule in program.rules if rule.throttle]
            spans += [logic.timespan_s for logic in program.sigma.correlations.values()]
        return max(spans, default=0)

    def notes(self) -> list[str]:
        """Return the new warnings of the changed ruleset, and a line about events that took too long."""
        known = set(self._old.program.warnings)
        notes = [str(fault) for fault in self._new.program.warnings if fault not in known]
        if slow := self._new.state.unfinished:
            notes.insert(0, f"{slow} events took too long: some of their patterns counted as not matching")
        if cut := sum(sum(analyzer.state.table.forgotten.values()) for analyzer in (self._old, self._new)):
            notes.insert(
                0, f"The memory of detection dropped {cut} entries: rules that count may have missed alerts"
            )
        if (span_s := self._longest_memory_s()) > MAX_WARM_UP_S:
            notes.append(
                f"Some rules remember {span_s / 3600:.3g} hours, but only {MAX_WARM_UP_S // 3600} hours "
                "before the period were replayed: their alerts at its start may differ"
            )
        return notes

    def feed(self, arrivals: Sequence[Arrival]) -> None:
        """Analyze the next events, which are in the order of their arrival."""
        order = decoding_order(arrivals)
        first = _decode_events(self._old, arrivals, order)
        if self._old.program.decoders is self._new.program.decoders:
            second = [decoded_event and decoded_event.copy() for decoded_event in first]
        else:
            second = _decode_events(self._new, arrivals, order)
        verdicts = [
            self._old.apply_rules(decoded_event) if decoded_event else None for decoded_event in first
        ]
        for arrival, before, decoded in zip(arrivals, verdicts, second, strict=True):
            if before is None or decoded is None:
                continue  # no event for any ruleset, because only the decoders of modules refuse messages
            after = self._new.apply_rules(decoded)
            if arrival.at >= self._since:
                key = int(arrival.at // DAY_S), _to_outcome(before), _to_outcome(after)
                count = self._outcomes[key] = self._outcomes[key] + 1
                if count <= MAX_SAMPLES:
                    self._record_sample(arrival, before, after)

    def _record_sample(self, arrival: Arrival, before: Verdict, after: Verdict) -> None:
        """Keep the event for each rule that it concerns. The reasons need the memory as it is right after the event."""
        old, new = _to_outcome(before), _to_outcome(after)
        wanted = _diff_outcomes(old, new)
        if after.rule is not None:
            wanted += [(rule, "missed") for rule in self._watched.get(after.rule.id, ())]
        wanted = [key for key in wanted if len(self._samples[key]) < MAX_SAMPLES]
        if not wanted or self._sample_characters > MAX_SAMPLE_CHARACTERS:
            return
        trace, event = self._tracer.retrace(arrival, after, self._new.state.earlier), sample_event(arrival)
        for rule, kind in wanted:
            lines = _sigma_reasons(after) if rule in self._sigma_ids else explain_rule(after, trace, rule)
            reasons = tuple(printable(line, MAX_REASON_CHARACTERS) for line in lines)
            sample = ChangeSample(
                kind=kind,
                event=event,
                before=_matched_rule_ids(old),
                after=_matched_rule_ids(new),
                reasons=reasons,
            )
            self._samples[rule, kind].append(sample)
            self._sample_characters += len(event.log) + sum(map(len, reasons))

    def report(self) -> NodeChanges:
        """Return the counts of all rules that raised an alert or were edited."""
        before: dict[int, Counter[int]] = defaultdict(Counter)
        after: dict[int, Counter[int]] = defaultdict(Counter)
        differences, matches = Counter[tuple[int, SampleKind]](), Counter[int]()
        for (day, old, new), count in self._outcomes.items():
            for days, outcome in ((before, old), (after, new)):
                for rule in _alert_levels(outcome):
                    days[rule][day] += count
            differences.update(dict.fromkeys(_diff_outcomes(old, new), count))
            matches.update(dict.fromkeys(_matched_rule_ids(new), count))
        samples: dict[int, list[ChangeSample]] = defaultdict(list)
        for (rule, _), rule_samples in self._samples.items():
            samples[rule] += rule_samples
        return NodeChanges(
            alerts_before=sum(
                count * is_alert for (_, old, _), count in self._outcomes.items() for _, is_alert in old
            ),
            alerts_after=sum(
                count * is_alert for (_, _, new), count in self._outcomes.items() for _, is_alert in new
            ),
            rules=tuple(
                NodeRuleCounts(
                    rule=rule,
                    before=dict(before[rule.id]),
                    after=dict(after[rule.id]),
                    gained=differences[rule.id, "gained"],
                    lost=differences[rule.id, "lost"],
                    matches=matches[rule.id],
                    samples=tuple(samples[rule.id]),
                )
                for rule in self._rules.values()
                if rule.is_edited or rule.id in before or rule.id in after
            ),
        )


def find_change_warnings(present: Source, files: Mapping[str, bytes | None]) -> Iterator[str]:
    """Yield warnings about changed files that do not have the effect that their author expects."""
    known = {file.path: file.text for file in (*present.decoders, *present.rules)} | dict(present.lists)
    for path, content in files.items():
        if path not in known and content is None:
            yield f"{path} cannot be removed, because the ruleset has no such file."
        elif path not in known and path.startswith("etc/lists/"):
            yield f"{path} is a new list. The nodes load it only after you add it to <ruleset> in ossec.conf."
    if all(known.get(path) == content for path, content in files.items()):
        yield "The files do not differ from the present ruleset."


_Outcome = tuple[tuple[RuleInfo, bool], ...]
"""The verdicts of the rule tree and of the Sigma rules on one event, each with True if it raises an alert."""


def _to_outcome(verdict: Verdict) -> _Outcome:
    own = () if verdict.rule is None else ((verdict.rule, verdict.is_alert),)
    return own if verdict.sigma is None else own + _to_outcome(verdict.sigma)


def _sigma_reasons(verdict: Verdict) -> list[str]:
    matches = [match for rule, _ in _to_outcome(verdict) for match in rule.matches]
    lines = [
        f"Sigma rule {sigma_match.id} (level {sigma_match.level}) matches: {sigma_match.title}   {sigma_match.uuid}"
        for sigma_match in matches
    ]
    return lines or ["No Sigma rule matches."]


def _levels_by_rule_id(rule: RuleInfo) -> dict[int, int]:
    return {match.id: match.level for match in rule.matches} or {rule.id: rule.level}


def _matched_rule_ids(outcome: _Outcome) -> tuple[int, ...]:
    return tuple(number for rule, _ in outcome for number in _levels_by_rule_id(rule))


def _alert_levels(outcome: _Outcome) -> dict[int, int]:
    return {
        number: level
        for rule, is_alert in outcome
        if is_alert
        for number, level in _levels_by_rule_id(rule).items()
    }


def _diff_outcomes(before: _Outcome, after: _Outcome) -> list[tuple[int, SampleKind]]:
    old, new = _alert_levels(before), _alert_levels(after)
    return [
        (rule, "gained" if rule not in old else "lost" if rule not in new else "level")
        for rule in old | new
        if old.get(rule) != new.get(rule)
    ]


def _decode_events(
    analyzer: Analyzer, arrivals: Sequence[Arrival], order: Sequence[int]
) -> list[Decoded | None]:
    decoded: list[Decoded | None] = [None] * len(arrivals)
    for place in order:
        decoded[place] = analyzer.decode(arrivals[place])
    return decoded


class _WrittenRule(NamedTuple):
    info: RuleInfo
    definition: bytes
    is_silent: bool


def _rule_texts(program: Program, source: Source) -> dict[int, _WrittenRule]:
    """Return all rules by id. The text of a Sigma rule is its line in the set."""
    sigma, lines = program.sigma, {file.path: file.text.split(b"\n") for file in source.rules}
    rules = [
        _WrittenRule(info, lines[info.path][info.line - 1], uuid in sigma.silent)
        for uuid, info in sigma.rules.items()
    ]
    rules += [_WrittenRule(rule.info, rule.definition, rule.is_silent) for rule in program.rules]
    return {rule.info.id: rule for rule in rules}


def _compare_rules(old: dict[int, _WrittenRule], new: dict[int, _WrittenRule]) -> dict[int, ComparedRule]:
    return {
        number: ComparedRule(
            id=number,
            description=printable(rule.info.description),
            level_before=old[number].info.level if number in old else None,
            level_after=rule.info.level if number in new else None,
            is_edited=not rule.is_silent and (number not in old or old[number].definition != rule.definition),
        )
        for number, rule in (old | new).items()
    }


def _find_edited_neighbors(program: Program, edited: Sequence[int]) -> dict[int, set[int]]:
    """Map each rule to the edited rules whose parent it is or lies below: its events came close to these rules."""
    watched = set(edited[:MAX_WATCHED])
    paths = [[rule.info.id for rule in path] for path in rule_paths(program.all_roots())]
    children: dict[int, set[int]] = defaultdict(set)
    for path in paths:
        if path[-1] in watched and len(path) > 2:  # every event comes close to the child of a root
            children[path[-2]].add(path[-1])
    edited_by_rule: dict[int, set[int]] = defaultdict(set)
    for path in paths:
        for parent in children.keys() & path:
            edited_by_rule[path[-1]] |= children[parent].difference(path)
    return edited_by_rule
