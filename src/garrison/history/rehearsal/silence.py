"""Finds sources that went silent against their own habit, and decoders that stopped matching. Pure.

The period is cut into SLOTS, and each node reports the slots in which a source sent events:

    node 1    ##.##.##................      the agent moved to node 2, so the slots of all nodes are joined first
    node 2    .........##.##..........
                            └─ silence: more than twice the usual pause

The usual pause is the second longest distance between two active slots. So a single outage does not become a habit,
but nights and weekends do.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Literal, TypeVar

from msgspec import Meta

from garrison.history.rehearsal.idle_rules import IdleRules, RulePosition, find_idle_rules
from garrison.history.rehearsal.period import Amount, JobValue, Moment, ReplayPeriod

SLOTS = 720
"""A slot is an hour in 30 days."""
MIN_ACTIVE_SLOTS = 6
"""Active slots that make a habit."""
SILENCE_FACTOR = 2
"""Usual pauses that make a silence."""

Key = TypeVar("Key")
SourceKind = Literal["agent", "file", "sender"]


class Activity(JobValue, frozen=True, kw_only=True, array_like=True):
    """Events on one node, of an agent (`owner`) and a location (`name`), or of a program and a decoder.

    A syslog sender has no owner, and events without a decoder have no name. `slots` is a big-endian number with one
    bit for each slot, the oldest first.
    """

    owner: str
    name: str
    slots: Annotated[bytes, Meta(max_length=SLOTS // 8)]
    events: Amount
    last_at: Moment


class NodeActivity(JobValue, frozen=True, kw_only=True, tag="quiet"):
    """The report of one node. `matched` and `decoders` are the rules and decoders of all its verdicts.

    `with_fields` counts only those events of `programs` from which the decoder read a field.
    """

    sources: tuple[Activity, ...]
    programs: tuple[Activity, ...]
    with_fields: tuple[Activity, ...]
    matched: frozenset[int]
    decoders: frozenset[str]
    positions: tuple[RulePosition, ...]


class SilentSource(JobValue, frozen=True, kw_only=True):
    """A silent agent, one silent file of an agent that still sends, or a silent syslog sender."""

    kind: SourceKind
    agent_id: str
    agent_name: str
    location: str
    events: int
    last_at: float
    usual_pause_s: float


class StoppedDecoder(JobValue, frozen=True, kw_only=True):
    """A decoder that matched `events` of a program until `last_at`. The program logged until `undecoded_at`.

    With the loss `fields`, the decoder still recognizes the program but reads no field from its lines.
    """

    loss: Literal["lines", "fields"]
    decoder: str
    program: str
    events: int
    last_at: float
    undecoded_at: float


class SilenceResult(JobValue, frozen=True, kw_only=True, tag="quiet"):
    """All findings, the newest silence first. `watched` counts the sources that have a habit."""

    watched: int
    sources: tuple[SilentSource, ...]
    decoders: tuple[StoppedDecoder, ...]
    rules: tuple[IdleRules, ...]


@dataclass(slots=True)
class Habit:
    """The sum of several activities, with `slots` as a number."""

    slots: int = 0
    events: int = 0
    last_at: float = 0.0

    def add(self, slots: int, events: int, last_at: float) -> None:
        """Count further events."""
        self.slots |= slots
        self.events += events
        self.last_at = max(self.last_at, last_at)

    def usual_pause_s(self, period: ReplayPeriod) -> float:
        """Return the usual pause, which is infinite without a habit."""
        if self.slots.bit_count() < MIN_ACTIVE_SLOTS:
            return float("inf")
        gaps = sorted(map(len, f"{self.slots:b}".rstrip("0").split("1")))
        return (gaps[-2] + 1) * (period.until - period.since) / SLOTS

    def is_silent(self, period: ReplayPeriod, at: float) -> bool:
        """Return True if the pause from the last event until `at` is against the habit."""
        return at - self.last_at > SILENCE_FACTOR * self.usual_pause_s(period)


def find_silence(
    reports: Sequence[NodeActivity], period: ReplayPeriod, agents: Mapping[str, str]
) -> SilenceResult:
    """Return the findings in the reports of all nodes. The first report gives the rule tree.

    `agents` maps the ids of all agents to their names; the silence of a removed agent is no finding.
    """
    rows = [row for report in reports for row in report.sources if not row.owner or row.owner in agents]
    habits = _merge_habits(rows, _owner_and_name)
    habits |= _merge_habits((row for row in rows if row.owner), lambda row: (row.owner, ""))
    silent = {key: habit for key, habit in habits.items() if habit.is_silent(period, period.until)}
    sources = (
        SilentSource(
            kind="sender" if not agent else "file" if location else "agent",
            agent_id=agent,
            agent_name=agents.get(agent, ""),
            location=location,
            events=habit.events,
            last_at=habit.last_at,
            usual_pause_s=habit.usual_pause_s(period),
        )
        for (agent, location), habit in silent.items()
        if not location or (agent, "") not in silent
    )
    matched = {rule for report in reports for rule in report.matched}
    decoders = {name for report in reports for name in report.decoders}
    return SilenceResult(
        watched=sum(habit.slots.bit_count() >= MIN_ACTIVE_SLOTS for habit in habits.values()),
        sources=tuple(sorted(sources, key=lambda each: -each.last_at)),
        decoders=_find_stopped_decoders(reports, period),
        rules=find_idle_rules(reports[0].positions, matched, decoders),
    )


def _merge_habits(rows: Iterable[Activity], key: Callable[[Activity], Key]) -> dict[Key, Habit]:
    habits: dict[Key, Habit] = defaultdict(Habit)
    for row in rows:
        habits[key(row)].add(int.from_bytes(row.slots), row.events, row.last_at)
    return dict(habits)


def _find_stopped_decoders(
    reports: Sequence[NodeActivity], period: ReplayPeriod
) -> tuple[StoppedDecoder, ...]:
    """Return the decoders that were already silent when their program last logged a line that they did not read."""
    lines = _merge_habits((row for report in reports for row in report.programs), _owner_and_name)
    fields = _merge_habits((row for report in reports for row in report.with_fields), _owner_and_name)
    stopped_decoders = (
        StoppedDecoder(
            loss="lines" if habits is lines else "fields",
            decoder=decoder,
            program=program,
            events=habit.events,
            last_at=habit.last_at,
            undecoded_at=rest.last_at,
        )
        for habits in (lines, fields)
        for (program, decoder), habit in habits.items()
        if (rest := lines.get((program, "" if habits is lines else decoder)))
        and habit.is_silent(period, rest.last_at)
    )
    return tuple(sorted(stopped_decoders, key=lambda each: -each.last_at))


def _owner_and_name(row: Activity) -> tuple[str, str]:
    return row.owner, row.name
