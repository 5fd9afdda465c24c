"""Traces one event: the decoders and rules that were tried, and the conditions that failed. Pure and slow.

    analyzer = TracingAnalyzer(program, host_name=b"gate", is_log_test=True)
    verdict, trace = analyzer.analyze_traced(arrival)

The verdicts are those of `Analyzer`. Prefilters and indexes are disabled: all decoders and rules are tried in the
specified order.
Source: docs/protocol/rules.md 4 (order of trial); docs/protocol/alerts.md 8.4 (texts of `format_debug_lines`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from garrison.analysis.decoders.decode import DecodeAttempt, EventDecoder
from garrison.analysis.event import STARTER, Arrival, Event, Verdict
from garrison.analysis.memory_table import DEFAULT_BYTES
from garrison.analysis.modules.dispatch import DECODERS as MODULES
from garrison.analysis.patterns.languages import Pattern
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.analysis.program import (
    DecoderForest,
    DecoderNode,
    Program,
    Rule,
    RuleNode,
    Search,
    StarterLayer,
    find_ancestors,
    map_rule_parents,
)
from garrison.analysis.rules import conditions
from garrison.analysis.run import Analyzer, DecodedEvent, RuleWalk
from garrison.analysis.state import State


@dataclass(frozen=True, slots=True, kw_only=True)
class DecoderTry:
    """Trace record of one decoder pattern that was tried on an event.

    `option` is `program_name`, `prematch` or `regex`.
    """

    decoder: DecoderNode
    option: str
    text: bytes
    fits: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleRefusal:
    """Trace record of the rule condition that an event failed.

    `option` is the XML element's name, `text` is the expected value, and `value` is the event's value (None if absent).
    """

    option: str
    text: bytes = b""
    value: bytes | None = None
    line: int = 0
    negated: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class CounterState:
    """Progress of a composite rule: `seen` of `needed` events within `timeframe_s`."""

    seen: int
    needed: int
    timeframe_s: int


@dataclass(slots=True, kw_only=True)
class RuleTry:
    """Trace record of one rule that was tried, at `depth` in the rule tree.

    `refusal` is the failed condition, or None if the rule matched.
    """

    rule: Rule
    depth: int
    has_children: bool
    refusal: RuleRefusal | None = None
    count: CounterState | None = None


@dataclass(slots=True)
class Trace:
    """The decoders and rules that were tried for one event, in order.

    `starter` has those of the starter layer, if the event has a rule in the first layer.
    """

    decoders: list[DecoderTry] = field(default_factory=list)
    rules: list[RuleTry] = field(default_factory=list)
    starter: Trace | None = None


class TracingAnalyzer(Analyzer):
    """An analyzer that records every decoder and rule that it tries."""

    def __init__(
        self,
        program: Program,
        *,
        host_name: bytes,
        memory_bytes: int = DEFAULT_BYTES,
        is_log_test: bool = False,
        state: State | None = None,
    ) -> None:
        super().__init__(
            program,
            host_name=host_name,
            memory_bytes=memory_bytes,
            is_log_test=is_log_test,
            tries_all=True,
            state=state,
        )
        self._tracing = _TracedDecoding(program.decoders)
        self._decoding = self._tracing
        self._starter_tracing = (
            _TracedDecoding(program.starter.decoders) if program.starter else self._tracing
        )
        self._starter_decoding = self._starter_tracing
        self._trace = Trace()
        self._parents: dict[Rule, list[Rule]] = {}
        """The parents of each rule; filled by `reconstruct_trace`."""

    def analyze_traced(self, raw_event: Arrival) -> tuple[Verdict | None, Trace]:
        """Analyze a raw event, and return the verdict with a trace of the decoders and rules that were tried."""
        trace = self._trace = self._tracing.trace = self._starter_tracing.trace = Trace()
        return self.analyze(raw_event), trace

    def reconstruct_trace(
        self, raw_event: Arrival, verdict: Verdict, count_earlier_events: Callable[[Rule, Event], int]
    ) -> Trace:
        """Rebuild the trace for an event that another analyzer with the same ruleset has just analyzed.

        `count_earlier_events` returns the events that a composite rule counts in that analyzer's memory.

        A stateful condition counts as true if its rule is on the path to the verdict's rule.
        """
        program = self.program
        self._parents = self._parents or map_rule_parents(program.list_root_rules())
        trace = self._tracing.trace = self._starter_tracing.trace = Trace()
        decoded = self.decode(raw_event)
        WORK_LIMIT.begin_event()
        if (
            decoded is not None
            and decoded.event.decoder != verdict.event.decoder
            and raw_event.queue not in MODULES
        ):
            self._decode_raw_event(raw_event, self._starter_decoding)
        path_rules = find_ancestors(
            self._parents, [rule for rule in self._parents if rule.info is verdict.rule]
        )
        walk = _RetracedWalk(self, verdict.event, trace, path_rules, count_earlier_events)
        is_starter = verdict.is_added and verdict.layer == STARTER
        for root in program.starter.roots if program.starter and is_starter else program.list_root_rules():
            if root.rule.category == verdict.event.category and walk.find_matching_rule(root) is not None:
                break
        WORK_LIMIT.end_event()
        return trace

    def _judge_starter_layer(
        self, layer: StarterLayer, first_decoded: DecodedEvent, first_rule: Rule | None
    ) -> Verdict:
        if first_rule is not None:
            self._trace.starter = self._starter_tracing.trace = Trace()
            self._trace = self._starter_tracing.trace
        return super()._judge_starter_layer(layer, first_decoded, first_rule)

    def create_rule_tree_search(
        self, event: Event, matched_decoder: DecoderNode | None, prefilter_hits: set[int] | None
    ) -> RuleWalk:
        return _TracedWalk(self, event, matched_decoder, self._trace)


class _TracedDecoding(EventDecoder):
    def __init__(self, forest: DecoderForest) -> None:
        super().__init__(forest)
        self.trace = Trace()

    def create_decode_attempt(
        self, event: Event, prefilter_hits: set[int] | None, follows_byte: bool
    ) -> DecodeAttempt:
        return _TracedAttempt(event, prefilter_hits, follows_byte, self.trace)


class _TracedAttempt(DecodeAttempt):
    __slots__ = ("_trace",)

    def __init__(self, event: Event, hits: set[int] | None, follows_byte: bool, trace: Trace) -> None:
        super().__init__(event, hits, follows_byte)
        self._trace = trace

    def _add_decoder_attempt_to_trace(
        self, node: DecoderNode, element_name: str, pattern_text: bytes, is_match: bool
    ) -> None:
        self._trace.decoders.append(
            DecoderTry(decoder=node, option=element_name, text=pattern_text, fits=is_match)
        )

    def match_root(self, root: DecoderNode) -> bool:
        fits = super().match_root(root)
        option, pattern = "prematch", root.prematch
        if pattern is None:
            option, pattern = "program_name", root.program_name
        self._add_decoder_attempt_to_trace(root, option, pattern.source if pattern is not None else b"", fits)
        return fits

    def match_child_prematch(self, child: DecoderNode, prematch: Pattern, root_match_end: int) -> int | None:
        end = super().match_child_prematch(child, prematch, root_match_end)
        self._add_decoder_attempt_to_trace(child, "prematch", prematch.source, end is not None)
        return end

    def extract_regex_fields(self, node: DecoderNode, start: int) -> int | None:
        end = super().extract_regex_fields(node, start)
        assert node.regex is not None
        self._add_decoder_attempt_to_trace(node, "regex", node.regex.source, end is not None)
        return end


class _TracedWalk(RuleWalk):
    __slots__ = ("_depth", "_trace", "_tracing")

    def __init__(
        self, analyzer: TracingAnalyzer, event: Event, node: DecoderNode | None, trace: Trace
    ) -> None:
        super().__init__(analyzer, event, node, None)
        self._tracing = analyzer
        self._trace = trace
        self._depth = -1

    def find_matching_rule(self, node: RuleNode) -> Rule | None:
        rule = node.rule
        attempt = RuleTry(rule=rule, depth=self._depth + 1, has_children=bool(node.children))
        self._trace.rules.append(attempt)
        attempt.refusal = self._find_failed_condition(rule)
        if attempt.refusal is not None:
            return None
        if rule.search is not None:
            attempt.count = self._get_frequency_progress(rule.search, rule)
        self._depth += 1
        attempt.refusal = self._pick_likely_failing_condition(rule)
        try:
            return super().find_matching_rule(node)
        finally:
            self._depth -= 1

    def passes_stateful_conditions(self, rule: Rule) -> bool:
        holds = super().passes_stateful_conditions(rule)
        if holds:
            attempt = next(tried for tried in reversed(self._trace.rules) if tried.rule is rule)
            attempt.refusal = None
        return holds

    def _find_failed_condition(self, rule: Rule) -> RuleRefusal | None:
        event = self._event
        if rule.decoded_as is not None and rule.decoded_as != self._name:
            return RuleRefusal(
                option="decoded_as", text=rule.decoded_as, value=self._name, line=rule.info.line
            )
        for condition in rule.conditions:
            if not condition.test(event):
                subject = condition.subject
                value = None if subject is None else conditions.condition_subject_getter(subject)(event)
                return RuleRefusal(
                    option=condition.option,
                    text=condition.text,
                    value=value,
                    line=condition.line,
                    negated=condition.negated,
                )
        return None

    def _get_frequency_progress(self, search: Search, rule: Rule) -> CounterState:
        seen = self._tracing.state.earlier.count_correlated_events(search, rule.info.level, self._event)
        return CounterState(seen=seen + 1, needed=search.needed + 2, timeframe_s=search.timeframe_s)

    def _pick_likely_failing_condition(self, rule: Rule) -> RuleRefusal | None:
        """Return the condition that the trace names as the cause if the rule does not match: `list`, `if_fts`,
        `check_diff` or `frequency`.

        Return None if there is no such candidate.

        `passes_stateful_conditions` removes this entry from the trace if all stateful conditions pass.
        """
        line = rule.info.line
        if not all(lookup(self._event) for lookup in rule.lookups):
            return RuleRefusal(option="list", line=line)
        if rule.asks_first_seen:
            return RuleRefusal(option="if_fts", line=line)
        if rule.keeps_difference:
            return RuleRefusal(option="check_diff", line=line)
        return RuleRefusal(option="frequency", line=line) if rule.search is not None else None


class _RetracedWalk(_TracedWalk):
    __slots__ = ("_count_earlier_events", "_path_rules")

    def __init__(
        self,
        analyzer: TracingAnalyzer,
        event: Event,
        trace: Trace,
        path_rules: set[Rule],
        count_earlier_events: Callable[[Rule, Event], int],
    ) -> None:
        super().__init__(analyzer, event, None, trace)
        self._path_rules = path_rules
        self._count_earlier_events = count_earlier_events

    def passes_stateful_conditions(self, rule: Rule) -> bool:
        attempt = self._trace.rules[-1]
        if rule in self._path_rules:
            attempt.refusal = None
        return attempt.refusal is None

    def _get_frequency_progress(self, search: Search, rule: Rule) -> CounterState:
        seen = needed = search.needed + 2
        if rule not in self._path_rules:
            seen = self._count_earlier_events(rule, self._event) + 1
        return CounterState(seen=seen, needed=needed, timeframe_s=search.timeframe_s)


def format_debug_lines(trace: Trace) -> list[str]:
    """Format a trace as the `rules_debug` lines of Wazuh's log test, which list each rule that was tried and whether it
    matched.
    """
    lines: list[str] = []
    for attempt in trace.rules:
        info = attempt.rule.info
        lines.append(f"Trying rule: {info.id} - {info.description.decode('utf-8', 'surrogateescape')}")
        if attempt.refusal is None:
            lines.append(f"*Rule {info.id} matched")
            if attempt.has_children:
                lines.append("*Trying child rules")
    return lines
