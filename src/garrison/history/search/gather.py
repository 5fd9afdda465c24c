"""Combines the rows of all parts of a history into one reply. Pure: the caller's function runs the statements.

A result changes only after all statements of a part have ended, so that an interrupted search has whole parts.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from garrison.history.parts import HistoryPart, sealed_part
from garrison.history.search.lines import record_line, truncate_line
from garrison.history.search.merge import merge_value_counts
from garrison.history.search.messages import (
    MAX_ANSWER_BYTES,
    MAX_ROWS,
    AgentCount,
    CountAlerts,
    CountedAlerts,
    CountedValues,
    CountValues,
    FindAlerts,
    FoundAlerts,
    Hit,
    RuleCount,
    ValueCount,
)
from garrison.history.search.statement import (
    MAX_GROUPS,
    MAX_VALUE_LENGTH,
    count_statement,
    lines_statement,
    search_statement,
    values_statement,
)

BAND_LEVELS = (7, 12)
"""The lowest levels of medium and of high alerts."""

Run = Callable[[HistoryPart, str, Sequence[Any]], Sequence[Sequence[Any]]]
"""Returns the rows of a statement over one part."""


class FindResult:
    """The reply to `FindAlerts`."""

    def __init__(self, request: FindAlerts) -> None:
        self._request = request
        self._hits: list[Hit] = []
        self._matched = 0

    def take(self, part: HistoryPart, run: Run) -> None:
        """Add one part. Segments older than the hits found so far are only counted."""
        want = self._request.want
        is_old = bool(part.segments) and len(self._hits) == want and part.last_ms < self._hits[-1].at_ms
        for matched, newest in run(part, *search_statement(self._request.filter, 0 if is_old else want)):
            keys = [(at_ms, place) for at_ms, place in newest or ()]
            shown = set(sorted([*keys, *(hit.order for hit in self._hits)], reverse=True)[:want])
            new_hits = self._load_hits([key for key in keys if key in shown], part, run)
            self._hits = sorted(self._hits + new_hits, key=lambda hit: hit.order, reverse=True)[:want]
            self._matched += matched

    def _load_hits(self, keys: list[tuple[int, int]], part: HistoryPart, run: Run) -> list[Hit]:
        if not (keys and self._request.has_lines):
            return [_make_hit(*key, None) for key in keys]
        wanted = self._request.filter
        rows: list[Sequence[Any]] = []
        for one in [sealed_part([segment]) for segment in part.segments] or [part]:
            if places := [place for at_ms, place in keys if one.log or one.first_ms <= at_ms <= one.last_ms]:
                rows += run(one, *lines_statement(wanted, places, self._request.want))
        return [
            _make_hit(at_ms, place, truncate_line(record_line(text, wanted.kind)))
            for at_ms, place, text in rows
        ]

    def answer(self) -> FoundAlerts:
        """Return the newest records; lines beyond the size limit are omitted."""
        hits, room = [], MAX_ANSWER_BYTES
        for hit in self._hits:
            room -= len(hit.line or b"")
            hits.append(hit if room >= 0 else _make_hit(*hit.order, None))
        return FoundAlerts(matched=self._matched, hits=tuple(hits))


def _make_hit(at_ms: int, place: int, line: bytes | None) -> Hit:
    return Hit(at_ms, place, f"{at_ms // 1000}.{place}", line)


class CountResult:
    """The reply to `CountAlerts`."""

    def __init__(self, request: CountAlerts) -> None:
        self._statement = count_statement(request)
        self._bands = [[0] * request.buckets for _ in range(3)]
        self._rules: Counter[str] = Counter()
        self._agents: Counter[str] = Counter()
        self._rule_words: dict[str, tuple[int, str]] = {}
        self._agent_names: dict[str, str] = {}

    def take(self, part: HistoryPart, run: Run) -> None:
        """Add one part. Each row counts one level of a bar, a rule or an agent."""
        for bar, rule, agent, count, level, description, name in run(part, *self._statement):
            if bar is not None:
                spans = self._bands[bisect_right(BAND_LEVELS, level or 0)]
                spans[min(bar, len(spans) - 1)] += count
            elif rule is not None:
                self._rules[rule] += count
                self._rule_words.setdefault(rule, (level or 0, (description or "")[:MAX_VALUE_LENGTH]))
            elif agent is not None:
                self._agents[agent] += count
                self._agent_names.setdefault(agent, (name or "")[:MAX_VALUE_LENGTH])

    def answer(self) -> CountedAlerts:
        """Return the counts, with the most frequent rules and agents."""
        low, medium, high = map(tuple, self._bands)
        rules, agents = self._rules.most_common(MAX_ROWS), self._agents.most_common(MAX_ROWS)
        return CountedAlerts(
            low=low,
            medium=medium,
            high=high,
            rules=tuple(RuleCount(rule, *self._rule_words[rule], count) for rule, count in rules),
            agents=tuple(AgentCount(agent, self._agent_names[agent], count) for agent, count in agents),
        )


class ValuesResult:
    """The reply to `CountValues`."""

    def __init__(self, request: CountValues) -> None:
        self._statement = values_statement(request)
        self._groups: list[ValueCount] = []
        self._is_exact = True
        self._matched = 0

    def take(self, part: HistoryPart, run: Run) -> None:
        """Add one part."""
        rows = [
            ValueCount(tuple(values), count, first, last)
            for count, first, last, *values in run(part, *self._statement)
        ]
        self._matched += sum(group.count for group in rows)
        self._groups = merge_value_counts([*self._groups, *rows])[:MAX_GROUPS]
        self._is_exact &= max(len(rows), len(self._groups)) < MAX_GROUPS

    def answer(self) -> CountedValues:
        """Return the most frequent groups that fit into a reply."""
        groups, room = [], MAX_ANSWER_BYTES
        for group in self._groups[:MAX_ROWS]:
            room -= len("".join(group.values).encode())
            if room >= 0:
                groups.append(group)
        has_more = len(groups) < len(self._groups)
        return CountedValues(
            matched=self._matched, groups=tuple(groups), has_more=has_more, is_exact=self._is_exact
        )
