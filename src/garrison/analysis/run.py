"""The analysis of events with a program. Pure, except for the state that the analyzer keeps between events.

    arrival ─▶ cut the syslog header ─▶ decoders ─▶ accumulator ─▶ rule tree ─▶ verdict
                                                                └▶ Sigma rules ─▶ verdict.sigma

The rule tree is searched depth first. The first matching branch wins, and its deepest matching rule is the answer.
An event without a rule then goes to `Program.fallback`, the starter ruleset with its own decoders.
Source: docs/protocol/decoding.md 1, 2; docs/protocol/rules.md 4, 8.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final

from garrison.analysis.decoders.cjson import replace_nuls
from garrison.analysis.decoders.decode import Decoding
from garrison.analysis.decoders.fields import add_internal_field
from garrison.analysis.decoders.header_forms import read_header
from garrison.analysis.decoders.plugins import ENVELOPE
from garrison.analysis.decoders.predecode import cut_header, program_key
from garrison.analysis.event import FORWARDED, FROM_NETWORK, LOCAL_AGENT, Arrival, Event, Verdict
from garrison.analysis.memory_table import DEFAULT_BYTES
from garrison.analysis.modules.dispatch import DECODERS as MODULES
from garrison.analysis.modules.dispatch import Decode
from garrison.analysis.modules.module_json import NoEvent, StateOnly
from garrison.analysis.patterns.work_limit import WORK_LIMIT
from garrison.analysis.program import DecoderNode, Fallback, Program, Rule, RuleNode
from garrison.analysis.sigma.run import SigmaMatcher
from garrison.analysis.state import State, new_state

NOT_FOR_RULES: Final = frozenset("5u")
"""Queues whose messages no rule reads."""

ARCHIVED_ONLY: Final = frozenset("3")
"""Host information of very old agents: it is archived, and no rule reads it."""

REPLACED: Final = b"replaced_characters"
"""This field is added to events in which unreadable characters were replaced; its value is their number."""

DROPPED_FIELDS: Final = b"dropped_fields"
"""This field is added to events that have more fields than the decoders keep."""

_SIGNS: Final = (b"+", b"-")
_FINDINGS: Final = b"vulnerability-detector"
_IN_KEV: Final = b'"kev":'

MAX_PLACE_BYTES: Final = 254
"""Bound of the location and host name of a forwarded alert, as the protocol has it; longer ones are cut."""


class Analyzer:
    """Evaluates events with one program. `state` holds counters, earlier events and first-seen lines.

    `tries_all` turns off all shortcuts. The verdicts are the same; tests compare both ways.
    """

    def __init__(
        self,
        program: Program,
        *,
        host_name: bytes,
        memory_bytes: int = DEFAULT_BYTES,
        is_log_test: bool = False,
        tries_all: bool = False,
        state: State | None = None,
    ) -> None:
        self.program = program
        self._short_name = host_name.partition(b".")[0]
        self._is_log_test = is_log_test
        self._decoding = Decoding(program.decoders)
        self._fallback_decoding = Decoding(program.fallback.decoders) if program.fallback else self._decoding
        self._scanner = program.prefilter.scanner() if program.prefilter and not tries_all else None
        self._sigma = SigmaMatcher(program.sigma, tries_all=tries_all) if program.sigma.rules else None
        self.state = state or new_state(program, memory_bytes)
        self._fired = self.state.fired
        self._rules_by_id: dict[int, Rule] | None = None

    def analyze(self, arrival: Arrival) -> Verdict | None:
        """Return the verdict; None if the message is no event for the rules, or cannot be read.

        The call ends within about four times `work_limit.MAX_S`. Patterns that were not searched by then count as "no
        match".
        """
        decoded = self.decode(arrival)
        return None if decoded is None else self.apply_rules(decoded)

    def decode(self, arrival: Arrival) -> Decoded | None:
        """Run the first half of `analyze`: header and decoders.

        Decode many events first and apply the rules afterwards in the same order: this is faster because each half
        keeps its data in the processor's caches.
        """
        WORK_LIMIT.begin()
        decoded = self._decode(arrival, self._decoding)
        if WORK_LIMIT.end() and decoded is not None:
            decoded.is_cut_short = True
        return decoded

    def apply_rules(self, decoded: Decoded) -> Verdict:
        """Run the second half of `analyze`: rules and memory."""
        WORK_LIMIT.begin()
        verdict = self._apply_rules(decoded)
        event = verdict.event if decoded.event.decoder is None else decoded.event
        if self._sigma is not None and event.queue not in ARCHIVED_ONLY and event.category != FORWARDED:
            verdict.sigma = self._sigma.verdict(event, self.state.sigma)
        if WORK_LIMIT.end() or decoded.is_cut_short:
            self.state.unfinished += 1
        return verdict

    def _decode(self, arrival: Arrival, decoding: Decoding) -> Decoded | None:
        if arrival.queue in NOT_FOR_RULES:
            return None
        event = self._event(arrival)
        if event is None:
            return None
        if arrival.queue in ARCHIVED_ONLY:
            return Decoded(arrival, event, None, None)
        module = MODULES.get(arrival.queue)
        if module is not None and not self._decode_module(module, event):
            return None
        hits: set[int] | None = self._scanner.scan(event.log) if self._scanner is not None else None
        node = None
        if module is None:
            node = decoding.decode(event, hits, follows_byte=self._follows_byte)
            if node is not None and node.plugin == ENVELOPE:
                hits = self._scanner.scan(event.log) if self._scanner is not None else None
                node = decoding.decode(event, hits, follows_byte=True) or node
            elif (
                node is None or event.program_name is None or event.full_log[0] < 0x41
            ) and not _has_correct_header(event, node):
                node, hits = self._repair_header(event, node, hits, decoding)
        if event.replaced:
            add_internal_field(event, REPLACED, b"%d" % event.replaced)
        if event.lacks_fields:
            add_internal_field(event, DROPPED_FIELDS, b"true")
            self.state.lacking_fields += decoding is self._decoding
        if event.refusal is not None and decoding is self._decoding:
            self.state.modules.refuse(event, event.refusal)
        return Decoded(arrival, event, node, hits)

    def _apply_rules(self, decoded: Decoded) -> Verdict:
        event = decoded.event
        if event.at >= self.state.hour_ends_at and not self._is_log_test:
            self._begin_hour(event.at)
        if event.queue in ARCHIVED_ONLY:
            return Verdict(event=event)
        if event.category == FORWARDED:
            return self._forwarded_verdict(event, self.begin_walk(event, decoded.node, decoded.hits))
        self._accumulate(decoded)
        fallback, node = self.program.fallback, decoded.node
        if fallback is not None and (fallback.is_apart or (node is not None and not node.is_starter)):
            verdict = self._walk_rules(fallback.first_roots, decoded)
            if verdict is None:
                return self._fallback_verdict(fallback, decoded)
            if fallback.is_apart and verdict.is_recorded and event.location.endswith(_FINDINGS):
                verdict.exploited = self._exploited_verdict(fallback, decoded, verdict.level)
            return verdict
        return self._walk_rules(self.program.roots, decoded) or Verdict(event=event)

    def _accumulate(self, decoded: Decoded) -> None:
        event = decoded.event
        if decoded.node is not None and event.decoder is not None and event.decoder.accumulates:
            self.state.accumulator.accumulate(event)

    def _walk_rules(self, roots: list[RuleNode], decoded: Decoded) -> Verdict | None:
        """Return the verdict of the rules below `roots`; None if no rule matches."""
        event = decoded.event
        walk = self.begin_walk(event, decoded.node, decoded.hits)
        for root in roots:
            if root.rule.category == event.category:
                answer = walk.check(root)
                if answer is not None:
                    return self._build_verdict(event, answer, walk)
        return None

    def _fallback_verdict(self, fallback: Fallback, first: Decoded) -> Verdict:
        """Return the starter ruleset's verdict on an event without a rule.

        An event that a decoder of the site has read keeps that decoder, unless a starter rule above level 0 needs its
        own.
        """
        own = None if first.event.queue in MODULES else self._decode(first.arrival, self._fallback_decoding)
        if own is not None and own.node is not None and own.event.category != FORWARDED:
            self._accumulate(own)
        else:
            own = first.copy()
        verdict = self._walk_rules(fallback.roots, own) or Verdict(event=own.event)
        is_taken = verdict.level > 0 or first.node is None or own.node is first.node
        return verdict if is_taken else Verdict(event=first.event)

    def _exploited_verdict(self, fallback: Fallback, first: Decoded, level: int) -> Verdict | None:
        """Return the starter ruleset's verdict on a finding in KEV, which stock rules ignore, if it exceeds `level`."""
        own = self._decode(first.arrival, self._fallback_decoding) if _IN_KEV in first.event.log else None
        verdict = None if own is None else self._walk_rules(fallback.roots, own)
        if verdict is None or verdict.level <= level:
            return None
        verdict.is_added = True
        return verdict

    def _forwarded_verdict(self, event: Event, walk: RuleWalk) -> Verdict:
        """Return the verdict of the rule that a forwarded alert names, without testing it.

        The log test and alerts with an unknown rule get no rule.
        """
        alert = event.forwarded
        rule = None if alert is None or self._is_log_test else self._rule_of(alert.rule_id)
        if alert is None or rule is None:
            return Verdict(event=event)
        event.location = b"%s|%s" % (event.location, alert.place)
        event.hostname = b"%s|%s" % (event.hostname, alert.place)
        event.location, event.hostname = event.location[:MAX_PLACE_BYTES], event.hostname[:MAX_PLACE_BYTES]
        event.full_log = event.log = alert.log
        for name, value in (("srcip", alert.srcip), ("dstuser", alert.dstuser)):
            if value is not None:
                event.static[name] = value
        self._fired[rule.number] += 1
        return self._build_verdict(event, rule, walk)

    def _rule_of(self, number: int) -> Rule | None:
        if self._rules_by_id is None:
            loud = (rule for rule in reversed(self.program.rules) if not rule.is_silent)
            self._rules_by_id = {rule.info.id: rule for rule in loud}
        return self._rules_by_id.get(number)

    def _repair_header(
        self, event: Event, node: DecoderNode | None, hits: set[int] | None, decoding: Decoding
    ) -> tuple[DecoderNode | None, set[int] | None]:
        """Use the host and program of a header that `predecode` could not read; decode again if no decoder matched.

        If a decoder matched the log as `predecode` cut it, the log stays as it is: the decoder was written for that
        form.
        """
        header = read_header(event.full_log, is_decoded=node is not None)
        if header is None or (node is not None and not header.follows_byte):
            return node, hits
        is_known = (header.program_name, header.log) == (event.program_name, event.log)
        event.timestamp, event.program_name = header.timestamp, header.program_name
        event.header_host = header.hostname or (event.location if event.queue == FROM_NETWORK else None)
        if event.agent_id == LOCAL_AGENT:
            event.hostname = event.header_host or self._short_name
        if node is not None or is_known:
            return node, hits
        event.log, event.size = header.log, len(header.log)
        hits = self._scanner.scan(event.log) if self._scanner is not None else None
        return decoding.decode(event, hits, follows_byte=header.follows_byte), hits

    def _decode_module(self, module: Decode, event: Event) -> bool:
        """Return False if the module's message is no event."""
        try:
            module(event, self.state.modules)
        except StateOnly:
            return False
        except NoEvent as error:
            self.state.modules.refuse(event, str(error))
            return False
        return True

    def begin_walk(self, event: Event, node: DecoderNode | None, hits: set[int] | None) -> RuleWalk:
        """Return the rule walk of one event. `TracingAnalyzer` overrides this to record each step."""
        return RuleWalk(self, event, node, hits)

    def _event(self, arrival: Arrival) -> Event | None:
        message, replaced = arrival.message, 0
        if 0 in message:
            message, replaced = replace_nuls(message)
        header = cut_header(message)
        self._follows_byte = header.follows_byte
        agent, location, hostname = LOCAL_AGENT, arrival.location, header.hostname
        header_host = hostname
        if location.startswith(b"["):
            agent, closed, rest = location[1:].partition(b"]")
            if not closed:
                return None
            location = rest[1:]
            hostname = b""
            if location.startswith(b"("):
                name, closed, _ = location[1:].partition(b")")
                hostname = name if closed else b""
        elif hostname is None:
            hostname = self._short_name
            if arrival.queue == FROM_NETWORK:
                hostname = location
                header_host = None if header.timestamp is None else location
        event = Event(
            at=arrival.at,
            queue=arrival.queue,
            agent_id=agent,
            location=location,
            hostname=hostname,
            full_log=message,
            log=header.log,
            size=len(header.log),
            timestamp=header.timestamp,
            program_name=header.program_name,
            header_host=header_host,
        )
        event.replaced = replaced
        return event

    def _build_verdict(self, event: Event, rule: Rule, walk: RuleWalk) -> Verdict:
        """Return the verdict of an event that matched `rule`. During the rule's `ignore` time its parent answers
        instead.
        """
        fired = self._fired[rule.number]
        previous: tuple[bytes, ...] = ()
        if walk.previous:
            previous = tuple([walk.previous[at] for at in sorted(walk.previous)])
        is_recorded = rule.info.level > 0
        if is_recorded and rule.ignore_s and self._is_ignored(event, rule):
            if self._is_log_test:
                is_recorded = False
            elif walk.parent is None:
                return Verdict(event=event)
            else:
                rule, previous = walk.parent, ()
        info = rule.info
        verdict = Verdict(
            event=event,
            rule=info,
            description=rule.describe(event),
            fired_times=fired,
            previous=previous,
            previous_log=walk.previous_log,
        )
        if is_recorded:
            self.state.earlier.record(event, rule, walk.passed)
            verdict.is_recorded = True
            verdict.is_alert = info.is_logged
            verdict.is_mailed = info.is_mailed
            if self._is_log_test:
                verdict.is_alert = info.level >= self.program.log_alert_level
            throttle = rule.throttle
            if throttle is not None and verdict.is_alert:
                verdict.is_alert = self.state.throttles.admits(throttle, event, info.level)
                verdict.is_mailed = info.is_mailed and verdict.is_alert
        return verdict

    def _is_ignored(self, event: Event, rule: Rule) -> bool:
        """Return True within `ignore_s` after the alert that began the time. The log test ends such times but begins
        none.
        """
        now, began = int(event.at), self.state.ignored_since
        since = began.get(rule.number)
        if since is not None and abs(now - since) < rule.ignore_s:  # the clock may have gone back
            return True
        if since is not None and self._is_log_test:
            del began[rule.number]
        else:
            began[rule.number] = now
        return False

    def _begin_hour(self, at: float) -> None:
        """Reset the counters of matches for each rule. This happens at every full hour of local time."""
        local = time.localtime(at)
        self.state.hour_ends_at = float(int(at) - local.tm_min * 60 - local.tm_sec + 3_600)
        self._fired[:] = [0] * len(self._fired)
        self.state.sigma.fired.clear()

    @property
    def forgotten(self) -> int:
        """The number of entries of all kinds that were dropped to keep the memory bounded."""
        return sum(self.state.forgotten().values())


