"""An analyzer that is one of several. It evaluates what depends on one sender, and reports the rest as facts. Pure.

    any node     event ─▶ local rules ─▶ verdict, and facts for the shared rules
    the master   fact  ─▶ shared rules ─▶ a further verdict

A rule is shared if it has `<global_frequency/>`, stands below a shared rule, or counts the matches of one. Sigma
correlations are shared too. A single node takes the same two steps, so that alerts do not depend on the cluster's size.

`ignore` and `if_fts` decide which rule answers, so the event itself waits for the master's decision.
Source: docs/decisions/052-one-detection-for-the-cluster.md.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final, Protocol

from garrison.analysis.event import LOCAL_AGENT, STARTER, Event, Verdict
from garrison.analysis.memory_table import Key
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.analysis.program import DecoderNode, Program, Rule, RuleNode, list_rule_nodes
from garrison.analysis.rules.throttle import ThrottleOption
from garrison.analysis.run import Analyzer, DecodedEvent, RuleWalk
from garrison.analysis.sigma.run import SigmaMatcher
from garrison.analysis.state import State
from garrison.analysis.window import EarlierEvents

KEY_BYTES: Final = 12
"""Length of an alert's correlation key."""


class Suspended(Exception):
    """The evaluation of an event stops here. It is repeated when the missing memory or decision has arrived."""


class MemoryGate(Protocol):
    """Guards the memory of detection during one evaluation. Each method may raise `Suspended`."""

    def open_memory(self, event: Event) -> bool:
        """Select the scope of the event's sender. Return False if its memory has counted this event before."""
        ...

    def is_first_seen(self, event: Event, line: bytes) -> bool:
        """Return True if no node has seen this `if_fts` line before."""
        ...

    def starts_ignore_period(self, event: Event, key: Key, period_s: int) -> bool:
        """Return True if no `ignore` period of this key runs in the cluster. One begins now then."""
        ...


class Fact:
    """The part of one event's evaluation that the master must finish.

    `reached` are the ids of the shared rules whose stateless conditions hold. `matched` are the ids of the local rules
    for which shared windows count the event. `token` identifies the fact, also when its event is replayed.
    `is_answered` is True for a fact of the starter layer about an event that has a rule in the first layer.
    """

    __slots__ = ("event", "first_seen_line", "is_answered", "is_for_sigma", "matched", "reached", "token")

    def __init__(self, event: Event, reached: list[int], matched: list[int], is_for_sigma: bool) -> None:
        self.event = event
        self.reached = reached
        self.matched = matched
        self.is_for_sigma = is_for_sigma
        self.first_seen_line: bytes | None = None
        self.is_answered = False
        self.token = 0


class Progress:
    """The results of a suspended evaluation that changed the memory, so that its repetition does not change it again."""

    __slots__ = ("first_layer", "first_seen", "passed")

    def __init__(self) -> None:
        self.passed: dict[Rule, tuple[dict[int, bytes], bytes | None, int]] = {}
        """Rules whose stateful conditions held, with the earlier logs, the previous log and the event's mark."""
        self.first_seen: dict[Rule, bytes | None] = {}
        """The `if_fts` line for each rule that asked for it."""
        self.first_layer: tuple[Verdict, list[Fact]] | None = None
        """The verdict and the facts of the first layer, if the starter layer was suspended."""


