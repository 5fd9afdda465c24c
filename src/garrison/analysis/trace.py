"""Traces one event: the decoders and rules that were tried, and the conditions that failed. Pure and slow.

    analyzer = TracingAnalyzer(program, host_name=b"gate", is_log_test=True)
    verdict, trace = analyzer.analyze_traced(arrival)

The verdicts are those of `Analyzer`. Shortcuts are off: all decoders and rules are tried in the specified order.
Source: docs/protocol/rules.md 4 (order of trial); docs/protocol/alerts.md 8.4 (texts of `debug_lines`).
"""

from __future__ import annotations

from dataclasses import dataclass, field

from garrison.analysis.decoders.decode import DecodeAttempt, Decoding
from garrison.analysis.event import Arrival, Event, Verdict
from garrison.analysis.memory_table import DEFAULT_BYTES
from garrison.analysis.modules.dispatch import DECODERS as MODULES
from garrison.analysis.patterns.languages import Pattern
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.analysis.program import DecoderForest, DecoderNode, Program, Rule, RuleNode, Search, rule_paths
from garrison.analysis.rules import conditions
from garrison.analysis.run import Analyzer, RuleWalk
from garrison.analysis.state import State
from garrison.analysis.window import EarlierEvents


@dataclass(frozen=True, slots=True, kw_only=True)
class DecoderTry:
    """One tried pattern of a decoder. `option` is `program_name`, `prematch` or `regex`."""

    decoder: DecoderNode
    option: str
    text: bytes
    fits: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleRefusal:
    """The failed condition of a rule: option, expected text, the event's value (None if absent), and line in the file."""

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
    """One tried rule at `depth` of the tree. `refusal` is None if the rule matched."""

    rule: Rule
    depth: int
    has_children: bool
    refusal: RuleRefusal | None = None
    count: CounterState | None = None


@dataclass(slots=True)
class Trace:
    """All steps in order."""

    decoders: list[DecoderTry] = field(default_factory=list)
    rules: list[RuleTry] = field(default_factory=list)


class TracingAnalyzer(Analyzer):
    """An analyzer that records its steps."""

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
        self._fallback_tracing = (
            _TracedDecoding(program.fallback.decoders) if program.fallback else self._tracing
        )
        self._fallback_decoding = self._fallback_tracing
        self._trace = Trace()
        self._above: dict[int, set[Rule]] = {}
        """For each rule id, the rules on its paths; `retrace` fills it."""

    def analyze_traced(self, arrival: Arrival) -> tuple[Verdict | None, Trace]:
        """Return the verdict and its trace."""
        self._trace = self._tracing.trace = self._fallback_tracing.trace = Trace()
        return self.analyze(arrival), self._trace

    def retrace(self, arrival: Arrival, verdict: Verdict, earlier: EarlierEvents) -> Trace:
        """Return the trace of the newest verdict of another analyzer with this program, whose memory is `earlier`.

        The memory is only read. A stateful condition counts as true if its rule is on the path to the verdict's rule.
        """
        if not self._above:
            for path in rule_paths(self.program.all_roots()):
                self._above.setdefault(path[-1].info.id, set()).update(path)
        trace = self._tracing.trace = self._fallback_tracing.trace = Trace()
        decoded = self.decode(arrival)
        WORK_LIMIT.begin()
        if (
            decoded is not None
            and decoded.event.decoder != verdict.event.decoder
            and arrival.queue not in MODULES
        ):
            self._decode(arrival, self._fallback_decoding)
        held = self._above.get(verdict.rule.id if verdict.rule else -1, set())
        walk = _RetracedWalk(self, verdict.event, trace, held, earlier)
        for root in self.program.all_roots():
            if root.rule.category == verdict.event.category and walk.check(root) is not None:
                break
        WORK_LIMIT.end()
        return trace

    def begin_walk(self, event: Event, node: DecoderNode | None, hits: set[int] | None) -> RuleWalk:
        return _TracedWalk(self, event, node, self._trace)


class _TracedDecoding(Decoding):
    def __init__(self, forest: DecoderForest) -> None:
        super().__init__(forest)
        self.trace = Trace()

    def begin(self, event: Event, hits: set[int] | None, follows_byte: bool) -> DecodeAttempt:
        return _TracedAttempt(event, hits, follows_byte, self.trace)


