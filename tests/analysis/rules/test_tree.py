"""Positions of rules in the tree, their order of trial, and overwriting."""

from __future__ import annotations

import pytest

from garrison.analysis.program import RuleNode
from tests.analysis.lab import BASE, Lab, child, rule, told


def places(lab: Lab, number: int) -> list[list[int]]:
    """Return the ids from the root to each position of a rule."""
    found: list[list[int]] = []

    def walk(node: RuleNode, way: list[int]) -> None:
        if node.rule.info.id == number:
            found.append(way)
        for each in node.children:
            walk(each, [*way, node.rule.info.id])

    for root in lab.program.roots:
        walk(root, [])
    return found


def tried(lab: Lab, parent: int) -> list[int]:
    """Return the children of a rule in the order of trial."""
    waiting = list(lab.program.roots)
    while waiting:
        node = waiting.pop()
        if node.rule.info.id == parent:
            return [each.rule.info.id for each in node.children]
        waiting += node.children
    raise AssertionError(parent)


def test_siblings_are_sorted_by_level_with_level_zero_first() -> None:
    levels = {101: 5, 102: 7, 103: 7, 104: 0, 105: 0, 106: 16}
    rules = "".join(child(number, "", f'level="{level}"') for number, level in levels.items())
    rules += child(107, "", 'level="12" accuracy="0"') + child(108, "", 'level="3"')
    rules += child(109, "", 'level="4" accuracy="00001"')
    assert tried(Lab(rules), 100) == [104, 105, 106, 102, 103, 101, 108, 107, 109]


def test_a_rule_with_accuracy_0_is_evaluated_last_and_keeps_its_level() -> None:
    lab = Lab(child(101, "", 'level="12" accuracy="0"') + child(102, "<match>b</match>", 'level="3"'))
    assert lab.ids("b", "a") == [102, 101]
    assert lab.analyze("a").level == 12
    assert Lab(child(101, "", 'level="0" accuracy="0"')).analyze("a").level == 99


def test_a_matching_level_0_rule_suppresses_the_alerts_of_its_siblings() -> None:
    """docs/protocol/rules.md 4: level 0 silences its siblings."""
    rules = (
        child(101, "<match>zzz</match>", 'level="9"')
        + child(102, "<match>u=</match>", 'level="0"')
        + child(103, "", 'level="5"')
    )
    lab = Lab(rules)
    assert lab.ids("u=bob", "other", "zzz") == [102, 103, 101]
    assert not lab.analyze("u=bob").is_alert


def test_evaluation_continues_with_sibling_rules_if_no_child_of_a_noalert_rule_matches() -> None:
    rules = (
        child(101, "", 'level="9" noalert="1"')
        + child(102, "", 'level="3"')
        + child(103, "<match>x</match>", parent="101")
    )
    assert Lab(rules).ids("a", "x") == [102, 103]
    base = BASE.replace('id="100" level="5"', 'id="100" level="5" noalert="1"')
    assert Lab("", base=base).ids("a") == [None]
    root = BASE.replace(' noalert="1"', "")
    assert Lab("", base=root).ids("a", program="unknown") == [1]


def test_if_sid_attaches_to_known_parents_and_warns_about_missing_ones() -> None:
    lab = Lab(child(101, "<match>a</match>", parent="999, 100"))
    assert lab.ids("a") == [101]
    assert [str(line) for line in lab.program.warnings] == [
        "my.xml:1: warning: rule 101: its parent 999 is not loaded; use an earlier rule: one above it, or one in a file "
        "that sorts before"
    ]


@pytest.mark.parametrize(
    ("inside", "said"),
    [
        ("<if_sid>999, 998</if_sid>", ["its parents 999, 998 are not loaded: the rule is left out"]),
        ("<if_sid>999</if_sid>", ["its parent 999 is not loaded: the rule is left out"]),
        ("<if_matched_sid>999</if_matched_sid>", ["its parent 999 is not loaded: the rule is left out"]),
        ("<if_group>zz</if_group>", ["no earlier rule has a group like 'zz': the rule is left out"]),
        ("<if_group>!zz</if_group>", ["no earlier rule has a group like '!zz'"]),
        ("<if_group>g,$</if_group>", ["no earlier rule has a group like 'g,$'"]),
        ("<if_level>16</if_level><if_level></if_level>", ["<if_level> is ''"]),
        ("<if_level>0</if_level>", ["no rule has that level or more"]),
        ("<category>squid</category>", ["no root rule (id below 10) has category squid"]),
        (
            "<if_matched_sid>100</if_matched_sid><if_matched_group>zz</if_matched_group>",
            ["no earlier rule has a group"],
        ),
    ],
)
def test_rules_without_a_parent_are_skipped_with_a_warning(inside: str, said: list[str]) -> None:
    lines = told(rule(101, inside))
    assert len(lines) == len(said)
    assert all(f"warning: rule 101: {word}" in line for word, line in zip(said, lines, strict=True)), lines
    assert Lab(rule(101, inside)).ids("a") == [100]


