"""The memory of Sigma correlations: events, values or rules that each group showed within a time span. Pure.

A group is named by its rule, the rule's logic and the values of `group-by`. So it outlives a reload of the ruleset
unless its rule changed. A group starts again after each alert. Source: the Sigma correlation specification 2.1.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b

from garrison.analysis.event import Event
from garrison.analysis.memory_table import SIGMA_GROUPS, MemoryTable, worth_of_count
from garrison.analysis.sigma.model import CorrelationLogic
from garrison.analysis.sigma.record import SEPARATOR, SigmaRecord, field_key

GROUP_BYTES, ENTRY_BYTES = 450, 120
"""Memory of an empty group with its key, and of each entry."""

_Entries = dict[int | bytes, float]
"""The time of each counted event, value or rule, the oldest first; for a sequence, its start by the step reached."""


class CorrelationGroups:
    """The groups of all correlations, in `table`."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table
        self._events = 0

    def count(
        self, uuid: str, logic: CorrelationLogic, matched: Mapping[str, SigmaRecord], event: Event
    ) -> SigmaRecord | None:
        """Count one event that `matched` some rules. Return its record if the correlation is complete, else None."""
        self._events += 1
        # The last step comes first, so that one event cannot take two steps of a sequence.
        for step in reversed(range(len(logic.rules))):
            rule = logic.rules[step]
            record = matched.get(rule.uuid)
            if record is None or (group := _digest(record, rule.group_by)) is None:
                continue
            key = ((SIGMA_GROUPS, uuid.encode(), b""), logic, group)
            entries: _Entries = self._table.get(key) or {}
            if self._add_and_check_complete(entries, logic, step, record, event.at):
                self._table.remove(key)
                return record
            if entries:
                size = GROUP_BYTES + ENTRY_BYTES * len(entries)
                worth = worth_of_count(len(entries), logic.count - 1)
                self._table.put(
                    key, entries, event.sender(), size, event.at, event.at + logic.timespan_s, worth
                )
        return None

    def _add_and_check_complete(
        self, entries: _Entries, logic: CorrelationLogic, step: int, record: SigmaRecord, at: float
    ) -> bool:
        earliest = at - logic.timespan_s
        if entries and next(iter(entries.values())) > at:  # the clock went back, and no entry would expire
            entries.update({name: min(seen_at, at) for name, seen_at in entries.items()})
        entry: int | bytes | None
        match logic.kind:
            case "temporal_ordered":
                began = entries.get(step - 1) if step else at
                if began is None or began < earliest:
                    return False
                entries[step] = began
                return step == len(logic.rules) - 1
            case "temporal":
                entry = step
            case "event_count":
                entry = self._events
            case "value_count":
                entry = _digest(record, (logic.rules[step].field,))
        if entry is None:
            return False
        entries.pop(entry, None)
        entries[entry] = at
        while entries[oldest := next(iter(entries))] < earliest:
            del entries[oldest]
        return len(entries) >= logic.count


def _digest(record: SigmaRecord, fields: tuple[str, ...]) -> bytes | None:
    """Return a short stand-in for the values of some fields; None if one is missing."""
    values = [record.folded(field_key(name.encode())) for name in fields]
    return blake2b(SEPARATOR.join(values), digest_size=16).digest() if all(values) else None