def build_form() -> str:
    """Return `compiled` if this module is native code (docs/decisions/019-compiled-form.md), else `plain`."""
    return "plain" if __file__.endswith(".py") else "compiled"


def _has_correct_header(event: Event, node: DecoderNode | None) -> bool:
    """Return True if `predecode` read one of the two usual syslog headers correctly.

    Two kinds of messages only seem to have a program name. `relay 2026-12-18T15:02:53Z host su: ...` shows the hour of
    a second timestamp, and `host CEF:0|...` shows the name of its format, which a decoder may match.
    """
    program = event.program_name
    if program is None or event.timestamp is None:
        return False
    if node is None and program in (b"CEF", b"LEEF"):
        return False
    if event.full_log[:1].isupper():
        return not program[:1].isdigit()
    return event.timestamp[-6:-5] in _SIGNS and b" " not in event.timestamp


def decoding_order(arrivals: Sequence[Arrival]) -> list[int]:
    """Return the positions of the arrivals in the best order for decoding: logs of the same program follow each other.

    This is about a sixth faster than the order of arrival from a thousand agents. Decoders of logs keep no state, so
    the order is free. Events of modules stay in order, because modules do keep state.
    """
    kinds = [b"" if arrival.queue in MODULES else program_key(arrival.message) for arrival in arrivals]
    return sorted(range(len(kinds)), key=kinds.__getitem__)