class SharingAnalyzer(Analyzer):
    """The analyzer of a running node."""

    def __init__(self, program: Program, *, host_name: bytes, state: State) -> None:
        super().__init__(program, host_name=host_name, state=state)
        self.shared_nodes = find_shared_rules(program)
        """The node of each shared rule, by the rule's id."""
        shared = [rule for rule in program.rules if rule.info.id in self.shared_nodes]
        local = [rule for rule in program.rules if rule.info.id not in self.shared_nodes]
        self._local_windows = state.earlier = EarlierEvents(program, state.table, local)
        self._shared_windows = EarlierEvents(program, state.table, shared, b"shared")
        self._shares_first_seen = any(rule.asks_first_seen for rule in shared)
        self._rules = {rule.info.id: rule for rule in reversed(program.rules)}
        self._audit_ids = program.find_audit_rules()
        self.gate: MemoryGate | None = None
        """None while `count_fact` or `analyze` runs, which then use the memory as it is."""
        self.progress: Progress | None = None
        self._is_new: bool | None = None
        """The gate's result of `open_memory` for the present event."""
        self._first_layer: tuple[Verdict, int] | None = None
        """The first layer's verdict on the present event, and the number of its facts."""
        self.facts: list[Fact] = []
        """The facts of the last `evaluate`."""
        self.unknown_rules = 0
        """Facts that named a rule which this ruleset lacks."""

    def evaluate(self, decoded: DecodedEvent, gate: MemoryGate, progress: Progress | None) -> Verdict:
        """Return the verdict of the local rules, and set `facts`.

        After `Suspended`, pass this analyzer's `progress` to the next call for the same event.
        """
        self.gate, self.progress, self._is_new, self._first_layer = gate, progress, None, None
        if self.facts:
            self.facts = []
        try:
            return self.apply_rules(decoded)
        except Suspended:
            WORK_LIMIT.end_event()
            self._keep_first_layer()
            raise
        finally:
            self.gate = self.state.table.scope = None

    def _keep_first_layer(self) -> None:
        if self._first_layer is not None:
            verdict, fact_count = self._first_layer
            self.get_progress().first_layer = verdict, self.facts[:fact_count]

    def count_fact(self, fact: Fact) -> Verdict | None:
        """Count a fact in the table's present scope. Return the verdict of a shared rule, or None if none fires."""
        WORK_LIMIT.begin_event()
        self.state.earlier = self._shared_windows
        try:
            verdict = self._count_for_sigma(fact.event) if fact.is_for_sigma else self._count_for_tree(fact)
        finally:
            self.state.earlier = self._local_windows
            self.state.unfinished += WORK_LIMIT.end_event()
        if verdict is not None and verdict.rule is not None:
            name = b"%d %d" % (verdict.rule.id, fact.token)
            verdict.correlation_key = blake2b(name, digest_size=KEY_BYTES).hexdigest().encode()
            verdict.is_added = True
        return verdict

    def get_shared_windows(self) -> EarlierEvents:
        """Return the windows of the shared rules. `state.earlier` has those of the local rules."""
        return self._shared_windows

    def _count_for_sigma(self, event: Event) -> Verdict | None:
        matcher, memory = self._sigma, self.state.sigma
        if matcher is None:
            self.unknown_rules += 1
            return None
        fired = matcher.count_correlations(event, matcher.find_matches(event), memory)
        return matcher.build_verdict(event, fired, memory, shows_evidence=True) if fired else None

    def _count_for_tree(self, fact: Fact) -> Verdict | None:
        event, windows = fact.event, self._shared_windows
        if event.agent_id != LOCAL_AGENT and not self._audit_ids.isdisjoint(fact.matched + fact.reached):
            return None  # a restricted node has forged it
        matched = tuple([self._rules[rule_id] for rule_id in fact.matched if rule_id in self._rules])
        nodes = [self.shared_nodes[rule_id] for rule_id in fact.reached if rule_id in self.shared_nodes]
        self.unknown_rules += len(matched) + len(nodes) < len(fact.matched) + len(fact.reached)
        senders: list[bytes] = []
        windows.counted_senders = senders
        for node in nodes:
            walk = _FactWalk(self, event, fact.first_seen_line)
            rule = walk.find_matching_rule(node)
            if rule is None:
                continue
            walk.passed += matched
            verdict = self._build_verdict(event, rule, walk)
            if verdict.is_recorded:
                starter = self.program.starter
                if rule.is_starter and starter is not None and (fact.is_answered or not starter.is_base):
                    verdict.layer, verdict.responds_by_id_only = STARTER, fact.is_answered
                verdict.counted_senders = tuple(senders)
                return verdict
            break
        if matched:
            windows.add_to_windows(event, windows.find_counting_plans(event, matched[0], matched[1:]))
        return None

    # -- the steps of `Analyzer` that use the memory

    def create_rule_tree_search(
        self, event: Event, matched_decoder: DecoderNode | None, prefilter_hits: set[int] | None
    ) -> RuleWalk:
        """Return a walk that passes over shared rules, and asks the gate before it uses the memory."""
        return _LocalWalk(self, event, matched_decoder, prefilter_hits)

    def _judge_first_layer(self, decoded_event: DecodedEvent) -> Verdict:
        if self.progress is not None and self.progress.first_layer is not None:
            verdict, facts = self.progress.first_layer
            self.facts = facts.copy()
        else:
            verdict = super()._judge_first_layer(decoded_event)
        self._first_layer = verdict, len(self.facts)
        return verdict

    def _add_to_windows(self, event: Event, rule: Rule, rule_walk: RuleWalk) -> None:
        if not isinstance(rule_walk, _LocalWalk):
            super()._add_to_windows(event, rule, rule_walk)
            return
        passed, first_rule = rule_walk.passed, rule_walk.first_rule
        plans = self._local_windows.find_counting_plans(event, rule, passed, first_rule)
        if plans and self.open_memory(event):
            self._local_windows.add_to_windows(event, plans)
        if self.shared_nodes and self._shared_windows.find_counting_plans(event, rule, passed, first_rule):
            rule_walk.get_fact().matched = [counted.info.id for counted in (rule, *passed)]

    def _passes_throttle(self, throttle: ThrottleOption, event: Event, rule: Rule) -> bool:
        return self.open_memory(event) and super()._passes_throttle(throttle, event, rule)

    def _is_ignored_else_start_period(self, event: Event, rule: Rule) -> bool:
        try:
            if not self.open_memory(event):
                return True
            if self.gate is None or self.ignores_each_sender:
                return super()._is_ignored_else_start_period(event, rule)
            return not self.gate.starts_ignore_period(
                event, self._make_ignore_key(event, rule), rule.ignore_s
            )
        except Suspended:
            self._fired[rule.number] -= 1
            raise

    def _evaluate_sigma_rules(self, matcher: SigmaMatcher, event: Event) -> Verdict | None:
        matched = matcher.find_matches(event)
        if not matched:
            return None
        if matcher.is_correlated(matched):
            self.facts.append(Fact(event, [], [], True))
        return matcher.build_verdict(event, frozenset(matched), self.state.sigma)

    def open_memory(self, event: Event) -> bool:
        """Return True if the event may change its sender's memory. May raise `Suspended`."""
        if self.gate is None:
            return True
        if self._is_new is None:
            self._is_new = self.gate.open_memory(event)
        return self._is_new

    def get_progress(self) -> Progress:
        """Return the progress of the present evaluation."""
        if self.progress is None:
            self.progress = Progress()
        return self.progress

    def add_fact(self, event: Event, decoder: DecoderNode | None) -> Fact:
        """Add an empty fact about the rule tree to `facts`, and return it."""
        fact = Fact(event, [], [], False)
        if self._shares_first_seen and decoder is not None:
            fact.first_seen_line = self.state.first_seen.build_line(event, decoder)
        self.facts.append(fact)
        return fact


