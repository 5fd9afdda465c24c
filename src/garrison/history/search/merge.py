"""Merges the search replies of several nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from garrison.history.search.lines import parse_shown_alert
from garrison.history.search.messages import (
    MAX_ROWS,
    AgentCount,
    CountedAlerts,
    CountedValues,
    FindSorted,
    FoundAlerts,
    FoundSorted,
    Hit,
    RuleCount,
    SortValue,
    ValueCount,
)

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class MergedAlert:
    """One search hit in a merged result page, with the node that it came from."""

    node: str
    hit: Hit

    def to_record(self) -> dict[str, Any]:
        """Return the record as the API shows it; only its id and node if its line is damaged."""
        return add_node_name(self.node, parse_shown_alert(self.hit.line or b"") or {"id": self.hit.id})


def add_node_name(node: str, alert: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the alert with a `node` member that names the cluster node which produced it.

    An existing `node` member is replaced.
    """
    return {"node": node, **{name: value for name, value in alert.items() if name != "node"}}


def merge_hits_into_page(replies: Mapping[str, FoundAlerts], offset: int, limit: int) -> list[MergedAlert]:
    """Merge the nodes' hits, newest first, and return `limit` of them from `offset` on.

    Equal times are sorted by node, so that pages do not overlap.
    """
    rows = [MergedAlert(node, hit) for node, reply in replies.items() for hit in reply.hits]
    rows.sort(key=lambda row: row.node)
    rows.sort(key=lambda row: row.hit.sort_key, reverse=True)
    return rows[offset : offset + limit]


def sort_by_values(
    rows: Iterable[tuple[SortValue, Hit, T]], request: FindSorted
) -> list[tuple[SortValue, Hit, T]]:
    """Return the rows in the requested order. Numbers are lower than texts, and rows without a value come last."""
    by_time = sorted(rows, key=lambda row: row[1].sort_key, reverse=not request.is_oldest_first)
    with_value = [row for row in by_time if row[0] is not None]
    with_value.sort(key=lambda row: (isinstance(row[0], str), row[0]), reverse=request.is_descending)
    return with_value + [row for row in by_time if row[0] is None]


def merge_sorted_hits(replies: Mapping[str, FoundSorted], request: FindSorted) -> list[MergedAlert]:
    """Merge the nodes' hits into the first `want` of the cluster. No stored record has the field `node`."""
    rows = [
        (node if request.by == "node" else value, hit, node)
        for node, reply in sorted(replies.items())
        for value, hit in zip(reply.values, reply.hits, strict=True)
    ]
    return [MergedAlert(node, hit) for _, hit, node in sort_by_values(rows, request)[: request.want]]


def find_hits_missing_json_line(page: Iterable[MergedAlert]) -> dict[str, list[Hit]]:
    """Return the page's hits whose JSON line has not been fetched yet, by node."""
    hits_by_node: dict[str, list[Hit]] = {}
    for row in page:
        if row.hit.line is None:
            hits_by_node.setdefault(row.node, []).append(row.hit)
    return hits_by_node


def fill_missing_json_lines(
    page: Sequence[MergedAlert], replies: Mapping[str, FoundAlerts]
) -> list[MergedAlert]:
    """Return the page with its missing JSON lines filled in from the nodes' follow-up replies."""
    fetched_hits = {(node, hit.id): hit for node, reply in replies.items() for hit in reply.hits if hit.line}
    return [
        replace(row, hit=fetched_hits.get((row.node, row.hit.id), row.hit)) if row.hit.line is None else row
        for row in page
    ]


def truncate_page_at_unfetched_hit(page: Iterable[MergedAlert]) -> list[MergedAlert]:
    """Return the result page up to the first alert whose JSON line was not fetched.

    The next page can then start at that alert.
    """
    complete_rows = []
    for row in page:
        if row.hit.line is None:
            break
        complete_rows.append(row)
    return complete_rows


@dataclass(frozen=True, slots=True, kw_only=True)
class LevelCounts:
    """Alert counts per time bucket for three severity bands: rule levels 0 to 6, 7 to 11, and 12 and above."""

    low: list[int]
    medium: list[int]
    high: list[int]