class Decoded:
    """An event after the decoders and before the rules."""

    __slots__ = ("arrival", "event", "hits", "is_cut_short", "node")

    def __init__(
        self, arrival: Arrival, event: Event, node: DecoderNode | None, hits: set[int] | None
    ) -> None:
        self.arrival = arrival
        self.event = event
        self.node = node
        self.hits = hits
        self.is_cut_short = False

    def copy(self) -> Decoded:
        """Return a copy for a second analyzer, because rules mark events and add fields."""
        copy = Decoded(self.arrival, self.event.copy(), self.node, self.hits)
        copy.is_cut_short = self.is_cut_short
        return copy


class RuleWalk:
    """The search of one event through the rule tree."""

    __slots__ = (
        "_analyzer",
        "_event",
        "_hits",
        "_name",
        "_node",
        "parent",
        "passed",
        "previous",
        "previous_log",
    )

    def __init__(
        self, analyzer: Analyzer, event: Event, node: DecoderNode | None, hits: set[int] | None
    ) -> None:
        self._analyzer = analyzer
        self._event = event
        self._hits = hits
        self._node = node
        self._name = event.decoder.name if event.decoder else None
        self.previous: dict[int, bytes] = {}
        self.previous_log: bytes | None = None
        self.parent: Rule | None = None
        self.passed: tuple[Rule, ...] = ()
        """The rules for which the event still counts, although a rule below them answers."""

    def check(self, node: RuleNode) -> Rule | None:
        """Return the matching rule at or below `node`; None if the conditions of `node` do not hold."""
        rule = node.rule
        if rule.decoded_as is not None and rule.decoded_as != self._name:
            return None
        event = self._event
        for test in rule.tests:
            if not test(event):
                return None
        for fill in rule.aliases:
            fill(event)
        if not self.holds_in_memory(rule):
            return None
        children: list[RuleNode] = node.children
        if self._hits is not None and node.child_indexes:
            child_index = node.child_indexes.get(self._name) or node.child_indexes[None]
            children = child_index.candidates(event, self._hits)
        for child in children:
            answer = self.check(child)
            if answer is not None:
                if self.parent is None:
                    self.parent = rule
                search = child.rule.search
                if search is not None and search.counts_alone and rule.info.level > 0 and not rule.is_silent:
                    self.passed += (rule,)
                return answer
        if rule.is_silent:
            return None
        self._analyzer._fired[rule.number] += 1
        return rule

    def _is_first_seen(self) -> bool:
        event = self._event
        if event.is_first_seen is not None:
            return event.is_first_seen
        return self._node is not None and self._analyzer.state.first_seen.is_first(event, self._node)

    def holds_in_memory(self, rule: Rule) -> bool:
        state, event = self._analyzer.state, self._event
        if rule.keeps_difference:
            before = state.differences.differs(event, rule.info.id)
            if before is None:
                return False
            self.previous_log = before
            self.previous = {0: b"Previous output:", 1: before}
        if rule.asks_first_seen and not self._is_first_seen():
            return False
        for lookup in rule.lookups:
            if not lookup(event):
                return False
        if rule.search is not None:
            return state.earlier.search(rule.search, rule.info.level, event, self.previous)
        return True
