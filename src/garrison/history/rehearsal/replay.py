"""Analyzes past events with the present ruleset and with a changed one, and counts the differences. Pure.

                        ┌─▶ present rules, own memory ─┐
    event ─▶ decoders ──┤                              ├─▶ alerts by rule and day, samples of differences
                        └─▶ changed rules, own memory ─┘

Both sides detect as running nodes do (see `detector`). They take the time from the events, so composite rules count as
they did then. The core runs and counts the events, and passes on only the verdicts that may become samples.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from garrison.analysis.compile import compile_program
from garrison.analysis.event import INTEL, STARTER, Arrival, RuleInfo, Verdict
from garrison.analysis.explain import explain_outcome_for_rule
from garrison.analysis.modules.dispatch import DECODERS as MODULES
from garrison.analysis.native import Intel, Roster, Tally
from garrison.analysis.program import Program, Rule, map_rule_parents
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, is_set_member
from garrison.analysis.tables import has_same_decoding
from garrison.analysis.trace import Trace, TracingAnalyzer
from garrison.core.log import printable
from garrison.history.rehearsal.changes import (
    ChangeSample,
    ComparedRule,
    NodeChanges,
    NodeRuleCounts,
    SampleKind,
)
from garrison.history.rehearsal.detector import CLUSTER, Detector, MemoryAccess, Owners
from garrison.history.rehearsal.intel_needs import find_blocked_rules, list_lacking
from garrison.history.rehearsal.period import MAX_SAMPLE_CHARACTERS, MAX_SAMPLES, to_sample_event
from garrison.history.rehearsal.stored_verdicts import StoredVerdict, StoredVerdictCheck

MAX_WARM_UP_S = 6 * 3_600
"""The longest warm-up before a backtest's period.

Events from the warm-up are replayed only to fill the time windows of frequency rules.

A rule with a longer time window causes a warning.
"""
MAX_NEAR_MISS_RULES = 100
"""Maximum number of edited rules for which samples of nearly matching events are collected."""
MAX_REASON_CHARACTERS = 500
"""Maximum length of one line that explains a sample's result."""
REMEMBERING_QUEUES = frozenset("9p")
"""The decoders of rootcheck and of the configuration assessment remember an agent's earlier messages."""


