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


def merge_page(found: Mapping[str, FoundAlerts], offset: int, limit: int) -> list[MergedAlert]:
    """Return the newest alerts of all nodes from `offset` on.

    Equal times are sorted by node, so that pages do not overlap.
    """
    rows = [MergedAlert(node, hit) for node, answer in found.items() for hit in answer.hits]
    rows.sort(key=lambda row: row.node)
    rows.sort(key=lambda row: row.hit.order, reverse=True)
    return rows[offset : offset + limit]


def hits_without_line(page: Iterable[MergedAlert]) -> dict[str, list[Hit]]:
    """Return the alerts without a line, by node."""
    hits_by_node: dict[str, list[Hit]] = {}
    for row in page:
        if row.hit.line is None:
            hits_by_node.setdefault(row.node, []).append(row.hit)
    return hits_by_node


def with_lines(page: Sequence[MergedAlert], lines: Mapping[str, FoundAlerts]) -> list[MergedAlert]:
    """Return the page with the lines of a second request."""
    known = {(node, hit.id): hit for node, answer in lines.items() for hit in answer.hits if hit.line}
    return [
        replace(row, hit=known.get((row.node, row.hit.id), row.hit)) if row.hit.line is None else row
        for row in page
    ]


def truncate_at_missing_line(page: Iterable[MergedAlert]) -> list[MergedAlert]:
    """Return the page up to the first alert without a line, so that the next page continues there."""
    complete_rows = []
    for row in page:
        if row.hit.line is None:
            break
        complete_rows.append(row)
    return complete_rows


@dataclass(frozen=True, slots=True, kw_only=True)
class LevelCounts:
    """Counts by time span, for levels 0 to 6, 7 to 11, and 12 and above."""

    low: list[int]
    medium: list[int]
    high: list[int]


def sum_level_counts(counted: Iterable[CountedAlerts], buckets: int) -> LevelCounts:
    """Return the sums over all nodes."""
    totals = LevelCounts(low=[0] * buckets, medium=[0] * buckets, high=[0] * buckets)
    for node_counts in counted:
        for sums, counts in (
            (totals.low, node_counts.low),
            (totals.medium, node_counts.medium),
            (totals.high, node_counts.high),
        ):
            for place, count in enumerate(counts[:buckets]):
                sums[place] += count
    return totals


def top_rules(counted: Iterable[CountedAlerts], maximum: int) -> list[RuleCount]:
    """Return the most frequent rules; equal counts are sorted by id."""
    rules_by_id: dict[str, RuleCount] = {}
    for rule in (rule for node_counts in counted for rule in node_counts.rules):
        known = rules_by_id.get(rule.id)
        count = rule.count + (known.count if known is not None else 0)
        rules_by_id[rule.id] = RuleCount(rule.id, rule.level, rule.description, count)
    return sorted(rules_by_id.values(), key=lambda rule: (-rule.count, rule.id))[:maximum]


def top_agents(counted: Iterable[CountedAlerts], maximum: int) -> list[AgentCount]:
    """Return the agents with most alerts; equal counts are sorted by id."""
    agents_by_id: dict[str, AgentCount] = {}
    for agent in (agent for node_counts in counted for agent in node_counts.agents):
        known = agents_by_id.get(agent.id)
        count = agent.count + (known.count if known is not None else 0)
        agents_by_id[agent.id] = AgentCount(agent.id, agent.name, count)
    return sorted(agents_by_id.values(), key=lambda agent: (-agent.count, agent.id))[:maximum]


def merge_value_counts(groups: Iterable[ValueCount]) -> list[ValueCount]:
    """Return the sums of equal groups, the most frequent first."""
    groups_by_values: dict[tuple[str, ...], ValueCount] = {}
    for group in groups:
        if (known := groups_by_values.get(group.values)) is not None:
            first_ms, last_ms = min(known.first_ms, group.first_ms), max(known.last_ms, group.last_ms)
            group = ValueCount(group.values, known.count + group.count, first_ms, last_ms)
        groups_by_values[group.values] = group
    return sorted(groups_by_values.values(), key=lambda group: (-group.count, group.values))


def top_values(counted: Sequence[CountedValues], limit: int) -> CountedValues:
    """Return the most frequent groups of all nodes. A count is inexact when a node with more groups did not send its."""
    groups = merge_value_counts(group for node_counts in counted for group in node_counts.groups)
    shown = {group.values for group in groups[:limit]}
    return CountedValues(
        groups=tuple(groups[:limit]),
        has_more=len(groups) > limit or any(node_counts.has_more for node_counts in counted),
        is_exact=all(
            node_counts.is_exact
            and (not node_counts.has_more or shown <= {group.values for group in node_counts.groups})
            for node_counts in counted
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
