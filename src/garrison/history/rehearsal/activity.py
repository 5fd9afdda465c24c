"""One node's activity by source, program and decoder, from counts over the columns of its history. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from garrison.analysis.event import FROM_NETWORK
from garrison.analysis.program import Program
from garrison.core.log import printable
from garrison.history.rehearsal.idle_rules import rule_positions
from garrison.history.rehearsal.period import ReplayPeriod
from garrison.history.rehearsal.silence import SLOTS, Activity, Habit, NodeActivity

MAX_SOURCES = 100_000
"""Log files and senders of one node."""
MAX_AGENT_SOURCES = 1_000
"""Locations of one agent."""
MAX_PROGRAMS = 10_000
"""Program names whose activity a job follows."""
OTHER_LOCATIONS = "(other locations)"

STATEMENT = f"""
SELECT agent, location, program, decoder, has_fields, rule, slot, count(*), min(at_ms) / 1000, max(at_ms) / 1000
FROM (
    SELECT CASE WHEN "event.queue" = '{FROM_NETWORK}' AND "agent.id" = '000' THEN '' ELSE "agent.id" END AS agent,
        coalesce("log.file.path", '') AS location,
        coalesce("process.name", "log.file.path", '') AS program,
        coalesce("decoder.name", '') AS decoder,
        fields IS NOT NULL AS has_fields,
        try_cast("rule.id" AS INTEGER) AS rule,
        least({SLOTS - 1}, greatest(0, floor((at_ms / 1000 - ?) / ?)))::INTEGER AS slot,
        at_ms
    FROM records
)
GROUP BY GROUPING SETS ((agent, location, slot), (program, decoder, has_fields, slot), (rule))
"""
"""Three counts in one pass. The location stands for the program in logs without a syslog header."""

_Habits = dict[tuple[str, str], Habit]


class ActivityCounts:
    """Adds up the rows of STATEMENT, whose parameters are `values`. `is_cut`: a limit left sources or programs out."""

    def __init__(self, period: ReplayPeriod) -> None:
        self.values = period.since, (period.until - period.since) / SLOTS
        self.is_cut = False
        self._sources: _Habits = {}
        self._programs: _Habits = {}
        self._with_fields: _Habits = {}
        self._locations = Counter[str]()
        self._matched: set[int] = set()
        self._decoders: set[str] = set()

    def add(self, row: Sequence[Any]) -> tuple[int, float]:
        """Return the number of new events in the row, and the time of its oldest event."""
        agent, location, program, decoder, has_fields, rule, slot, events, first_at, last_at = row
        seen = 1 << (SLOTS - 1 - (slot or 0)), events, last_at
        if agent is not None:
            self._get_or_add_habit(self._sources, self._source(agent, printable(location)), MAX_SOURCES).add(
                *seen
            )
            return events, first_at
        if program is not None:
            key = printable(program), printable(decoder)
            self._decoders.add(key[1])
            self._get_or_add_habit(self._programs, key, MAX_PROGRAMS).add(*seen)
            if has_fields and decoder:
                self._get_or_add_habit(self._with_fields, key, MAX_PROGRAMS).add(*seen)
        elif rule is not None:
            self._matched.add(rule)
        return 0, first_at

    def _source(self, agent: str, location: str) -> tuple[str, str]:
        """Return the key of a source. Locations beyond the limits still count for their agent, which is not silent."""
        if agent and (agent, location) not in self._sources:
            self._locations[agent] += 1
            if self._locations[agent] > MAX_AGENT_SOURCES or len(self._sources) >= MAX_SOURCES:
                location = OTHER_LOCATIONS
                self._sources.setdefault((agent, location), Habit())
        return agent, location

    def _get_or_add_habit(self, habits: _Habits, key: tuple[str, str], limit: int) -> Habit:
        if key not in habits and len(habits) >= limit:
            self.is_cut = True
            return Habit()
        return habits.setdefault(key, Habit())

    def report(self, program: Program) -> NodeActivity:
        """Return the counts, with the rule tree of the node's `program`."""
        return NodeActivity(
            sources=_to_activities(self._sources),
            programs=_to_activities(self._programs),
            with_fields=_to_activities(self._with_fields),
            matched=frozenset(self._matched),
            decoders=frozenset(self._decoders),
            positions=rule_positions(program),
        )


def _to_activities(habits: _Habits) -> tuple[Activity, ...]:
    return tuple(
        Activity(
            owner=owner,
            name=name,
            slots=habit.slots.to_bytes(SLOTS // 8),
            events=habit.events,
            last_at=habit.last_at,
        )
        for (owner, name), habit in habits.items()
    )