class RulesetReplay:
    """Replays events through the current and the changed ruleset, and compares the alerts.

    Raises `RuleError` if a ruleset does not load.

    Events before `since` only warm up the correlation state of the analyzers.
    """

    def __init__(
        self,
        current: Source,
        changed: Source,
        *,
        since: float,
        host_name: bytes,
        memory_bytes: int,
        shares_detection: bool = True,
        ignores_each_agent: bool = False,
        intel: Intel | None = None,
        roster: Roster | None = None,
    ) -> None:
        self._roster = roster
        self._intel = intel = intel or Intel()
        self._programs = old, new = (compile_program(current), compile_program(changed))
        self._shares_detection, self._ignores_each_agent = shares_detection, ignores_each_agent
        self._analyzers: dict[str, list[Analyzer]] = {}
        """The analyzers of the present and of the changed ruleset, for each owner of memory."""
        self._detectors: dict[Owners, list[Detector]] = {}
        self.add_owner(CLUSTER, host_name, memory_bytes)
        self._tracer = TracingAnalyzer(new, host_name=host_name, intel=intel, roster=roster)
        self._rules = _compare_old_and_new_rules(
            _collect_rule_definitions(old, current), _collect_rule_definitions(new, changed)
        )
        self._starter_ids = {rule.info.id for rule in new.rules if rule.is_starter}
        self._intel_ids = {rule.info.id for rule in (*old.rules, *new.rules) if rule.is_intel}
        self._sigma_ids = {info.id for program in (old, new) for info in program.sigma.rules.values()}
        self._watched = _map_rules_to_near_miss_edited_rules(
            new, [rule.info.id for rule in new.rules if self._rules[rule.info.id].is_edited]
        )
        watched_ids = {rule for rule, edited in self._watched.items() if edited}
        self._tally = Tally(since, MAX_SAMPLES, watched_ids, decodes_once=has_same_decoding(old, new))
        self._unaffected = Counter[tuple[StoredVerdict, int]]()
        """The events without a replay, by their stored verdict and their day."""
        self._samples: dict[tuple[int, SampleKind], list[ChangeSample]] = defaultdict(list)
        self._sample_characters = 0
        has_same_base = (old.starter and old.starter.is_base) == (new.starter and new.starter.is_base)
        self.may_use_stored_verdicts = (
            has_same_base
            and (current.decoders, current.lists) == (changed.decoders, changed.lists)
            and not (self._sigma_ids or intel.has_feeds or intel.has_places)
        )
        """False if all events need a replay. The history lacks the verdicts of Sigma rules and of the layer `intel`."""
        self._stored_check: StoredVerdictCheck | None = None
        self._stored_outcomes: dict[StoredVerdict, tuple[_Outcome, _Outcome] | None] = {}

    def add_owner(self, name: str, host_name: bytes, memory_bytes: int) -> None:
        """Give a node an empty memory of its own, so that `Owners` may name it."""
        self._analyzers[name] = [
            Analyzer(
                program,
                host_name=host_name,
                memory_bytes=memory_bytes,
                intel=self._intel,
                roster=self._roster,
                shares=self._shares_detection,
                ignores_each_sender=self._ignores_each_agent,
            )
            for program in self._programs
        ]

    @property
    def warm_up_s(self) -> int:
        """The number of seconds of earlier events to replay before the period, so that frequency rules start with
        filled time windows.

        It is at most MAX_WARM_UP_S.
        """
        return min(MAX_WARM_UP_S, self._longest_rule_window_s())

    def _longest_rule_window_s(self) -> int:
        spans = []
        lacking = list_lacking(has_feeds=self._intel.has_feeds, has_places=self._intel.has_places)
        for program in self._programs:
            rules = set(program.rules) - find_blocked_rules(program, lacking)
            spans += [max(rule.ignore_s, rule.search.timeframe_s if rule.search else 0) for rule in rules]
            spans += [rule.throttle.timeframe_s for rule in rules if rule.throttle]
            spans += [logic.timespan_s for logic in program.sigma.correlations.values()]
        return max(spans, default=0)

    def list_warnings(self) -> list[str]:
        """Return the warnings of this backtest.

        They include new compile warnings of the changed ruleset, and any time limits that may have distorted
        the result.
        """
        old, new = self._programs
        old_warnings = set(old.warnings)
        warnings = [str(diagnostic) for diagnostic in new.warnings if diagnostic not in old_warnings]
        if slow := sum(analyzer.state.memory.unfinished for _, analyzer in self._analyzers.values()):
            warnings.insert(0, f"{slow} events took too long: some of their patterns counted as not matching")
        if old.reads_agents or new.reads_agents:
            warnings.append(
                "Rules saw the present groups and labels of the agents, not those at the time of each event"
            )
        if (span_s := self._longest_rule_window_s()) > MAX_WARM_UP_S:
            warnings.append(
                f"Some rules remember {span_s / 3600:.3g} hours, but only {MAX_WARM_UP_S // 3600} hours "
                "before the period were replayed: their alerts at its start may differ"
            )
        return warnings

    def list_memory_losses(self) -> list[str]:
        """Return a note if the memory of detection was full."""
        memories = [analyzer.state.memory for pair in self._analyzers.values() for analyzer in pair]
        cut = sum(sum(memory.count_evicted().values()) for memory in memories)
        note = f"The memory of detection dropped {cut} entries: rules that count may have missed alerts"
        return [note] if cut else []

    def feed(
        self, arrivals: Sequence[Arrival], owners: Owners | None = None, access: MemoryAccess = "open"
    ) -> None:
        """Analyze the next batch of events in order, with both rulesets. By default, one memory serves all events."""
        self._analyze(arrivals, owners or Owners(), access)

    def feed_without_memory(self, arrivals: Sequence[Arrival]) -> list[Arrival]:
        """Analyze the events that need the memory under neither ruleset, and return the others in their order."""
        return self._analyze(arrivals, Owners(), "refused")

    def is_unaffected(self, stored: StoredVerdict) -> bool:
        """Return True if the events with this verdict of the present ruleset need no replay."""
        if stored not in self._stored_outcomes:
            self._stored_outcomes[stored] = self._find_unchanged_outcomes(stored)
        return self._stored_outcomes[stored] is not None

    def count_unaffected(self, stored: StoredVerdict, day: int, count: int) -> None:
        """Count events of the period by their stored verdict, which `is_unaffected` has accepted."""
        self._unaffected[stored, day] += count

    def _find_unchanged_outcomes(self, stored: StoredVerdict) -> tuple[_Outcome, _Outcome] | None:
        if not self.may_use_stored_verdicts or (stored.rule_id and self._watched.get(stored.rule_id)):
            return None  # an event near an edited rule may become a sample
        self._stored_check = self._stored_check or StoredVerdictCheck(*self._programs)
        rules = self._stored_check.find_unchanged_rules(stored)
        if not rules:
            return None if rules is None else ([], [])
        old, new = ([([(rule.id, rule.level)], rule.level > 0 and rule.is_logged)] for rule in rules)
        return old, new

    def _get_detectors(self, owners: Owners) -> list[Detector]:
        if owners not in self._detectors:
            self._detectors[owners] = list(map(Detector, *(self._analyzers[name] for name in owners)))
        return self._detectors[owners]

    def _analyze(self, arrivals: Sequence[Arrival], owners: Owners, access: MemoryAccess) -> list[Arrival]:
        """Count the outcomes of the events, and return those that were left out because they need the memory."""
        detectors = self._get_detectors(owners)
        modules = {place: arrival for place, arrival in enumerate(arrivals) if arrival.queue in MODULES}
        refused = {
            place
            for place, arrival in modules.items()
            if access == "refused" and arrival.queue in REMEMBERING_QUEUES
        }
        prepared = {
            place: [None if place in refused else detector.analyzer.decode(arrival) for detector in detectors]
            for place, arrival in modules.items()
        }

        def record_sample(place: int, old: _Outcome, new: _Outcome, verdicts: list[Verdict]) -> None:
            self._record_sample_of_changed_alert(arrivals[place], old, new, verdicts, detectors[1])

        cores = [detector.core for detector in detectors]
        left_out = self._tally.replay(cores, arrivals, prepared, access, record_sample)
        return [arrivals[place] for place in sorted(refused.union(left_out))]

    def _record_sample_of_changed_alert(
        self, arrival: Arrival, old: _Outcome, new: _Outcome, verdicts: list[Verdict], detector: Detector
    ) -> None:
        """Store the event as a sample for each affected rule. `verdicts` are those of the changed ruleset.

        Call this method directly after analyzing the event, because the sample's explanation uses the analyzer's
        current correlation state.
        """
        sample_keys = _find_rules_with_changed_alerts(old, new)
        near = {
            rule: verdict
            for verdict in (*verdicts[0].further, verdicts[0])
            if verdict.rule is not None and not verdict.rule.matches
            for rule in self._watched.get(verdict.rule.id, ())
            if rule not in _matched_rule_ids(new)
        }
        sample_keys += [(rule, "missed") for rule in near]
        sample_keys = [key for key in sample_keys if len(self._samples[key]) < MAX_SAMPLES]
        if not sample_keys or self._sample_characters > MAX_SAMPLE_CHARACTERS:
            return
        event, traces = to_sample_event(arrival), dict[Verdict, Trace]()
        for rule, kind in sample_keys:
            if rule in self._sigma_ids:
                lines = _describe_sigma_matches(verdicts)
            elif rule in self._intel_ids:
                lines = _describe_intel_verdicts(verdicts)
            else:
                added = verdicts[0].find_further(STARTER) if rule in self._starter_ids else None
                nearest = near.get(rule, added or verdicts[0])
                verdict = _pick_explaining_verdict(rule, nearest, verdicts, detector)
                if verdict not in traces:
                    traces[verdict] = self._tracer.reconstruct_trace(
                        arrival, verdict, detector.count_correlated_events
                    )
                lines = explain_outcome_for_rule(verdict, traces[verdict], rule)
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

    def _list_counts(self) -> list[tuple[tuple[int, _Outcome, _Outcome], int]]:
        """Return the number of events for each day and pair of outcomes. A key may occur several times."""
        counts = self._tally.list_counts()
        for (stored, day), count in self._unaffected.items():
            outcomes = self._stored_outcomes[stored]
            assert outcomes is not None
            counts.append(((day, *outcomes), count))
        return counts

    def build_report(self) -> NodeChanges:
        """Return the counts of all rules that raised an alert or were edited."""
        before: dict[int, Counter[int]] = defaultdict(Counter)
        after: dict[int, Counter[int]] = defaultdict(Counter)
        differences, matches = Counter[tuple[int, SampleKind]](), Counter[int]()
        counts = self._list_counts()
        for (day, old, new), count in counts:
            for days, outcome in ((before, old), (after, new)):
                for rule in _matched_rule_ids([entry for entry in outcome if entry[1]]):
                    days[rule][day] += count
            differences.update(dict.fromkeys(_find_rules_with_changed_alerts(old, new), count))
            matches.update(dict.fromkeys(_matched_rule_ids(new), count))
        samples: dict[int, list[ChangeSample]] = defaultdict(list)
        for (rule, _), rule_samples in self._samples.items():
            samples[rule] += rule_samples
        return NodeChanges(
            alerts_before=sum(count * is_alert for (_, old, _), count in counts for _, is_alert in old),
            alerts_after=sum(count * is_alert for (_, _, new), count in counts for _, is_alert in new),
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
    changes_set = any(map(is_set_member, changed_files))  # a set brings its own lists
    for path, content in changed_files.items():
        if path not in current_files and content is None:
            yield f"{path} cannot be removed, because the ruleset has no such file."
        elif path not in current_files and path.startswith("etc/lists/") and not changes_set:
            yield f"{path} is a new list. The nodes load it only after you add it to <ruleset> in ossec.conf."
    if all(current_files.get(path) == content for path, content in changed_files.items()):
        yield "The files do not differ from the present ruleset."


_Outcome = list[tuple[list[tuple[int, int]], bool]]
"""The rules of each verdict on one event, by id and level, and True if it raises an alert. Only Sigma has several."""


def _pick_explaining_verdict(
    rule_id: int, nearest: Verdict, verdicts: list[Verdict], detector: Detector
) -> Verdict:
    """Return the rule's own verdict, else for a shared rule that of another shared rule, else `nearest`."""
    by_rule = {verdict.rule.id: verdict for verdict in verdicts if verdict.rule is not None}
    if rule_id in by_rule:
        return by_rule[rule_id]
    shared = [verdict for number, verdict in by_rule.items() if detector.is_shared(number)]
    return shared[0] if shared and detector.is_shared(rule_id) else nearest


def _describe_sigma_matches(verdicts: list[Verdict]) -> list[str]:
    matches = [match for verdict in verdicts if verdict.rule for match in verdict.rule.matches]
    lines = [
        f"Sigma rule {sigma_match.id} (level {sigma_match.level}) matches: {sigma_match.title}   {sigma_match.uuid}"
        for sigma_match in matches
    ]
    return lines or ["No Sigma rule matches."]


def _describe_intel_verdicts(verdicts: list[Verdict]) -> list[str]:
    lines = [
        f"Rule {verdict.rule.id} (level {verdict.level}) of the layer intel matches: {printable(verdict.description)}"
        for verdict in verdicts
        if verdict.layer == INTEL and verdict.rule
    ]
    return lines or ["No rule of the layer intel matches."]


def _matched_rule_ids(outcome: _Outcome) -> tuple[int, ...]:
    return tuple(number for rules, _ in outcome for number, _ in rules)


def _alert_levels_by_rule_id(outcome: _Outcome) -> dict[int, int]:
    return {number: level for rules, is_alert in outcome if is_alert for number, level in rules}


def _find_rules_with_changed_alerts(
    old_matches: _Outcome, new_matches: _Outcome
) -> list[tuple[int, SampleKind]]:
    old, new = _alert_levels_by_rule_id(old_matches), _alert_levels_by_rule_id(new_matches)
    return [
        (rule, "gained" if rule not in old else "lost" if rule not in new else "level")
        for rule in old | new
        if old.get(rule) != new.get(rule)
    ]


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
    parents = map_rule_parents(program.list_root_rules())
    children: dict[Rule, set[int]] = defaultdict(set)
    for rule in parents:
        if rule.info.id in watched:
            for parent in parents[rule]:
                if parents[parent]:  # every event comes close to the child of a root
                    children[parent].add(rule.info.id)
    edited_by_rule: dict[int, set[int]] = {}
    for rule in parents:
        above = (edited_by_rule[parent.info.id] for parent in parents[rule])
        edited_by_rule[rule.info.id] = children[rule].union(*above) - {rule.info.id}
    return edited_by_rule