def sum_level_counts(node_replies: Iterable[CountedAlerts], buckets: int) -> LevelCounts:
    """Sum the nodes' alert counts for each time bucket and severity band."""
    totals = LevelCounts(low=[0] * buckets, medium=[0] * buckets, high=[0] * buckets)
    for node_counts in node_replies:
        for sums, counts in (
            (totals.low, node_counts.low),
            (totals.medium, node_counts.medium),
            (totals.high, node_counts.high),
        ):
            for index, count in enumerate(counts[:buckets]):
                sums[index] += count
    return totals


def merge_top_rules(node_replies: Iterable[CountedAlerts], limit: int) -> list[RuleCount]:
    """Sum the nodes' alert counts per rule, and return the `limit` rules with the most alerts.

    Ties are sorted by rule id.
    """
    rules_by_id: dict[str, RuleCount] = {}
    for rule in (rule for node_counts in node_replies for rule in node_counts.rules):
        previous = rules_by_id.get(rule.id)
        count = rule.count + (previous.count if previous is not None else 0)
        rules_by_id[rule.id] = RuleCount(rule.id, rule.level, rule.description, count)
    return sorted(rules_by_id.values(), key=lambda rule: (-rule.count, rule.id))[:limit]


def merge_top_agents(node_replies: Iterable[CountedAlerts], limit: int) -> list[AgentCount]:
    """Sum the nodes' alert counts per agent, and return the `limit` agents with the most alerts.

    Ties are sorted by agent id.
    """
    agents_by_id: dict[str, AgentCount] = {}
    for agent in (agent for node_counts in node_replies for agent in node_counts.agents):
        previous = agents_by_id.get(agent.id)
        count = agent.count + (previous.count if previous is not None else 0)
        agents_by_id[agent.id] = AgentCount(agent.id, agent.name, count)
    return sorted(agents_by_id.values(), key=lambda agent: (-agent.count, agent.id))[:limit]


def merge_value_counts(groups: Iterable[ValueCount]) -> list[ValueCount]:
    """Sum the counts of groups with equal field values, and return them with the most frequent first."""
    groups_by_values: dict[tuple[str, ...], ValueCount] = {}
    for group in groups:
        if (previous := groups_by_values.get(group.values)) is not None:
            first_ms, last_ms = min(previous.first_ms, group.first_ms), max(previous.last_ms, group.last_ms)
            group = ValueCount(group.values, previous.count + group.count, first_ms, last_ms)
        groups_by_values[group.values] = group
    return sorted(groups_by_values.values(), key=lambda group: (-group.count, group.values))


def merge_top_value_counts(node_replies: Sequence[CountedValues], limit: int) -> CountedValues:
    """Sum the nodes' counts per combination of field values, and return the `limit` most frequent combinations.

    The result is marked inexact if a node's truncated reply may lack one of these combinations.
    """
    groups = merge_value_counts(group for node_counts in node_replies for group in node_counts.groups)
    shown = {group.values for group in groups[:limit]}
    return CountedValues(
        groups=tuple(groups[:limit]),
        has_more=len(groups) > limit or any(node_counts.has_more for node_counts in node_replies),
        is_exact=all(
            node_counts.is_exact
            and (not node_counts.has_more or shown <= {group.values for group in node_counts.groups})
            for node_counts in node_replies
        ),
    )


def find_empty_fields(group_by: Sequence[str], value_counts: CountedValues) -> list[str]:
    """Return the `group_by` fields that have no value in any group."""
    filled = {
        field
        for group in value_counts.groups
        for field, value in zip(group_by, group.values, strict=False)
        if value
    }
    return [field for field in group_by if field not in filled]


def are_top_counts_exact(node_replies: Sequence[CountedAlerts], limit: int) -> bool:
    """Return True if the counts of the top rules and agents are exact.

    They are inexact if a node truncated its reply and that reply lacks one of these rules or agents.
    """
    rules = {rule.id for rule in merge_top_rules(node_replies, limit)}
    agents = {agent.id for agent in merge_top_agents(node_replies, limit)}
    return all(
        len(rows) < MAX_ROWS or shown <= {row.id for row in rows}
        for reply in node_replies
        for rows, shown in ((reply.rules, rules), (reply.agents, agents))
    )