def test_children_of_a_skipped_rule_are_skipped_without_more_warnings() -> None:
    rules = rule(101, "<if_sid>999</if_sid>") + child(102, "", parent="101") + child(103, "", parent="102")
    assert len(told(rules)) == 1


def test_if_group_attaches_a_rule_to_earlier_rules_of_that_group() -> None:
    rules = child(101, "<match>x</match><group>Auth,</group>") + rule(
        102, "<if_group>^zz|aut</if_group><match>y</match>"
    )
    assert Lab(rules).ids("xy", "x", "y") == [102, 101, 100]
    assert places(Lab(child(101, "<if_group>zz</if_group>")), 101) == [[1, 100]]  # the id comes first
    later = rule(101, "<if_group>late</if_group>") + child(102, "<group>late,</group>")
    assert places(Lab(later), 101) == []


def test_if_level_attaches_a_rule_under_all_rules_of_at_least_that_level() -> None:
    lab = Lab(rule(101, "<if_level>5</if_level>"))
    assert sorted(places(lab, 101)) == [[1], [1, 100], [1, 200]]  # level 0 counts as 99
    inaccurate = child(102, "", 'level="9" accuracy="0"') + rule(101, "<if_level>6</if_level>")
    assert places(Lab(inaccurate), 101) == [[1]]


def test_if_matched_group_selects_the_parent_rules_when_if_matched_sid_is_also_set() -> None:
    both = rule(
        101,
        "<if_matched_sid>100</if_matched_sid><if_matched_group>g,</if_matched_group>",
        'level="9" frequency="3"',
    )
    lab = Lab(both)
    assert sorted(places(lab, 101)) == [[1], [1, 100], [1, 200]]
    assert lab.ids("a", "a", "a") == [100, 100, 101]


def test_a_child_rule_is_attached_under_each_tree_position_of_its_parent() -> None:
    two = child(101, "", parent="100,200") + child(102, "", parent="101")
    assert sorted(places(Lab(two), 102)) == [[1, 100, 101], [1, 200, 101]]
    twice = child(101, "", parent="100, 100")
    assert (count_copies(twice, 101), count_copies(twice + child(102, "", parent="101"), 102)) == (2, 1)


def count_copies(rules: str, number: int) -> int:
    """Return the number of a rule's copies in Wazuh's tree, which a count by group shows."""
    count = rule(999, "<if_sid>200</if_sid><if_matched_group>g</if_matched_group>", 'level="9" frequency="9"')
    return len(next(each for each in Lab(rules + count).program.rules if each.info.id == number).feeds)


def test_parent_rule_lookup_stops_at_the_first_match_and_skips_the_subtrees_of_later_siblings() -> None:
    """Rule 101 is a sibling of 103 and also its child. The search stops at the sibling, so the child is not found."""
    rules = (
        child(103, "<match>c</match>", 'level="3"')
        + rule(101, "<if_sid>100, 103</if_sid>", 'level="7"')
        + child(102, "", parent="101")
    )
    assert sorted(places(Lab(rules), 101)) == [[1, 100], [1, 100, 103]]
    assert (count_copies(rules, 101), count_copies(rules, 102)) == (2, 1)
    assert count_copies(rules.replace('id="101" level="7"', 'id="101" level="2"'), 102) == 2


def test_a_duplicate_rule_id_is_skipped_with_a_warning() -> None:
    rules = child(101, "<match>a</match>") + child(101, "<match>b</match>")
    assert Lab(rules).ids("a", "b") == [101, 100]
    assert told(rules) == [
        "my.xml:1: warning: rule 101: defined twice: the rule is left out; it is defined at my.xml:1, which stays; or add "
        'overwrite="yes"'
    ]
    assert "rule 1: defined twice" in told(rule(1, ""))[0]


