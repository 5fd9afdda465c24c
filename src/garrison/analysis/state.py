"""The state of an analyzer between events, and its transfer to a new program. Pure.

    state = new_state(program, memory_size)
    state = transferred(state, old_program, new_program, memory_size)      after a change of the ruleset

Rules are paired by id and equal text. The new rule keeps the old one's counter, its ignore time and the events that
matched it, so a burst that began before a reload is still detected. If a rule changed or was removed, its events are no
longer counted by id or group; only searches through their logs still find them. First-seen lines, kept logs and
accumulated fields depend on decoders, hosts and rule ids, so they stay.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from garrison.analysis.memory import Accumulator, Differences, FirstSeenLines
from garrison.analysis.modules.dispatch import ModuleMemory
from garrison.analysis.program import Program, Rule
from garrison.analysis.rules.throttle import ThrottleTable
from garrison.analysis.sigma.run import SigmaMemory
from garrison.analysis.window import EarlierEvents


@dataclass(slots=True, kw_only=True)
class State:
    """The state of one analyzer. `fired` counts the matches of each rule, by the rule's number.

    `ignored_since` maps rule numbers to the second in which their `ignore` time began. The counters of `fired` are reset
    at `hour_ends_at`.
    """

    earlier: EarlierEvents
    fired: list[int]
    ignored_since: dict[int, int] = field(default_factory=dict)
    first_seen: FirstSeenLines = field(default_factory=FirstSeenLines)
    differences: Differences = field(default_factory=Differences)
    accumulator: Accumulator = field(default_factory=Accumulator)
    modules: ModuleMemory = field(default_factory=ModuleMemory)
    sigma: SigmaMemory = field(default_factory=SigmaMemory)
    throttles: ThrottleTable = field(default_factory=ThrottleTable)
    hour_ends_at: float = 0.0
    unfinished: int = 0
    """Events whose patterns were not fully searched, because they took too long."""

    def __post_init__(self) -> None:
        self.modules.results.seen = self.first_seen

    def forgotten(self) -> Mapping[str, int]:
        """Return how many entries of each kind were dropped to bound memory and time."""
        return {
            "events": self.earlier.forgotten + self.sigma.groups.forgotten,
            "first_seen": self.first_seen.forgotten,
            "differences": self.differences.forgotten,
            "accumulated": self.accumulator.forgotten,
            "unfinished": self.unfinished,
            "modules": self.modules.forgotten,
            "undecoded": self.modules.refused,
        }


def new_state(
    program: Program,
    memory_size: int,
    *,
    first_seen: FirstSeenLines | None = None,
    differences: Differences | None = None,
) -> State:
    """Return the state of a new analyzer, with the stored memory of former runs."""
    return State(
        earlier=EarlierEvents(program, memory_size),
        fired=[0] * len(program.rules),
        first_seen=first_seen or FirstSeenLines(),
        differences=differences or Differences(),
    )


def transferred(state: State, old: Program, new: Program, memory_size: int) -> State:
    """Return the state for program `new`. It takes over the parts of `state`, which must not be used any more."""
    successors = _successors(old.rules, new.rules)
    fired = [0] * len(new.rules)
    ignored: dict[int, int] = {}
    for number, rule in successors.items():
        fired[rule.number] = state.fired[number]
        if number in state.ignored_since:
            ignored[rule.number] = state.ignored_since[number]
    return State(
        earlier=state.earlier.transferred(new, memory_size, lambda rule: successors.get(rule.number)),
        fired=fired,
        ignored_since=ignored,
        first_seen=state.first_seen,
        differences=state.differences,
        accumulator=state.accumulator,
        modules=state.modules,
        sigma=state.sigma,
        throttles=state.throttles,
        hour_ends_at=state.hour_ends_at,
        unfinished=state.unfinished,
    )


def _successors(old: Sequence[Rule], new: Sequence[Rule]) -> dict[int, Rule]:
    """Map the number of each old rule to the new rule with the same id and text; equal rules are paired in order."""
    waiting: dict[tuple[int, bytes], list[Rule]] = {}
    for rule in reversed(new):
        waiting.setdefault((rule.info.id, rule.definition), []).append(rule)
    found: dict[int, Rule] = {}
    for rule in old:
        same = waiting.get((rule.info.id, rule.definition))
        if same:
            found[rule.number] = same.pop()
    return found
