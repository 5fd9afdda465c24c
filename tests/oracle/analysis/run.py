"""Runs events through the decoders and the XML rules. Source: docs/protocol/rules.md 4, 8; docs/layers.md."""

from __future__ import annotations

import time
from typing import Final, cast

from garrison.analysis.event import FORWARDED, FROM_NETWORK, LOCAL_AGENT, STARTER, Arrival, Verdict
from garrison.analysis.modules.module_json import NoEvent
from garrison.analysis.program import (
    ENVELOPE,
    DecoderForest,
    DecoderNode,
    Program,
    Rule,
    RuleNode,
    StarterLayer,
    ThrottleOption,
)
from garrison.analysis.state import State
from garrison.wire.container_log import DOCKER_START, PATH_FIELDS, parse_container_path, parse_cri_line
from tests.oracle.analysis.cjson import replace_nuls
from tests.oracle.analysis.conditions import apply_alias, describe, passes, passes_lookup
from tests.oracle.analysis.decode import decode_log
from tests.oracle.analysis.fields import Event, add_internal_field, replace_fields
from tests.oracle.analysis.header_forms import find_real_host, parse_syslog_or_device_header
from tests.oracle.analysis.memory import Accumulator, Differences, FirstSeenLines
from tests.oracle.analysis.modules import MODULES, Decode
from tests.oracle.analysis.predecode import split_syslog_header
from tests.oracle.analysis.throttle import Throttles
from tests.oracle.analysis.window import EarlierEvents

NOT_FOR_RULES: Final = frozenset("5u")
"""Wazuh queue identifiers whose messages are not evaluated by rules."""

ARCHIVED_ONLY: Final = frozenset("3")
"""Queues whose events are archived but not checked by rules: the host information of very old agents."""

REPLACED: Final = b"replaced_characters"
"""This field is added to events in which unreadable characters were replaced; its value is their number."""

DROPPED_FIELDS: Final = b"dropped_fields"
"""This field is added to events that have more fields than the decoders keep."""

PARTIAL_LINE: Final = b"partial_line"
"""This field is added to a piece of a container's line that the agent did not join with the rest."""

_OWN_DECODERS: Final = "etc/decoders/"
_SIGNS: Final = (b"+", b"-")

MAX_LOCATION_BYTES: Final = 254
"""Maximum length of the location and host name of a forwarded alert, set by the protocol. Longer values are truncated."""


