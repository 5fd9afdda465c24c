"""The index of a rule's children: each kind of key, and values that never repeat."""

from __future__ import annotations

from garrison.analysis import child_index as child_indexes
from garrison.analysis.child_index import ChildIndex, FieldTable
from garrison.analysis.event import RuleInfo
from garrison.analysis.patterns.languages import OSREGEX, compile_pattern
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
    users, urls, hosts = FieldTable(), FieldTable(), FieldTable()
    users.add_values(5, frozenset({b"root", b"admin"}))
    urls.add_pattern(4, compile_pattern(rb"^/a", OSREGEX), negated=False)
    urls.add_pattern(2, compile_pattern(rb"^/a", OSREGEX), negated=True)
    hosts.add_values(1, frozenset({b"gate"}))
    made.add_static("dstuser", users)
    made.add_dynamic(b"win.url", urls)
    made.add_other(lambda each: each.hostname, hosts)
    made.add_always(7)
    made.add_prefilter_id(6, 30)
    made.add_prefilter_id(0, 30)
    made.add_prefilter_id(3, 31)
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
    return [node.rule.number for node in made.candidates(subject, hits)]


def test_each_kind_of_key_selects_children_in_evaluation_order() -> None:
    made = filed()
    assert tried(made, set(), hostname=b"") == [7]
    assert tried(made, {30, 99}) == [0, 1, 6, 7]
    assert tried(made, {30, 31}, dstuser=b"ROOT", url=b"/ab") == [0, 1, 3, 4, 5, 6, 7]
    assert tried(made, set(), url=b"/b", hostname=b"x") == [2, 7]
    assert tried(made, set(), dstuser=b"ana", hostname=b"x") == [7]


def test_a_small_set_of_children_is_tried_completely() -> None:
    assert tried(ChildIndex(NODES[:3]), set()) == [0, 1, 2]


def test_a_field_table_with_no_repeated_values_returns_all_candidates() -> None:
    table = FieldTable()
    table.add_pattern(0, compile_pattern(b"a", OSREGEX), negated=False)
    table.add_pattern(1, compile_pattern(b"b", OSREGEX), negated=False)
    for number in range(child_indexes.MIN_TRIALS):
        assert table.places(b"a%d" % number) == (0,)
    assert table.places(b"anew") == (0, 1)
    assert table.places(b"a1") == (0,)
    assert table.places(b"a" * (child_indexes.MAX_REMEMBERED_BYTES + 1)) == (0, 1)
