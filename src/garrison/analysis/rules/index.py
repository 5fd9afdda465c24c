"""Indexes the children of each rule, so that an event tries only a few of them. Pure.

    index_tree(roots)
    node.child_indexes[decoder_name].candidates(event, hits)   ->  some of node.children, in the order of trial

Each child is filed once, by the first of these that it has: exact values of a field, the prefilter number of a log
pattern, a pattern for a field. Children without any of these are always tried.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from garrison.analysis.child_index import MAX_UNINDEXED, ChildIndex, FieldTable
from garrison.analysis.patterns.languages import exact_values
from garrison.analysis.patterns.prefilter import NO_PREFILTER
from garrison.analysis.program import Rule, RuleCondition, RuleNode
from garrison.analysis.rules import conditions


@dataclass(frozen=True, slots=True, kw_only=True)
class IndexKey:
    """The index key of a rule: a condition on a field, else a prefilter number. With neither it is always tried."""

    condition: RuleCondition | None = None
    prefilter_id: int = NO_PREFILTER


def index_tree(roots: Iterable[RuleNode]) -> None:
    """Fill `child_indexes` of all nodes with many children."""
    waiting = list(roots)
    seen: set[RuleNode] = set()
    while waiting:
        node = waiting.pop()
        if node in seen:
            continue
        seen.add(node)
        waiting += node.children
        if len(node.children) > MAX_UNINDEXED:
            node.child_indexes = _build_child_indexes(node.children)


def _build_child_indexes(children: list[RuleNode]) -> dict[bytes | None, ChildIndex[RuleNode]]:
    names = {child.rule.decoded_as for child in children}
    keys = [_index_key(child.rule) for child in children]
    child_indexes: dict[bytes | None, ChildIndex[RuleNode]] = {}
    for name in (None, *names):
        places = [at for at, child in enumerate(children) if child.rule.decoded_as in (None, name)]
        child_indexes[name] = _build_child_index([children[at] for at in places], [keys[at] for at in places])
    return child_indexes


def _build_child_index(nodes: list[RuleNode], keys: Sequence[IndexKey]) -> ChildIndex[RuleNode]:
    child_index = ChildIndex(nodes)
    if len(nodes) <= MAX_UNINDEXED:
        return child_index
    tables: dict[str | bytes, FieldTable] = {}
    for place, key in enumerate(keys):
        condition = key.condition
        if condition is not None and condition.subject is not None:
            subject = condition.subject
            if subject not in tables:
                tables[subject] = FieldTable()
                _add_table(child_index, subject, tables[subject])
            _add_condition(tables[subject], place, condition)
        elif key.prefilter_id != NO_PREFILTER:
            child_index.add_prefilter_id(place, key.prefilter_id)
        else:
            child_index.add_always(place)
    return child_index


def _add_table(child_index: ChildIndex[RuleNode], subject: str | bytes, table: FieldTable) -> None:
    if isinstance(subject, bytes):
        child_index.add_dynamic(subject.lower(), table)
    elif subject in conditions.SPECIAL:
        child_index.add_other(conditions.SPECIAL[subject], table)
    else:
        child_index.add_static(subject, table)


def _add_condition(table: FieldTable, place: int, condition: RuleCondition) -> None:
    pattern = condition.pattern
    assert pattern is not None
    values = None if condition.negated else exact_values(pattern)
    if values is None:
        table.add_pattern(place, pattern, negated=condition.negated)
    else:
        table.add_values(place, values)


def _index_key(rule: Rule) -> IndexKey:
    on_fields = [
        candidate
        for candidate in rule.conditions
        if candidate.pattern is not None and candidate.subject != "log"
    ]
    exact = (
        candidate
        for candidate in on_fields
        if not candidate.negated and candidate.pattern and exact_values(candidate.pattern)
    )
    condition = next(exact, None)
    if condition is not None:
        return IndexKey(condition=condition)
    if rule.prefilter_id != NO_PREFILTER:
        return IndexKey(prefilter_id=rule.prefilter_id)
    return IndexKey(condition=next(iter(on_fields), None))