class _TracedAttempt(DecodeAttempt):
    __slots__ = ("_trace",)

    def __init__(self, event: Event, hits: set[int] | None, follows_byte: bool, trace: Trace) -> None:
        super().__init__(event, hits, follows_byte)
        self._trace = trace

    def _record_attempt(self, node: DecoderNode, option: str, text: bytes, fits: bool) -> None:
        self._trace.decoders.append(DecoderTry(decoder=node, option=option, text=text, fits=fits))

    def enters(self, root: DecoderNode) -> bool:
        fits = super().enters(root)
        option, pattern = "prematch", root.prematch
        if pattern is None:
            option, pattern = "program_name", root.program_name
        self._record_attempt(root, option, pattern.source if pattern is not None else b"", fits)
        return fits

    def child_end(self, child: DecoderNode, prematch: Pattern, after_root: int) -> int | None:
        end = super().child_end(child, prematch, after_root)
        self._record_attempt(child, "prematch", prematch.source, end is not None)
        return end

    def assign(self, node: DecoderNode, start: int) -> int | None:
        end = super().assign(node, start)
        assert node.regex is not None
        self._record_attempt(node, "regex", node.regex.source, end is not None)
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

    def check(self, node: RuleNode) -> Rule | None:
        rule = node.rule
        attempt = RuleTry(rule=rule, depth=self._depth + 1, has_children=bool(node.children))
        self._trace.rules.append(attempt)
        attempt.refusal = self._stateless_refusal(rule)
        if attempt.refusal is not None:
            return None
        if rule.search is not None:
            attempt.count = self._count(rule.search, rule)
        self._depth += 1
        attempt.refusal = self._memory_refusal(rule)
        try:
            return super().check(node)
        finally:
            self._depth -= 1

    def holds_in_memory(self, rule: Rule) -> bool:
        holds = super().holds_in_memory(rule)
        if holds:
            attempt = next(tried for tried in reversed(self._trace.rules) if tried.rule is rule)
            attempt.refusal = None
        return holds

    def _stateless_refusal(self, rule: Rule) -> RuleRefusal | None:
        event = self._event
        if rule.decoded_as is not None and rule.decoded_as != self._name:
            return RuleRefusal(
                option="decoded_as", text=rule.decoded_as, value=self._name, line=rule.info.line
            )
        for condition in rule.conditions:
            if not condition.test(event):
                subject = condition.subject
                value = None if subject is None else conditions.subject_getter(subject)(event)
                return RuleRefusal(
                    option=condition.option,
                    text=condition.text,
                    value=value,
                    line=condition.line,
                    negated=condition.negated,
                )
        return None

    def _count(self, search: Search, rule: Rule) -> CounterState:
        seen = self._tracing.state.earlier.count_correlated(search, rule.info.level, self._event)
        return CounterState(seen=seen + 1, needed=search.needed + 2, timeframe_s=search.timeframe_s)

    def _memory_refusal(self, rule: Rule) -> RuleRefusal | None:
        """Return the stateful condition that may fail. `holds_in_memory` removes it if all of them hold."""
        line = rule.info.line
        if not all(lookup(self._event) for lookup in rule.lookups):
            return RuleRefusal(option="list", line=line)
        if rule.asks_first_seen:
            return RuleRefusal(option="if_fts", line=line)
        if rule.keeps_difference:
            return RuleRefusal(option="check_diff", line=line)
        return RuleRefusal(option="frequency", line=line) if rule.search is not None else None


class _RetracedWalk(_TracedWalk):
    __slots__ = ("_earlier", "_held")

    def __init__(
        self, analyzer: TracingAnalyzer, event: Event, trace: Trace, held: set[Rule], earlier: EarlierEvents
    ) -> None:
        super().__init__(analyzer, event, None, trace)
        self._held = held
        self._earlier = earlier

    def holds_in_memory(self, rule: Rule) -> bool:
        attempt = self._trace.rules[-1]
        if rule in self._held:
            attempt.refusal = None
        return attempt.refusal is None

    def _count(self, search: Search, rule: Rule) -> CounterState:
        seen = needed = search.needed + 2
        if rule not in self._held:
            seen = self._earlier.count_correlated(search, rule.info.level, self._event) + 1
        return CounterState(seen=seen, needed=needed, timeframe_s=search.timeframe_s)


def debug_lines(trace: Trace) -> list[str]:
    """Return the lines of `rules_debug` in the log test, one for each step."""
    lines: list[str] = []
    for attempt in trace.rules:
        info = attempt.rule.info
        lines.append(f"Trying rule: {info.id} - {info.description.decode('utf-8', 'surrogateescape')}")
        if attempt.refusal is None:
            lines.append(f"*Rule {info.id} matched")
            if attempt.has_children:
                lines.append("*Trying child rules")
    return lines
