"""The state of an analyzer between events, and its transfer to a new program. Pure.

    state = new_state(program, memory_bytes)
    state = transferred(state, old_program, new_program, memory_bytes)      after a change of the ruleset

Rules are paired by id and equal text. The new rule keeps the old one's counter and its ignore time. The table of the
memory passes to the new state as it is, so a burst that began before a reload is still detected.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from garrison.analysis.memory import Accumulator, Differences, FirstSeenLines
from garrison.analysis.memory_table import DEFAULT_BYTES, MemoryTable
from garrison.analysis.modules.assessment_results import Results
from garrison.analysis.modules.dispatch import ModuleMemory
from garrison.analysis.program import Program, Rule
from garrison.analysis.rules.throttle import Throttles
from garrison.analysis.sigma.correlation import CorrelationGroups
from garrison.analysis.sigma.run import SigmaMemory
from garrison.analysis.window import EarlierEvents


@dataclass(slots=True, kw_only=True)
class State:
    """The state of one analyzer. `fired` counts the matches of each rule, by the rule's number.

    `ignored_since` maps rule numbers to the second in which their `ignore` time began. The counters of `fired` are reset
    at `hour_ends_at`.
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
    ignored_since: dict[int, int] = field(default_factory=dict)
    hour_ends_at: float = 0.0
    unfinished: int = 0
    """Events whose patterns were not fully searched, because they took too long."""

    lacking_fields: int = 0
    """Events with more fields than the decoders keep."""

    def forgotten(self) -> Mapping[str, int]:
        """Return how many entries of each kind were dropped to bound memory and time."""
        return {
            **self.table.forgotten,
            "fields": self.lacking_fields,
            "unfinished": self.unfinished,
            "modules": self.modules.forgotten,
            "undecoded": self.modules.refused,
        }


def new_state(program: Program, memory_bytes: int = DEFAULT_BYTES) -> State:
    """Return the state of a new analyzer, whose table holds at most `memory_bytes`."""
    table = MemoryTable(memory_bytes)
    first_seen = FirstSeenLines(table)
    return State(
        table=table,
        earlier=EarlierEvents(program, table),
        throttles=_make_throttles(program, table),
        first_seen=first_seen,
        differences=Differences(table),
        accumulator=Accumulator(table),
        modules=ModuleMemory(Results(first_seen)),
        sigma=SigmaMemory(CorrelationGroups(table)),
        fired=[0] * len(program.rules),
    )


def transfer_state(state: State, old: Program, new: Program, memory_bytes: int = DEFAULT_BYTES) -> State:
    """Return the state for program `new`. It takes over the parts of `state`, which must not be used any more."""
    successors = _map_old_to_new_rules(old.rules, new.rules)
    fired = [0] * len(new.rules)
    ignored: dict[int, int] = {}
    for number, rule in successors.items():
        fired[rule.number] = state.fired[number]
        if number in state.ignored_since:
            ignored[rule.number] = state.ignored_since[number]
    table = state.table
    table.max_bytes = memory_bytes
    return replace(
        state,
        earlier=EarlierEvents(new, table),
        throttles=_make_throttles(new, table),
        fired=fired,
        ignored_since=ignored,
    )


def _make_throttles(program: Program, table: MemoryTable) -> Throttles:
    return Throttles([rule.throttle for rule in program.rules if rule.throttle is not None], table)


def _map_old_to_new_rules(old: Sequence[Rule], new: Sequence[Rule]) -> dict[int, Rule]:
    """Map the number of each old rule to the new rule with the same id and text; equal rules are paired in order."""
    waiting: dict[tuple[int, bytes], list[Rule]] = {}
    for rule in reversed(new):
        waiting.setdefault((rule.info.id, rule.definition), []).append(rule)
    new_rules: dict[int, Rule] = {}
    for rule in old:
        same = waiting.get((rule.info.id, rule.definition))
        if same:
            new_rules[rule.number] = same.pop()
    return new_rules
