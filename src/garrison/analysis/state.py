"""Holds the state that an analyzer keeps between events, and carries it over when the ruleset is reloaded. Pure.

    state = new_state(program, memory_bytes)
    state = transfer_state(state, old_program, new_program, memory_bytes)      after a change of the ruleset

A rule whose id and XML are unchanged keeps its match counter and its `ignore` period. The detection state
table passes to the new state as it is, so a burst that began before a reload is still detected.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from garrison.analysis.memory import Accumulator, Differences, FirstSeenLines, IgnorePeriods
from garrison.analysis.memory_table import DEFAULT_BYTES, MemoryTable
from garrison.analysis.modules.assessment_results import AssessmentResults
from garrison.analysis.modules.dispatch import ModuleMemory
from garrison.analysis.program import Program, Rule
from garrison.analysis.rules.throttle import Throttles
from garrison.analysis.sigma.correlation import CorrelationGroups
from garrison.analysis.sigma.run import SigmaMemory
from garrison.analysis.window import EarlierEvents


@dataclass(slots=True, kw_only=True)
class State:
    """The state of one analyzer. `fired` counts the matches of each rule, by the rule's number.

    The counters of `fired` are reset at `hour_ends_at`.
    """

    table: MemoryTable
    earlier: EarlierEvents
    throttles: Throttles
    first_seen: FirstSeenLines
    differences: Differences
    accumulator: Accumulator
    modules: ModuleMemory
    sigma: SigmaMemory
    fired: list[int]
    ignore_periods: IgnorePeriods
    hour_ends_at: float = 0.0
    unfinished: int = 0
    """Number of events whose pattern searches were aborted because they took too long."""

    lacking_fields: int = 0
    """Number of events that lost fields because they exceeded the decoders' field limit."""

    def get_drop_counts(self) -> Mapping[str, int]:
        """Return counts by cause of what the analyzer dropped: evicted state entries, events that lost fields, aborted
        searches and undecodable messages.
        """
        return {
            **self.table.forgotten,
            "fields": self.lacking_fields,
            "unfinished": self.unfinished,
            "modules": self.modules.evicted_count,
            "undecoded": self.modules.refused,
        }


def new_state(program: Program, memory_bytes: int = DEFAULT_BYTES) -> State:
    """Return empty state for a new analyzer. Its detection state table may use at most `memory_bytes`."""
    table = MemoryTable(memory_bytes)
    first_seen = FirstSeenLines(table)
    return State(
        table=table,
        earlier=EarlierEvents(program, table),
        throttles=_make_throttles(program, table),
        first_seen=first_seen,
        differences=Differences(table),
        accumulator=Accumulator(table),
        modules=ModuleMemory(AssessmentResults(first_seen)),
        sigma=SigmaMemory(CorrelationGroups(table)),
        fired=[0] * len(program.rules),
        ignore_periods=IgnorePeriods(table),
    )


def transfer_state(
    state: State, old_program: Program, new_program: Program, memory_bytes: int = DEFAULT_BYTES
) -> State:
    """Return the analyzer state for the reloaded ruleset `new_program`, carrying over counters and detection state.

    `state` must not be used afterwards.
    """
    successors = _map_old_to_new_rules(old_program.rules, new_program.rules)
    fired = [0] * len(new_program.rules)
    for number, rule in successors.items():
        fired[rule.number] = state.fired[number]
    table = state.table
    table.max_bytes = memory_bytes
    return replace(
        state,
        earlier=EarlierEvents(new_program, table),
        throttles=_make_throttles(new_program, table),
        fired=fired,
    )


def _make_throttles(program: Program, table: MemoryTable) -> Throttles:
    return Throttles([rule.throttle for rule in program.rules if rule.throttle is not None], table)


def _map_old_to_new_rules(old: Sequence[Rule], new: Sequence[Rule]) -> dict[int, Rule]:
    """Map the number of each old rule to the new rule with the same id and text; equal rules are paired in order."""
    unpaired: dict[tuple[int, bytes], list[Rule]] = {}
    for rule in reversed(new):
        unpaired.setdefault((rule.info.id, rule.definition), []).append(rule)
    new_rules: dict[int, Rule] = {}
    for rule in old:
        same = unpaired.get((rule.info.id, rule.definition))
        if same:
            new_rules[rule.number] = same.pop()
    return new_rules
