"""Merging the replies of several nodes."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.history.search.merge import (
    are_top_counts_exact,
    merge_hits_into_page,
    merge_top_agents,
    merge_top_rules,
    sum_level_counts,
)
from garrison.history.search.messages import MAX_ROWS, AgentCount, CountedAlerts, FoundAlerts, Hit, RuleCount

HITS = st.lists(st.tuples(st.integers(0, 5), st.integers(0, 3)), max_size=12, unique=True)


def found(times: list[tuple[int, int]], want: int) -> FoundAlerts:
    """Return the reply of a node with alerts at these times and places."""
    hits = sorted((Hit(at, place, f"{at}.{place}", b"") for at, place in times), key=lambda hit: hit.sort_key)
    return FoundAlerts(reached=0, damaged=0, matched=len(hits), hits=tuple(hits[::-1][:want]))


@given(st.lists(HITS, min_size=1, max_size=3), st.integers(1, 5))
def test_merged_pages_have_no_gaps_or_duplicates(nodes: list[list[tuple[int, int]]], limit: int) -> None:
    rows = []
    for offset in range(0, 40, limit):
        answers = {f"m{place}": found(times, offset + limit) for place, times in enumerate(nodes)}
        rows += [(row.hit.sort_key, row.node) for row in merge_hits_into_page(answers, offset, limit)]
    assert len(set(rows)) == len(rows) == sum(map(len, nodes))
    assert [order for order, _ in rows] == sorted((order for order, _ in rows), reverse=True)


def test_level_rule_and_agent_counts_are_summed_across_nodes() -> None:
    def counted(*rules: tuple[str, int], low: tuple[int, ...] = (1, 2)) -> CountedAlerts:
        return CountedAlerts(
            reached=0, damaged=0, low=low, medium=(0, 1), high=(0, 0),
            rules=tuple(RuleCount(name, 3, name, count) for name, count in rules),
            agents=tuple(AgentCount(name, name, count) for name, count in rules),
        )  # fmt: skip

    both = [counted(("1", 5), ("2", 4)), counted(("2", 3), ("3", 5), low=(1, 1, 9))]
    assert sum_level_counts(both, 2).low == [2, 3]
    assert [(rule.id, rule.count) for rule in merge_top_rules(both, 2)] == [("2", 7), ("1", 5)]
    assert [(agent.id, agent.count) for agent in merge_top_agents(both, 9)] == [("2", 7), ("1", 5), ("3", 5)]


def test_merged_top_agent_counts_are_inexact_if_a_node_truncated_its_list_and_omitted_one() -> None:
    def counted(*agents: AgentCount) -> CountedAlerts:
        return CountedAlerts(low=(), medium=(), high=(), rules=(), agents=agents)

    many = [AgentCount(str(number), "", 2) for number in range(MAX_ROWS)]
    loud = counted(AgentCount("loud", "", 9))
    assert are_top_counts_exact([loud, counted(*many[1:])], 1)
    assert not are_top_counts_exact([loud, counted(*many)], 1)
