"""Tracks the state of Sigma correlation rules.

For each `group-by` group, it counts the events, distinct values or matched rules within a time span. Pure.

A group is keyed by its rule, the rule's logic and the `group-by` values. It therefore survives a ruleset reload unless
its rule changed. A group is reset after each alert. A late event counts by the time of its reading, and makes no other
entry expire. Source: the Sigma correlation specification 2.1.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b

import msgspec

from garrison.analysis.event import MAX_LATE_EVENTS, Event
from garrison.analysis.log_times import find_excess_span
from garrison.analysis.memory_table import SIGMA_GROUPS, MemoryTable, Topic, retention_priority
from garrison.analysis.sigma.model import CorrelationLogic
from garrison.analysis.sigma.record import SEPARATOR, SigmaRecord, normalize_field_name

GROUP_BYTES, ENTRY_BYTES = 450, 120
"""Estimated memory of one entry of a correlation group. GROUP_BYTES is that of an empty group with its key."""

_Entries = dict[int | bytes, float]
"""Maps each counted event, value or rule to its time, oldest first.

For an ordered sequence, maps each step reached to the sequence's start time. A late event's step is stored
as `~step`, so that it does not replace that of a newer sequence.
"""

Evidence = list[tuple[float, bytes, bytes]]
"""Time, sender and log of a group's first event and its last events, in the order of their arrival."""

MAX_EVIDENCE, MAX_EVIDENCE_BYTES = 11, 2_048
"""Earlier logs that a group keeps for its alert, and the length to which each is cut."""


class CorrelationGroups:
    """Counts events per `group-by` group for all Sigma correlation rules, and stores the counts in `table`."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table
        self._topics: dict[tuple[str, CorrelationLogic], Topic] = {}
        self.evidence: Evidence = []
        """The earlier events of the last correlation that fired."""
        self.log_span_s = 0
        """`Verdict.log_span_s` of that correlation."""

    def count_event(
        self,
        correlation_uuid: str,
        logic: CorrelationLogic,
        records_by_matched_rule: Mapping[str, SigmaRecord],
        event: Event,
    ) -> SigmaRecord | None:
        """Count an event towards one Sigma correlation rule.

        `records_by_matched_rule` maps the UUID of each Sigma rule that the event matched to the matching record.

        Return the record that makes the correlation fire, or None if it does not fire.
        """
        # The last step comes first, so that one event cannot take two steps of a sequence.
        serial, read_at, is_late = 0, event.read_at, event.age_s > 0
        for step in reversed(range(len(logic.rules))):
            rule = logic.rules[step]
            record = records_by_matched_rule.get(rule.uuid)
            if record is None or (group := _hash_field_values(record, rule.group_by)) is None:
                continue
            key = (self._get_topic(correlation_uuid, logic), group)
            stored: tuple[_Entries, Evidence] | None = self._table.get(key)
            entries, evidence = stored or ({}, [])
            nearby = [item for item in evidence if abs(read_at - item[0]) <= logic.timespan_s]
            evidence = evidence if is_late else nearby
            is_first_step, serial = not serial, serial or self._table.next_serial()
            if self._add_match_and_test_threshold(entries, logic, step, record, read_at, serial, is_late):
                self._table.remove(key)
                self.evidence = nearby[-MAX_EVIDENCE:]
                logs = [*(item[1:] for item in nearby), (event.sender_id(), event.full_log)]
                self.log_span_s = find_excess_span(logs, logic.timespan_s, event.at)
                return record
            if entries:
                sender, item = event.sender_id(), event.full_log[:MAX_EVIDENCE_BYTES]
                if is_first_step:
                    evidence = [*evidence[:1], *evidence[1:][1 - MAX_EVIDENCE :], (read_at, sender, item)]
                size = estimate_group_bytes(len(entries), evidence)
                priority = retention_priority(len(entries), logic.count - 1)
                expires_at = event.at + logic.timespan_s
                self._table.put(key, (entries, evidence), sender, size, event.at, expires_at, priority)
        return None

    def _get_topic(self, correlation_uuid: str, logic: CorrelationLogic) -> Topic:
        topic = self._topics.get((correlation_uuid, logic))
        if topic is None:
            digest = blake2b(msgspec.json.encode(logic), digest_size=8).digest()
            topic = self._topics[correlation_uuid, logic] = (SIGMA_GROUPS, correlation_uuid.encode(), digest)
        return topic

    def _add_match_and_test_threshold(
        self,
        group_entries: _Entries,
        logic: CorrelationLogic,
        rule_position: int,
        record: SigmaRecord,
        timestamp: float,
        serial: int,
        is_late: bool,
    ) -> bool:
        earliest = timestamp - logic.timespan_s
        if (
            not is_late and group_entries and next(iter(group_entries.values())) > timestamp
        ):  # the clock went back, and no entry would expire
            group_entries.update({name: min(seen_at, timestamp) for name, seen_at in group_entries.items()})
        entry: int | bytes | None
        match logic.kind:
            case "temporal_ordered":
                began = _find_sequence_start(group_entries, rule_position, timestamp, is_late)
                if began is None or began < earliest:
                    return False
                group_entries[~rule_position if is_late else rule_position] = began
                return rule_position == len(logic.rules) - 1
            case "temporal":
                entry = rule_position
            case "event_count":
                entry = serial
            case "value_count":
                entry = _hash_field_values(record, (logic.rules[rule_position].field,))
        if entry is None:
            return False
        if is_late:
            return _add_late_entry(group_entries, entry, timestamp, logic)
        group_entries.pop(entry, None)
        group_entries[entry] = timestamp
        while group_entries[oldest := next(iter(group_entries))] < earliest:
            del group_entries[oldest]
        return len(group_entries) >= logic.count


def _find_sequence_start(entries: _Entries, step: int, timestamp: float, is_late: bool) -> float | None:
    """Return the start of the newest sequence that an event of this step continues; None if there is none."""
    if not step:
        return timestamp
    starts = [entries[former] for former in (step - 1, ~(step - 1)) if former in entries]
    return max([start for start in starts if start <= timestamp or not is_late], default=None)


def _add_late_entry(entries: _Entries, entry: int | bytes, timestamp: float, logic: CorrelationLogic) -> bool:
    """Sort a late event in, and return True if one time span holds it together with enough other entries."""
    span_s = logic.timespan_s
    times = [at for name, at in entries.items() if name != entry and abs(at - timestamp) <= span_s]
    times = sorted([*times, timestamp])
    if any(last - first <= span_s for first, last in zip(times, times[logic.count - 1 :], strict=False)):
        return True
    entries[entry] = max(timestamp, entries.get(entry, timestamp))
    kept = sorted(entries.items(), key=lambda item: item[1])[-(logic.count + MAX_LATE_EVENTS) :]
    entries.clear()
    entries.update(kept)
    return False


def estimate_group_bytes(entry_count: int, evidence: Evidence) -> int:
    """Return the estimated memory of one group."""
    return (
        GROUP_BYTES + ENTRY_BYTES * (entry_count + len(evidence)) + sum([len(item[2]) for item in evidence])
    )


def _hash_field_values(record: SigmaRecord, fields: tuple[str, ...]) -> bytes | None:
    """Return a 16-byte hash of the record's values for `fields`; None if any of them is missing."""
    keys = [normalize_field_name(name.encode()) for name in fields]
    if not all(map(record.has_value, keys)):
        return None
    return blake2b(SEPARATOR.join(map(record.normalized_text, keys)), digest_size=16).digest()