class Oracle:
    """Gives the verdicts of `garrison.analysis.run.Analyzer`, without those of Sigma rules."""

    def __init__(self, program: Program, *, host_name: bytes, is_log_test: bool = False) -> None:
        self.program = program
        self._short_name = host_name.partition(b".")[0]
        self._is_log_test = is_log_test
        self._rules_by_id: dict[int, Rule] | None = None
        self._modules = State().modules
        self._accumulator = Accumulator()
        self._throttles = Throttles()
        self._ignored_since: dict[int, int] = {}
        self._hour_ends_at = 0.0
        self.fired = [0] * len(program.rules)
        self.earlier = EarlierEvents(program)
        self.first_seen = FirstSeenLines()
        self.differences = Differences()

    def analyze(self, arrival: Arrival) -> Verdict | None:
        """Return the verdict; None if the message is not meant for rules or is unreadable."""
        decoded = self._decode_raw_event(arrival, self.program.decoders)
        return None if decoded is None else self._apply_xml_rules(decoded)

    def _decode_raw_event(
        self, arrival: Arrival, forest: DecoderForest, is_unwrapped: bool = False
    ) -> DecodedEvent | None:
        if arrival.queue in NOT_FOR_RULES:
            return None
        event = self._build_event(arrival)
        if event is None:
            return None
        if arrival.queue in ARCHIVED_ONLY:
            return DecodedEvent(arrival, event, None)
        module = MODULES.get(arrival.queue)
        if module is not None and not self._try_decode_module_message(module, event):
            return None
        node = None
        if module is None:
            node = decode_log(forest, event, follows_byte=self._follows_byte)
            if node is not None and node.plugin == ENVELOPE:
                node = self._decode_inner_log(event, node, forest)
                _add_docker_fields(event)
            elif (
                (node is None or event.program_name is None or event.full_log[0] < 0x41)
                and self.program.reads_more_headers
                and not _has_standard_syslog_header(event, node)
            ):
                if event.full_log[10:11] == b"T" and not is_unwrapped:
                    unwrapped = self._decode_cri_line(arrival, event, node, forest)
                    if unwrapped is not None:
                        unwrapped.event.full_log = event.full_log
                        return unwrapped
                node = self._reparse_nonstandard_syslog_header(event, node, forest)
                if node is not None and node.plugin == ENVELOPE:
                    node = self._decode_inner_log(event, node, forest)
                _add_docker_fields(event)
        if event.replaced:
            add_internal_field(event, REPLACED, b"%d" % event.replaced)
        if event.lacks_fields:
            add_internal_field(event, DROPPED_FIELDS, b"true")
        return DecodedEvent(arrival, event, node)

    def _decode_inner_log(self, event: Event, envelope: DecoderNode, forest: DecoderForest) -> DecoderNode:
        """Return the decoder of the log that `envelope` has unwrapped.

        That log may be one more envelope, such as an event of laurel inside an entry of the journal.
        """
        for _ in range(2):
            node = decode_log(forest, event, follows_byte=True)
            if node is None:
                break
            if node.plugin != ENVELOPE:
                return node
        return envelope

    def _decode_cri_line(
        self, arrival: Arrival, event: Event, matched_decoder: DecoderNode | None, forest: DecoderForest
    ) -> DecodedEvent | None:
        """Decode the text behind the time, stream and flag of a container's line like a plain log.

        Return None for other logs, and if the site has written `matched_decoder` for the line as it is. In that
        case, `event` gets the fields of the container.
        """
        line = parse_cri_line(arrival.message)
        if line is None:
            return None
        if matched_decoder is not None and matched_decoder.path.startswith(_OWN_DECODERS):
            _add_container_fields(event, line.is_partial)
            return None
        decoded = self._decode_raw_event(arrival._replace(message=line.text), forest, True)
        if decoded is not None:
            decoded.arrival = arrival
            _add_container_fields(decoded.event, line.is_partial)
        return decoded

    def _apply_xml_rules(self, decoded_event: DecodedEvent) -> Verdict:
        event = decoded_event.event
        if event.at >= self._hour_ends_at and not self._is_log_test:
            self._reset_hourly_counters(event.at)
        if event.queue in ARCHIVED_ONLY:
            return Verdict(event=event)
        if event.category == FORWARDED:
            return self._build_verdict_for_forwarded_alert(event, RuleWalk(self, event, decoded_event.node))
        first, layer = self._judge_first_layer(decoded_event), self.program.starter
        first_rule = None if first.rule is None else self.program.rules_by_info.get(first.rule)
        if layer is None:
            return first
        if first_rule is not None and first_rule.silences_starter:
            if _is_count(first):  # else the starter's count would report the same series one event later
                event = self._list_starter_decodings(layer, decoded_event, True)[-1].event
                self._throttles.note_reported_count(event, first_rule.former_level)
            return first
        second = self._judge_starter_layer(layer, decoded_event, first_rule)
        if first.rule is None:
            if second.rule is not None and not layer.is_base:
                second.layer = STARTER
            return second
        self._add_starter_verdict(first, second)
        return first

    def _judge_first_layer(self, decoded_event: DecodedEvent) -> Verdict:
        event = decoded_event.event
        if event.decoder is not None and event.decoder.accumulates:
            self._merge_accumulated_decoder_fields(decoded_event)
        return self._evaluate_rule_tree(self.program.roots, decoded_event, None) or Verdict(event)

    def _merge_accumulated_decoder_fields(self, decoded_event: DecodedEvent) -> None:
        if decoded_event.node is not None:
            self._accumulator.merge_fields_from_related_events(decoded_event.event)

    def _evaluate_rule_tree(
        self, roots: list[RuleNode], decoded_event: DecodedEvent, first_rule: Rule | None
    ) -> Verdict | None:
        """Return the verdict of the rules below `roots`; None if no rule but the first layer's matches."""
        event = decoded_event.event
        walk = RuleWalk(self, event, decoded_event.node)
        walk.first_rule = first_rule
        for root in roots:
            if root.rule.category == event.category:
                matched_rule = walk.find_matching_rule(root)
                if matched_rule is first_rule and matched_rule is not None:
                    self.fired[matched_rule.number] -= 1
                    return None
                if matched_rule is not None:
                    return self._build_verdict(event, matched_rule, walk)
        return None

    def _judge_starter_layer(
        self, layer: StarterLayer, first_decoded: DecodedEvent, first_rule: Rule | None
    ) -> Verdict:
        """Return the starter layer's verdict.

        A site's decoding of an event without a rule stays, unless a starter rule above level 0 matches.
        """
        roots = layer.open_roots if first_rule is None else layer.roots
        for decoded in self._list_starter_decodings(layer, first_decoded, first_rule is not None):
            verdict = self._evaluate_rule_tree(roots, decoded, first_rule)
            if verdict is not None:
                break
        verdict = verdict or Verdict(decoded.event)
        keeps_decoding = first_rule is None and first_decoded.node not in (None, decoded.node)
        return Verdict(first_decoded.event) if keeps_decoding and verdict.level == 0 else verdict

    def _list_starter_decodings(
        self, layer: StarterLayer, first: DecodedEvent, is_answered: bool
    ) -> list[DecodedEvent]:
        """Return the forms of the event that the starter rules try in turn: their own decoding, or else the first."""
        node, event = first.node, first.event
        if event.queue in MODULES or (layer.is_base and (node is None or node.is_starter)):
            return [first.copy_unmarked() if is_answered else first]
        own = self._decode_raw_event(first.arrival, layer.decoders)
        if own is None or own.node is None or own.event.category == FORWARDED:
            return [first.copy_unmarked()]
        if own.event.decoder is not None and own.event.decoder.accumulates:
            self._merge_accumulated_decoder_fields(own)
        if node is not None and node is not own.node:
            if layer.accepts_site_decoder(node.info.name, (event.category,)):
                return [first.copy_unmarked(), own]
        return [own]

    def _add_starter_verdict(self, first: Verdict, second: Verdict) -> None:
        """Add `second` to the further verdicts of `first`. It stays an alert only if it says more."""
        event, throttles = cast(Event, second.event), self._throttles
        is_reported = first.is_alert or (
            first.is_recorded and first.rule is not None and first.rule.is_logged
        )
        level = first.level if is_reported else 0
        if is_reported and _is_count(first):
            self._throttles.note_reported_count(event, level)
        if second.rule is None:
            return
        rule = self.program.rules_by_info[second.rule]
        crosses_agents = rule.search is not None and rule.search.correlation.crosses_agents
        if second.is_alert and _is_count(second) and not crosses_agents:
            level = max(level, throttles.find_reported_count(event))
        if level and second.level < level + rule.min_gain:
            second.is_alert = second.is_mailed = False
        second.layer, second.is_added = STARTER, True
        second.responds_by_id_only = not (rule.keeps_responses and second.is_alert)
        first.further = (second,)

    def _build_verdict_for_forwarded_alert(self, event: Event, rule_walk: RuleWalk) -> Verdict:
        """Return a verdict with the rule that a forwarded alert names, without evaluating that rule's conditions.

        The verdict has no rule if the rule id is unknown or belongs to audit events, and during a log test.
        """
        alert = event.forwarded
        rule = None if alert is None or self._is_log_test else self._find_rule_by_id(alert.rule_id)
        if alert is None or rule is None:
            return Verdict(event=event)
        event.location = b"%s|%s" % (event.location, alert.place)
        event.hostname = b"%s|%s" % (event.hostname, alert.place)
        event.location, event.hostname = (
            event.location[:MAX_LOCATION_BYTES],
            event.hostname[:MAX_LOCATION_BYTES],
        )
        event.full_log = event.log = alert.log
        for name, value in (("srcip", alert.srcip), ("dstuser", alert.dstuser)):
            if value is not None:
                event.static[name] = value
        self.fired[rule.number] += 1
        return self._build_verdict(event, rule, rule_walk)

    def _find_rule_by_id(self, rule_id: int) -> Rule | None:
        if self._rules_by_id is None:
            audit_ids = self.program.find_audit_rules()
            loud = [rule for rule in reversed(self.program.rules) if not rule.is_silent]
            self._rules_by_id = {rule.info.id: rule for rule in loud if rule.info.id not in audit_ids}
        return self._rules_by_id.get(rule_id)

    def _reparse_nonstandard_syslog_header(
        self,
        event: Event,
        matched_decoder: DecoderNode | None,
        forest: DecoderForest,
    ) -> DecoderNode | None:
        """Take the host and program name from a syslog header that pre-decoding misread.

        If no decoder had matched, decode the event again. Return the matching decoder.

        If a decoder had already matched, the log text is left unchanged, because that decoder expects it in this form.
        """
        header = parse_syslog_or_device_header(
            event.full_log, skip_device_headers=matched_decoder is not None
        )
        if header is None or (matched_decoder is not None and not header.follows_byte):
            return matched_decoder
        is_known = (header.program_name, header.log) == (event.program_name, event.log)
        event.timestamp, event.program_name = header.timestamp, header.program_name
        event.header_host = header.hostname or (event.location if event.queue == FROM_NETWORK else None)
        if event.agent_id == LOCAL_AGENT:
            event.hostname = event.header_host or self._short_name
        if matched_decoder is not None or is_known:
            return matched_decoder
        event.log, event.size = header.log, len(header.log)
        return decode_log(forest, event, follows_byte=header.follows_byte)

    def _try_decode_module_message(self, module_decoder: Decode, event: Event) -> bool:
        """Decode an agent module's message into `event`.

        Return False if the message is invalid or only updates host state.
        """
        try:
            module_decoder(event, self._modules)
        except NoEvent:
            return False
        return True

    def _build_event(self, raw_event: Arrival) -> Event | None:
        message, replaced = raw_event.message, 0
        if 0 in message:
            message, replaced = replace_nuls(message)
        header = split_syslog_header(message)
        self._follows_byte = header.follows_byte
        agent, location, hostname = LOCAL_AGENT, raw_event.location, header.hostname
        header_host = find_real_host(message, header)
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
            if raw_event.queue == FROM_NETWORK:
                hostname = location if self.program.reads_more_headers else hostname
                header_host = None if header.timestamp is None else location
        log = header.log
        event = Event(
            raw_event.at,
            raw_event.queue,
            agent,
            location,
            hostname,
            message,
            log,
            len(log),
            header.timestamp,
            header.program_name,
            header_host,
        )
        event.replaced, event.age_s = replaced, raw_event.age_s
        return event

    def _build_verdict(self, event: Event, rule: Rule, rule_walk: RuleWalk) -> Verdict:
        """Return the verdict of an event that matched `rule`.

        During the rule's `ignore` period, its parent rule is used instead.
        """
        fired = self.fired[rule.number]
        previous: tuple[bytes, ...] = ()
        if rule_walk.previous:
            previous = tuple([rule_walk.previous[position] for position in sorted(rule_walk.previous)])
        is_recorded, log_span_s = rule.info.level > 0, event.log_span_s
        if is_recorded and rule.ignore_s and self._is_ignored_else_start_period(event, rule):
            if self._is_log_test:
                is_recorded = False
            elif rule_walk.parent is None:
                return Verdict(event=event)
            else:
                rule, previous, log_span_s = rule_walk.parent, (), 0
        info = rule.info
        verdict = Verdict(event, info, describe(info, event), fired, previous, rule_walk.previous_log)
        verdict.log_span_s = log_span_s
        if is_recorded:
            self._add_to_windows(event, rule, rule_walk)
            verdict.is_recorded = True
            verdict.is_alert = info.is_logged
            verdict.is_mailed = info.is_mailed
            if self._is_log_test:
                verdict.is_alert = info.level >= self.program.log_alert_level
            throttle = rule.throttle
            if throttle is not None and verdict.is_alert:
                verdict.is_alert = self._passes_throttle(throttle, event, rule)
                verdict.is_mailed = info.is_mailed and verdict.is_alert
        return verdict

    def _add_to_windows(self, event: Event, rule: Rule, rule_walk: RuleWalk) -> None:
        earlier = self.earlier
        earlier.add_to_windows(
            event, earlier.find_counting_plans(event, rule, rule_walk.passed, rule_walk.first_rule)
        )

    def _passes_throttle(self, throttle: ThrottleOption, event: Event, rule: Rule) -> bool:
        crosses_agents = rule.search is not None and rule.search.correlation.crosses_agents
        return self._throttles.admit_alert(throttle, event, rule.info.level, crosses_agents)

    def _is_ignored_else_start_period(self, event: Event, rule: Rule) -> bool:
        """Return True if the rule is within its `ignore` period; otherwise start a new period.

        In the log test, an expired period is only cleared.
        """
        since = self._ignored_since.get(rule.number)
        if since is not None and abs(int(event.read_at) - since) < rule.ignore_s:
            return True
        if self._is_log_test and since is not None:
            del self._ignored_since[rule.number]
        else:
            self._ignored_since[rule.number] = int(event.read_at)
        return False

    def _reset_hourly_counters(self, timestamp: float) -> None:
        """Reset the match counter (`firedtimes`) of every rule, and schedule the next reset for the next full hour of
        local time.
        """
        local = time.localtime(timestamp)
        self._hour_ends_at = float(int(timestamp) - local.tm_min * 60 - local.tm_sec + 3_600)
        self.fired[:] = [0] * len(self.fired)