class _LocalWalk(RuleWalk):
    """The search of the local rules. A shared rule does not match here: the fact names it instead."""

    __slots__ = ("_fact", "_sharing")

    def __init__(
        self, analyzer: SharingAnalyzer, event: Event, node: DecoderNode | None, hits: set[int] | None
    ) -> None:
        RuleWalk.__init__(self, analyzer, event, node, hits)
        self._sharing = analyzer
        self._fact: Fact | None = None

    def get_fact(self) -> Fact:
        if self._fact is None:
            self._fact = self._sharing.add_fact(self._event, self._node)
            self._fact.is_answered = self.first_rule is not None
        return self._fact

    def passes_stateful_conditions(self, rule: Rule) -> bool:
        if not rule.remembers_events():
            return RuleWalk.passes_stateful_conditions(self, rule)
        analyzer, event = self._sharing, self._event
        if rule.info.id in analyzer.shared_nodes:
            reached = self.get_fact().reached
            if rule.info.id not in reached:
                reached.append(rule.info.id)
            return False
        if analyzer.gate is None:
            return RuleWalk.passes_stateful_conditions(self, rule)
        if analyzer.progress is not None and (former := analyzer.progress.passed.pop(rule, None)) is not None:
            self.previous, self.previous_log, event.mark = former
        elif not (analyzer.open_memory(event) and self._test_in_memory(rule)):
            return False
        analyzer.get_progress().passed[rule] = (self.previous.copy(), self.previous_log, event.mark)
        return True

    def _test_in_memory(self, rule: Rule) -> bool:
        if not (rule.keeps_difference and rule.asks_first_seen):
            return RuleWalk.passes_stateful_conditions(self, rule)
        # `check_diff` stores the log, so no wait may follow it: ask for `if_fts` first.
        is_first_seen, before = self._is_event_first_time_seen(rule), self._event.is_first_seen
        self._event.is_first_seen = is_first_seen
        passes = RuleWalk.passes_stateful_conditions(self, rule)
        self._event.is_first_seen = before
        return passes

    def _is_event_first_time_seen(self, rule: Rule) -> bool:
        analyzer, event = self._sharing, self._event
        if analyzer.gate is None or self._node is None or event.is_first_seen is not None:
            return RuleWalk._is_event_first_time_seen(self, rule)
        lines = analyzer.get_progress().first_seen
        if rule not in lines:
            lines[rule] = analyzer.state.first_seen.build_line(event, self._node)
        line = lines[rule]
        return line is not None and analyzer.gate.is_first_seen(event, line)


class _FactWalk(RuleWalk):
    """The search below one shared rule. The fact brings its `if_fts` line, because it has no decoder."""

    __slots__ = ("_line",)

    def __init__(self, analyzer: Analyzer, event: Event, first_seen_line: bytes | None) -> None:
        RuleWalk.__init__(self, analyzer, event, None, None)
        self._line = first_seen_line

    def _is_event_first_time_seen(self, rule: Rule) -> bool:
        event = self._event
        if event.is_first_seen is not None or self._line is None:
            return bool(event.is_first_seen)
        return self._analyzer.state.first_seen.add(self._line, event.sender_id(), event.at)


def find_shared_rules(program: Program) -> dict[int, RuleNode]:
    """Return the node of each rule that only the master evaluates, by the rule's id.

    A stateless rule below a shared one is among them. If it also stands elsewhere, any node evaluates it there.
    """
    nodes = list_rule_nodes(program.list_root_rules())
    shared: dict[int, RuleNode] = {}
    fed_windows: set[int] = set()
    while True:
        added = [
            node
            for node in nodes
            if (search := node.rule.search) is not None
            and node.rule.info.id not in shared
            and (search.correlation.crosses_agents or search.window in fed_windows)
        ]
        if not added:
            return shared
        for node in list_rule_nodes(added):
            shared.setdefault(node.rule.info.id, node)
            fed_windows.update(node.rule.feeds)
