"""Merges the search replies of several nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from garrison.history.search.messages import (
    MAX_ROWS,
    AgentCount,
    CountedAlerts,
    CountedValues,
    FoundAlerts,
    Hit,
    RuleCount,
    ValueCount,
)


@dataclass(frozen=True, slots=True)
class MergedAlert:
    """One alert of a page."""

    node: str
    hit: Hit


def merged_page(found: Mapping[str, FoundAlerts], offset: int, limit: int) -> list[MergedAlert]:
    """Return the newest alerts of all nodes from `offset` on.

    Equal times are sorted by node, so that pages do not overlap.
    """
    rows = [MergedAlert(node, hit) for node, answer in found.items() for hit in answer.hits]
    rows.sort(key=lambda row: row.node)
    rows.sort(key=lambda row: row.hit.order, reverse=True)
    return rows[offset : offset + limit]


def hits_without_line(page: Iterable[MergedAlert]) -> dict[str, list[Hit]]:
    """Return the alerts without a line, by node."""
    found: dict[str, list[Hit]] = {}
    for row in page:
        if row.hit.line is None:
            found.setdefault(row.node, []).append(row.hit)
    return found


def with_lines(page: Sequence[MergedAlert], lines: Mapping[str, FoundAlerts]) -> list[MergedAlert]:
    """Return the page with the lines of a second request."""
    known = {(node, hit.id): hit for node, answer in lines.items() for hit in answer.hits if hit.line}
    return [
        replace(row, hit=known.get((row.node, row.hit.id), row.hit)) if row.hit.line is None else row
        for row in page
    ]


def before_gap(page: Iterable[MergedAlert]) -> list[MergedAlert]:
    """Return the page up to the first alert without a line, so that the next page continues there."""
    found = []
    for row in page:
        if row.hit.line is None:
            break
        found.append(row)
    return found


@dataclass(frozen=True, slots=True, kw_only=True)
class LevelCounts:
    """Counts by time span, for levels 0 to 6, 7 to 11, and 12 and above."""

    low: list[int]
    medium: list[int]
    high: list[int]


def bands_of(counted: Iterable[CountedAlerts], buckets: int) -> LevelCounts:
    """Return the sums over all nodes."""
    found = LevelCounts(low=[0] * buckets, medium=[0] * buckets, high=[0] * buckets)
    for each in counted:
        for sums, counts in ((found.low, each.low), (found.medium, each.medium), (found.high, each.high)):
            for place, count in enumerate(counts[:buckets]):
                sums[place] += count
    return found


def top_rules(counted: Iterable[CountedAlerts], maximum: int) -> list[RuleCount]:
    """Return the most frequent rules; equal counts are sorted by id."""
    found: dict[str, RuleCount] = {}
    for rule in (rule for each in counted for rule in each.rules):
        known = found.get(rule.id)
        count = rule.count + (known.count if known is not None else 0)
        found[rule.id] = RuleCount(rule.id, rule.level, rule.description, count)
    return sorted(found.values(), key=lambda rule: (-rule.count, rule.id))[:maximum]


def top_agents(counted: Iterable[CountedAlerts], maximum: int) -> list[AgentCount]:
    """Return the agents with most alerts; equal counts are sorted by id."""
    found: dict[str, AgentCount] = {}
    for agent in (agent for each in counted for agent in each.agents):
        known = found.get(agent.id)
        count = agent.count + (known.count if known is not None else 0)
        found[agent.id] = AgentCount(agent.id, agent.name, count)
    return sorted(found.values(), key=lambda agent: (-agent.count, agent.id))[:maximum]


def add_values(groups: Iterable[ValueCount]) -> list[ValueCount]:
    """Return the sums of equal groups, the most frequent first."""
    found: dict[tuple[str, ...], ValueCount] = {}
    for each in groups:
        if (known := found.get(each.values)) is not None:
            first_ms, last_ms = min(known.first_ms, each.first_ms), max(known.last_ms, each.last_ms)
            each = ValueCount(each.values, known.count + each.count, first_ms, last_ms)
        found[each.values] = each
    return sorted(found.values(), key=lambda each: (-each.count, each.values))


def top_values(counted: Sequence[CountedValues], limit: int) -> CountedValues:
    """Return the most frequent groups of all nodes. A count is inexact when a node with more groups did not send its."""
    groups = add_values(group for each in counted for group in each.groups)
    shown = {group.values for group in groups[:limit]}
    return CountedValues(
        groups=tuple(groups[:limit]),
        has_more=len(groups) > limit or any(each.has_more for each in counted),
        is_exact=all(
            each.is_exact and (not each.has_more or shown <= {group.values for group in each.groups})
            for each in counted
        ),
    )


def empty_fields(by: Sequence[str], counted: CountedValues) -> list[str]:
    """Return the counted fields that have no value in any group."""
    filled = {
        field for group in counted.groups for field, value in zip(by, group.values, strict=False) if value
    }
    return [field for field in by if field not in filled]


def has_exact_tops(counted: Sequence[CountedAlerts], maximum: int) -> bool:
    """Return False when a node had too many rules or agents to send its count of one of the most frequent."""
    rules = {rule.id for rule in top_rules(counted, maximum)}
    agents = {agent.id for agent in top_agents(counted, maximum)}
    return all(
        len(rows) < MAX_ROWS or shown <= {row.id for row in rows}
        for reply in counted
        for rows, shown in ((reply.rules, rules), (reply.agents, agents))
    )
