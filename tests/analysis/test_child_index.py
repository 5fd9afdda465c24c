"""The index of a rule's children: each kind of key, and values that never repeat."""

from __future__ import annotations

from garrison.analysis import child_index as child_indexes
from garrison.analysis.child_index import ChildIndex, FieldConditionIndex
from garrison.analysis.event import RuleInfo
from garrison.analysis.patterns import OSREGEX, compile_pattern
from garrison.analysis.program import Rule, RuleNode
from tests.alerts.samples import event

NODES = [
    RuleNode(
        Rule(
            number=at,
            info=RuleInfo(id=at, level=3, description=b"", groups=b"", path="", line=1),
            category="syslog",
        )
    )
    for at in range(8)
]


def filed() -> ChildIndex:
    """Return one child of each kind, in mixed order."""
    made = ChildIndex(NODES)
    users, urls, hosts = FieldConditionIndex(), FieldConditionIndex(), FieldConditionIndex()
    users.add_exact_values(5, frozenset({b"root", b"admin"}))
    urls.add_pattern(4, compile_pattern(rb"^/a", OSREGEX), negated=False)
    urls.add_pattern(2, compile_pattern(rb"^/a", OSREGEX), negated=True)
    hosts.add_exact_values(1, frozenset({b"gate"}))
    made.add_static_field_index("dstuser", users)
    made.add_dynamic_field_index(b"win.url", urls)
    made.add_computed_field_index(lambda each: each.hostname, hosts)
    made.add_unconditional_child(7)
    made.add_prefiltered_child(6, 30)
    made.add_prefiltered_child(0, 30)
    made.add_prefiltered_child(3, 31)
    return made


def tried(made: ChildIndex, hits: set[int], **fields: bytes) -> list[int]:
    subject = event(static={}, dynamic=[])
    for name, value in fields.items():
        if name == "url":
            subject.by_name[b"win.url"] = value
        elif name == "hostname":
            subject.hostname = value
        else:
            subject.static[name] = value
    return [node.rule.number for node in made.find_candidate_rules(subject, hits)]


def test_the_child_index_returns_only_rules_that_may_match_and_keeps_their_evaluation_order() -> None:
    made = filed()
    assert tried(made, set(), hostname=b"") == [7]
    assert tried(made, {30, 99}) == [0, 1, 6, 7]
    assert tried(made, {30, 31}, dstuser=b"ROOT", url=b"/ab") == [0, 1, 3, 4, 5, 6, 7]
    assert tried(made, set(), url=b"/b", hostname=b"x") == [2, 7]
    assert tried(made, set(), dstuser=b"ana", hostname=b"x") == [7]


def test_the_index_returns_all_child_rules_if_there_are_only_a_few() -> None:
    assert tried(ChildIndex(NODES[:3]), set()) == [0, 1, 2]


def test_the_field_index_is_bypassed_for_uncached_values_after_many_cache_misses() -> None:
    table = FieldConditionIndex()
    table.add_pattern(0, compile_pattern(b"a", OSREGEX), negated=False)
    table.add_pattern(1, compile_pattern(b"b", OSREGEX), negated=False)
    for number in range(child_indexes.MIN_MISSES_BEFORE_BYPASS):
        assert table.find_candidate_positions(b"a%d" % number) == (0,)
    assert table.find_candidate_positions(b"anew") == (0, 1)
    assert table.find_candidate_positions(b"a1") == (0,)
    assert table.find_candidate_positions(b"a" * (child_indexes.MAX_CACHED_VALUE_BYTES + 1)) == (0, 1)
