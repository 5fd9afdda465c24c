"""Summarizes one node's event activity by log source, program and decoder, from SQL counts over its history. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

from garrison.analysis.event import FROM_NETWORK
from garrison.analysis.program import Program
from garrison.core.log import printable
from garrison.history.rehearsal.idle_rules import list_rule_positions
from garrison.history.rehearsal.intel_needs import IntelNeed
from garrison.history.rehearsal.missing_sources import count_source_readers
from garrison.history.rehearsal.period import ReplayPeriod
from garrison.history.rehearsal.sigma_sources import SourceSampler, list_sigma_rule_needs
from garrison.history.rehearsal.silence import SLOTS, Activity, ActivityPattern, NodeActivity

MAX_SOURCES = 100_000
"""Maximum number of log sources (log files and syslog senders) tracked on one node."""
MAX_AGENT_SOURCES = 1_000
"""Maximum number of log locations tracked for one agent."""
MAX_PROGRAMS = 10_000
"""Maximum number of program names whose activity a job tracks."""
OTHER_LOCATIONS = "(other locations)"

ACTIVITY_SQL = f"""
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
"""SQL that counts events by source, by program and decoder, and by rule in one pass.

In logs without a syslog header, the location stands for the program.
"""

ALERTING_RULES_SQL = 'SELECT DISTINCT try_cast("rule.id" AS INTEGER) FROM records'
"""SQL for the rules of the alerts. A shared rule appears only there, because each event keeps its own verdict."""

_ActivityPatterns = dict[tuple[str, str], ActivityPattern]


class ActivityCounts:
    """Aggregates the rows of ACTIVITY_SQL into activity by source and program.

    `values` holds the statement's parameters, and `is_truncated` is True if a limit dropped sources or programs.
    """

    def __init__(self, period: ReplayPeriod) -> None:
        self.values = period.since, (period.until - period.since) / SLOTS
        self.is_truncated = False
        self._sources: _ActivityPatterns = {}
        self._programs: _ActivityPatterns = {}
        self._with_fields: _ActivityPatterns = {}
        self._locations = Counter[str]()
        self._matched: set[int] = set()
        self._decoders: set[str] = set()

    def add_row(self, row: Sequence[Any]) -> tuple[int, float]:
        """Add one result row of the query ACTIVITY_SQL to the activity counts.

        Return the number of newly counted events, and the time of the row's oldest event.
        """
        agent, location, program, decoder, has_fields, rule, slot, events, first_at, last_at = row
        seen = 1 << (SLOTS - 1 - (slot or 0)), events, last_at
        if agent is not None:
            self._get_or_add_activity_pattern(
                self._sources, self._get_source_key(agent, printable(location)), MAX_SOURCES
            ).add_activity(*seen)
            return events, first_at
        if program is not None:
            key = printable(program), printable(decoder)
            self._decoders.add(key[1])
            self._get_or_add_activity_pattern(self._programs, key, MAX_PROGRAMS).add_activity(*seen)
            if has_fields and decoder:
                self._get_or_add_activity_pattern(self._with_fields, key, MAX_PROGRAMS).add_activity(*seen)
        elif rule is not None:
            self._matched.add(rule)
        return 0, first_at

    def add_alerting_rules(self, rule_ids: Iterable[int | None]) -> None:
        """Count the rules from ALERTING_RULES_SQL as matched."""
        self._matched.update(rule for rule in rule_ids if rule is not None)

    def _get_source_key(self, agent: str, location: str) -> tuple[str, str]:
        """Return the (agent, location) key of a log source.

        If too many locations are tracked, further locations of the agent share one key. Their events still count, so
        the agent does not appear silent.
        """
        if agent and (agent, location) not in self._sources:
            self._locations[agent] += 1
            if self._locations[agent] > MAX_AGENT_SOURCES or len(self._sources) >= MAX_SOURCES:
                location = OTHER_LOCATIONS
                self._sources.setdefault((agent, location), ActivityPattern())
        return agent, location

    def _get_or_add_activity_pattern(
        self, patterns: _ActivityPatterns, key: tuple[str, str], limit: int
    ) -> ActivityPattern:
        if key not in patterns and len(patterns) >= limit:
            self.is_truncated = True
            return ActivityPattern()
        return patterns.setdefault(key, ActivityPattern())

    def build_report(
        self,
        program: Program,
        sampler: SourceSampler,
        host_sources: dict[str, set[str]],
        lacking: set[IntelNeed],
    ) -> NodeActivity:
        """Return the node's activity report, including the rule tree of the compiled ruleset `program`."""
        return NodeActivity(
            sources=_patterns_to_activity_rows(self._sources),
            programs=_patterns_to_activity_rows(self._programs),
            with_fields=_patterns_to_activity_rows(self._with_fields),
            matched=frozenset(self._matched),
            decoders=frozenset(self._decoders),
            positions=list_rule_positions(program, lacking),
            sigma_needs=list_sigma_rule_needs(program.sigma),
            sigma_sources=frozenset(sampler.seen),
            has_all_sigma_sources=not sampler.is_truncated,
            host_sources=host_sources,
            source_readers=count_source_readers(program),
        )


def _patterns_to_activity_rows(patterns: _ActivityPatterns) -> tuple[Activity, ...]:
    return tuple(
        Activity(
            owner=owner,
            name=name,
            slots=pattern.slots.to_bytes(SLOTS // 8),
            events=pattern.events,
            last_at=pattern.last_at,
        )
        for (owner, name), pattern in patterns.items()
    )