def _add_docker_fields(event: Event) -> None:
    """Add the fields in the path of a Docker log to an event of that log."""
    if event.full_log.startswith(DOCKER_START):
        _add_container_fields(event, False)


def _add_container_fields(event: Event, is_partial: bool) -> None:
    """Add the fields in the path of a container's log, and mark a piece of a line."""
    fields = parse_container_path(event.location)
    if fields:
        replace_fields(event, PATH_FIELDS, fields)
    if is_partial:
        add_internal_field(event, PARTIAL_LINE, b"true")


def _is_count(verdict: Verdict) -> bool:
    """Return True if the verdict rests on several earlier events. Those of `check_diff` are no count."""
    return len(verdict.previous) > 1 and verdict.previous_log is None


def _has_standard_syslog_header(event: Event, matched_decoder: DecoderNode | None) -> bool:
    """Return True if pre-decoding correctly parsed the event's header as one of the two standard syslog formats.

    Two kinds of messages yield a false program name. `relay 2026-12-18T15:02:53Z host su: ...` yields part of a second
    timestamp. `host CEF:0|...` yields the format name, which is accepted only if a decoder matched.
    """
    program = event.program_name
    if program is None or event.timestamp is None:
        return False
    if matched_decoder is None and program in (b"CEF", b"LEEF"):
        return False
    if event.full_log[:1].isupper():
        return not program[:1].isdigit()
    return event.timestamp[-6:-5] in _SIGNS and b" " not in event.timestamp