def test_overwriting_a_missing_rule_adds_it_with_a_warning() -> None:
    rules = child(101, "<match>a</match>", 'level="5" overwrite="yes"')
    assert Lab(rules).ids("a") == [101]
    assert "it overwrites no rule" in told(rules)[0]
    assert told(child(101, "", 'level="5" overwrite="no"')) == []


def over(number: int, inside: str, attributes: str = 'level="5"') -> str:
    return rule(number, inside, attributes + ' overwrite="yes"')


def test_an_overwrite_replaces_the_rule_content_but_keeps_its_tree_position() -> None:
    rules = (
        child(101, "", 'level="3"')
        + child(102, "<match>b</match>", 'level="7"')
        + over(101, "", 'level="12"')
    )
    assert Lab(rules).ids("a", "b") == [101, 102]
    assert Lab(rules).analyze("a").level == 12
    tests = child(101, "<match>a</match>") + over(101, "<regex>^b</regex>")
    assert Lab(tests).ids("a", "b") == [100, 101]
    below = child(101, "") + child(102, "<match>b</match>", parent="101") + over(101, "")
    assert Lab(below).ids("b") == [102]
    moved = child(101, "") + over(101, "<if_sid>200</if_sid>")
    assert Lab(moved).ids("a") == [101]
    assert (
        "if_sid cannot be overwritten: the rule keeps its parents; its value is set at my.xml:1"
        in told(moved)[0]
    )


def test_an_overwritten_rule_is_ordered_by_its_new_level_among_siblings_loaded_later() -> None:
    rules = child(101, "", 'level="3"') + over(101, "", 'level="12"') + child(102, "", 'level="7"')
    assert tried(Lab(rules), 100) == [101, 102]
    lower = child(101, "", 'level="9"') + over(101, "", 'level="3"') + child(102, "", 'level="7"')
    assert tried(Lab(lower), 100) == [102, 101]


def test_overwriting_a_rule_updates_its_frequency_settings_as_in_wazuh() -> None:
    sid = "<if_matched_sid>100</if_matched_sid>"
    simple = child(101, "<match>x</match>") + over(101, sid, 'level="9" frequency="5"')
    lab = Lab(simple)
    assert lab.ids("a", "a") == [101, 101]  # no search came with the new text
    assert lab.analyze("a").rule.frequency is None  # type: ignore[union-attr]
    plain = rule(101, sid, 'level="9" frequency="3"') + over(101, "", 'level="9"')
    lab = Lab(plain)
    assert lab.ids("a", "a") == [101, 101]
    assert lab.analyze("a").rule.frequency == 2  # type: ignore[union-attr]
    other = rule(101, sid, 'level="9" frequency="3"') + over(101, sid, 'level="9" frequency="2"')
    assert Lab(other).ids("a", "a", "a") == [100, 101, 101]
    again = plain + over(101, sid, 'level="9" frequency="3"')
    assert Lab(again).ids("a", "a", "a") == [100, 100, 101]
    sids = rule(101, sid, 'level="9" frequency="2"') + over(101, "<if_matched_sid>200</if_matched_sid>")
    assert Lab(sids).ids("a", "a") == [100, 101]
    assert "if_matched_sid cannot be overwritten" in told(sids)[0]


def test_if_matched_group_still_counts_a_rule_after_an_overwrite_changes_its_group() -> None:
    by_group = rule(102, "<if_matched_group>au</if_matched_group>", 'level="9" frequency="3"')
    rules = child(101, "<group>au,</group>") + by_group + over(101, "<group>zz,</group>")
    assert Lab(rules, root="x,").ids("a", "a", "a") == [101, 101, 102]


def test_overwriting_a_root_rule_adds_a_second_root_instead_of_replacing_it() -> None:
    root = '<rule id="5" level="3"><match>u=</match><description>five</description></rule>'
    rules = root + over(5, "<match>never</match>", 'level="3"')
    base = BASE.replace(
        '<rule id="1" level="0" noalert="1">', '<rule id="1" level="0" noalert="1"><match>zzz</match>'
    )
    lab = Lab(rules, base=base)
    assert [node.rule.info.id for node in lab.program.roots] == [1, 5, 5]
    assert lab.ids("u=") == [5]


def test_a_rule_with_a_root_rule_id_ignores_if_sid_and_becomes_a_root() -> None:
    lab = Lab(rule(7, "<if_sid>100</if_sid>", 'level="12"'))
    assert [node.rule.info.id for node in lab.program.roots] == [1, 7]
    assert lab.ids("a") == [100]
