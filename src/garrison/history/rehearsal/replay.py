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

from garrison.analysis.compile import compile_ruleset_pair
from garrison.analysis.event import Arrival, RuleInfo, Verdict
from garrison.analysis.explain import explain_outcome_for_rule
from garrison.analysis.program import Program, rule_paths
from garrison.analysis.run import Analyzer, DecodedEvent, decoding_order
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
from garrison.history.rehearsal.period import DAY_S, MAX_SAMPLE_CHARACTERS, MAX_SAMPLES, to_sample_event

MAX_WARM_UP_S = 6 * 3_600
"""The longest warm-up before a backtest's period.

Events from the warm-up are replayed only to fill the time windows of frequency rules.

A rule with a longer time window causes a warning.
"""
MAX_NEAR_MISS_RULES = 100
"""Maximum number of edited rules for which samples of nearly matching events are collected."""
MAX_REASON_CHARACTERS = 500
"""Maximum length of one line that explains a sample's result."""


class RulesetReplay:
    """Replays one node's events through the current and the changed ruleset, and compares the alerts.

    Raises `RuleError` if a ruleset does not load.

    Events before `since` only warm up the correlation state of the analyzers.
    """

    def __init__(
        self, current: Source, changed: Source, *, since: float, host_name: bytes, memory_bytes: int
    ) -> None:
        old, new = compile_ruleset_pair(current, changed)
        self._old = Analyzer(old, host_name=host_name, memory_bytes=memory_bytes)
        self._new = Analyzer(new, host_name=host_name, memory_bytes=memory_bytes)
        self._tracer = TracingAnalyzer(new, host_name=host_name)
        self._since = since
        self._rules = _compare_old_and_new_rules(
            _collect_rule_definitions(old, current), _collect_rule_definitions(new, changed)
        )
        self._sigma_ids = {info.id for program in (old, new) for info in program.sigma.rules.values()}
        self._watched = _map_rules_to_near_miss_edited_rules(
            new, [rule.info.id for rule in new.rules if self._rules[rule.info.id].is_edited]
        )
        self._outcomes: Counter[tuple[int, _Outcome, _Outcome]] = Counter()
        """Event counts, keyed by day and by the outcome under each ruleset."""
        self._samples: dict[tuple[int, SampleKind], list[ChangeSample]] = defaultdict(list)
        self._sample_characters = 0

    @property
    def warm_up_s(self) -> int:
        """The number of seconds of earlier events to replay before the period, so that frequency rules start with
        filled time windows.

        It is at most MAX_WARM_UP_S.
        """
        return min(MAX_WARM_UP_S, self._longest_rule_window_s())

    def _longest_rule_window_s(self) -> int:
        spans = []
        for program in (self._old.program, self._new.program):
            spans += [
                max(rule.ignore_s, rule.search.timeframe_s if rule.search else 0) for rule in program.rules
            ]
            spans += [rule.throttle.timeframe_s for rule in program.rules if rule.throttle]
            spans += [logic.timespan_s for logic in program.sigma.correlations.values()]
        return max(spans, default=0)

    def list_warnings(self) -> list[str]:
        """Return the warnings of this backtest.

        They include new compile warnings of the changed ruleset, and any time or memory limits that may have distorted
        the result.
        """
        old_warnings = set(self._old.program.warnings)
        warnings = [
            str(diagnostic) for diagnostic in self._new.program.warnings if diagnostic not in old_warnings
        ]
        if slow := self._new.state.unfinished:
            warnings.insert(0, f"{slow} events took too long: some of their patterns counted as not matching")
        if cut := sum(sum(analyzer.state.table.forgotten.values()) for analyzer in (self._old, self._new)):
            warnings.insert(
                0, f"The memory of detection dropped {cut} entries: rules that count may have missed alerts"
            )
        if (span_s := self._longest_rule_window_s()) > MAX_WARM_UP_S:
            warnings.append(
                f"Some rules remember {span_s / 3600:.3g} hours, but only {MAX_WARM_UP_S // 3600} hours "
                "before the period were replayed: their alerts at its start may differ"
            )
        return warnings

    def feed(self, arrivals: Sequence[Arrival]) -> None:
        """Analyze the next batch of events, in arrival order, with both rulesets."""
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
                key = (
                    int(arrival.at // DAY_S),
                    _list_matched_rules_with_alert_flag(before),
                    _list_matched_rules_with_alert_flag(after),
                )
                count = self._outcomes[key] = self._outcomes[key] + 1
                if count <= MAX_SAMPLES:
                    self._record_sample_of_changed_alert(arrival, before, after)

    def _record_sample_of_changed_alert(
        self, arrival: Arrival, old_verdict: Verdict, new_verdict: Verdict
    ) -> None:
        """Store the event as a sample for each affected rule.

        Call this method directly after analyzing the event, because the sample's explanation uses the analyzer's
        current correlation state.
        """
        old, new = (
            _list_matched_rules_with_alert_flag(old_verdict),
            _list_matched_rules_with_alert_flag(new_verdict),
        )
        sample_keys = _find_rules_with_changed_alerts(old, new)
        if new_verdict.rule is not None:
            sample_keys += [(rule, "missed") for rule in self._watched.get(new_verdict.rule.id, ())]
        sample_keys = [key for key in sample_keys if len(self._samples[key]) < MAX_SAMPLES]
        if not sample_keys or self._sample_characters > MAX_SAMPLE_CHARACTERS:
            return
        trace, event = (
            self._tracer.reconstruct_trace(arrival, new_verdict, self._new.state.earlier),
            to_sample_event(arrival),
        )
        for rule, kind in sample_keys:
            lines = (
                _describe_sigma_matches(new_verdict)
                if rule in self._sigma_ids
                else explain_outcome_for_rule(new_verdict, trace, rule)
            )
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

    def build_report(self) -> NodeChanges:
        """Return the counts of all rules that raised an alert or were edited."""
        before: dict[int, Counter[int]] = defaultdict(Counter)
        after: dict[int, Counter[int]] = defaultdict(Counter)
        differences, matches = Counter[tuple[int, SampleKind]](), Counter[int]()
        for (day, old, new), count in self._outcomes.items():
            for days, outcome in ((before, old), (after, new)):
                for rule in _alert_levels_by_rule_id(outcome):
                    days[rule][day] += count
            differences.update(dict.fromkeys(_find_rules_with_changed_alerts(old, new), count))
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


def find_ineffective_change_warnings(
    current_ruleset: Source, changed_files: Mapping[str, bytes | None]
) -> Iterator[str]:
    """Yield a warning for each ruleset change that would have no effect.

    Examples are removing a file that does not exist, or adding a CDB list that `ossec.conf` does not load.
    """
    current_files = {
        file.path: file.text for file in (*current_ruleset.decoders, *current_ruleset.rules)
    } | dict(current_ruleset.lists)
    for path, content in changed_files.items():
        if path not in current_files and content is None:
            yield f"{path} cannot be removed, because the ruleset has no such file."
        elif path not in current_files and path.startswith("etc/lists/"):
            yield f"{path} is a new list. The nodes load it only after you add it to <ruleset> in ossec.conf."
    if all(current_files.get(path) == content for path, content in changed_files.items()):
        yield "The files do not differ from the present ruleset."


_Outcome = tuple[tuple[RuleInfo, bool], ...]
"""The verdicts of the rule tree and of the Sigma rules on one event, each with True if it raises an alert."""


def _list_matched_rules_with_alert_flag(verdict: Verdict) -> _Outcome:
    outcome = () if verdict.rule is None else ((verdict.rule, verdict.is_alert),)
    return outcome if verdict.sigma is None else outcome + _list_matched_rules_with_alert_flag(verdict.sigma)


def _describe_sigma_matches(verdict: Verdict) -> list[str]:
    matches = [match for rule, _ in _list_matched_rules_with_alert_flag(verdict) for match in rule.matches]
    lines = [
        f"Sigma rule {sigma_match.id} (level {sigma_match.level}) matches: {sigma_match.title}   {sigma_match.uuid}"
        for sigma_match in matches
    ]
    return lines or ["No Sigma rule matches."]


def _levels_by_rule_id(rule: RuleInfo) -> dict[int, int]:
    return {match.id: match.level for match in rule.matches} or {rule.id: rule.level}


def _matched_rule_ids(outcome: _Outcome) -> tuple[int, ...]:
    return tuple(number for rule, _ in outcome for number in _levels_by_rule_id(rule))


def _alert_levels_by_rule_id(outcome: _Outcome) -> dict[int, int]:
    return {
        number: level
        for rule, is_alert in outcome
        if is_alert
        for number, level in _levels_by_rule_id(rule).items()
    }


def _find_rules_with_changed_alerts(
    old_matches: _Outcome, new_matches: _Outcome
) -> list[tuple[int, SampleKind]]:
    old, new = _alert_levels_by_rule_id(old_matches), _alert_levels_by_rule_id(new_matches)
    return [
        (rule, "gained" if rule not in old else "lost" if rule not in new else "level")
        for rule in old | new
        if old.get(rule) != new.get(rule)
    ]


def _decode_events(
    analyzer: Analyzer, arrivals: Sequence[Arrival], decoding_indexes: Sequence[int]
) -> list[DecodedEvent | None]:
    decoded: list[DecodedEvent | None] = [None] * len(arrivals)
    for index in decoding_indexes:
        decoded[index] = analyzer.decode(arrivals[index])
    return decoded


class _WrittenRule(NamedTuple):
    info: RuleInfo
    definition: bytes
    is_silent: bool


def _collect_rule_definitions(program: Program, source: Source) -> dict[int, _WrittenRule]:
    """Return the source text and metadata of every rule, by rule id. A Sigma rule's text is its line in the rule file."""
    sigma, lines = program.sigma, {file.path: file.text.split(b"\n") for file in source.rules}
    rules = [
        _WrittenRule(info, lines[info.path][info.line - 1], uuid in sigma.silent)
        for uuid, info in sigma.rules.items()
    ]
    rules += [_WrittenRule(rule.info, rule.definition, rule.is_silent) for rule in program.rules]
    return {rule.info.id: rule for rule in rules}


def _compare_old_and_new_rules(
    old_rules: dict[int, _WrittenRule], new_rules: dict[int, _WrittenRule]
) -> dict[int, ComparedRule]:
    return {
        number: ComparedRule(
            id=number,
            description=printable(rule.info.description),
            level_before=old_rules[number].info.level if number in old_rules else None,
            level_after=rule.info.level if number in new_rules else None,
            is_edited=not rule.is_silent
            and (number not in old_rules or old_rules[number].definition != rule.definition),
        )
        for number, rule in (old_rules | new_rules).items()
    }


def _map_rules_to_near_miss_edited_rules(
    program: Program, edited_rule_ids: Sequence[int]
) -> dict[int, set[int]]:
    """Return a map from each rule ID to the edited rules that an event almost matched if it ended at that rule.

    An edited rule counts as almost matched if the event matched its parent, but not the edited rule itself.
    """
    watched = set(edited_rule_ids[:MAX_NEAR_MISS_RULES])
    paths = [[rule.info.id for rule in path] for path in rule_paths(program.list_root_rules())]
    children: dict[int, set[int]] = defaultdict(set)
    for path in paths:
        if path[-1] in watched and len(path) > 2:  # every event comes close to the child of a root
            children[path[-2]].add(path[-1])
    edited_by_rule: dict[int, set[int]] = defaultdict(set)
    for path in paths:
        for parent in children.keys() & path:
            edited_by_rule[path[-1]] |= children[parent].difference(path)
    return edited_by_rule