class DecodedEvent:
    """An event that has been decoded but not yet checked against the rules."""

    def __init__(self, arrival: Arrival, event: Event, node: DecoderNode | None) -> None:
        self.arrival = arrival
        self.event = event
        self.node = node

    def copy_unmarked(self) -> DecodedEvent:
        """Return a copy for a later layer, without the traces of the first layer's counts."""
        copy = DecodedEvent(self.arrival, self.event.copy(), self.node)
        copy.event.mark = copy.event.log_span_s = 0
        return copy


class RuleWalk:
    """Searches the rule tree depth first for the rule that matches one event."""

    def __init__(self, oracle: Oracle, event: Event, node: DecoderNode | None) -> None:
        self._oracle = oracle
        self._event = event
        self._node = node
        self._name = event.decoder.name if event.decoder else None
        self._exhausted: set[RuleNode] | None = None
        """The `noalert` rules with several parents below which nothing matched. Each is searched once."""
        self.first_rule: Rule | None = None
        """The rule of the first layer, if this search is in a later one."""
        self.previous: dict[int, bytes] = {}
        self.previous_log: bytes | None = None
        self.parent: Rule | None = None
        self._groups_above = b""
        self.passed: tuple[Rule, ...] = ()
        """Ancestor rules that still count the event for correlation, although a descendant rule produced the verdict."""

    def find_matching_rule(self, node: RuleNode) -> Rule | None:
        """Return the deepest rule that matches the event in the subtree of `node`, or None if no rule there matches."""
        rule = node.rule
        if rule.decoded_as is not None and rule.decoded_as != self._name:
            return None
        if self._exhausted is not None and node in self._exhausted:
            return None
        event = self._event
        if not all(passes(condition.check, event) for condition in rule.conditions):
            return None
        for alias in rule.aliases:
            apply_alias(alias, event)
        if rule.search is not None or rule.lookups or rule.keeps_difference or rule.asks_first_seen:
            # A rule that stands in both layers must not meet the event that the first layer has just remembered.
            is_repeated = self.first_rule is not None and not rule.is_starter and rule.remembers_events()
            if is_repeated or not self.passes_stateful_conditions(rule):
                return None
        for child in node.children:
            self._groups_above = rule.info.groups
            matched_rule = self.find_matching_rule(child)
            if matched_rule is not None:
                if self.parent is None:
                    self.parent = rule
                search = child.rule.search
                if search is not None and search.counts_alone and rule.info.level > 0 and not rule.is_silent:
                    self.passed += (rule,)
                return matched_rule
        if rule.is_silent:
            if node.has_many_parents:
                self._exhausted = self._exhausted or set()
                self._exhausted.add(node)
            return None
        self._oracle.fired[rule.number] += 1
        return rule

    def _is_event_first_time_seen(self, rule: Rule) -> bool:
        event = self._event
        if event.is_first_seen is not None:
            return event.is_first_seen
        return self._node is not None and self._oracle.first_seen.record_if_first_seen(event, self._node)

    def passes_stateful_conditions(self, rule: Rule) -> bool:
        """Return True if the event passes the rule's `check_diff`, `if_fts`, list lookups and search of earlier
        events.
        """
        state, event = self._oracle, self._event
        if rule.keeps_difference:
            before = state.differences.store_log_and_get_previous_if_changed(event, rule.info.id)
            if before is None:
                return False
            self.previous_log = before
            self.previous = {0: b"Previous output:", 1: before}
        if rule.asks_first_seen and not self._is_event_first_time_seen(rule):
            return False
        for lookup in rule.lookups:
            if not passes_lookup(lookup, event):
                return False
        if rule.search is not None and rule.search.success_group is not None:
            return state.earlier.count_attempt(rule.search, event, self._groups_above, self.previous)
        if rule.search is not None:
            return state.earlier.try_fire_frequency_rule(rule.search, rule.info.level, event, self.previous)
        return True
