"""A small file cannot make a huge program: rules share their nodes, and each other growth has a limit."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.program import find_shared_rules, list_rule_nodes
from garrison.analysis.rules import tree
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Thresholds
from garrison.analysis.trace import TracingAnalyzer
from garrison.cli.migrate.memory_uses import MemoryUses
from garrison.history.rehearsal.idle_rules import MAX_PATHS, list_rule_positions
from garrison.history.rehearsal.stored_verdicts import StoredVerdict, StoredVerdictCheck
from tests.analysis.lab import AT, DECODERS, Lab, child, faults, rule, source

COUNT = 40


def below_own_group(
    count: int, attributes: str = 'level="5"', condition: str = "<match>note {}:</match>"
) -> str:
    return "".join(
        rule(1000 + number, f"<if_group>g</if_group>{condition.format(number)}", attributes)
        for number in range(count)
    )


def test_rules_below_their_own_group_get_one_node_each_and_keep_their_verdicts() -> None:
    program = compile_program(source(below_own_group(COUNT)))
    assert len(list_rule_nodes(program.roots)) == len(program.rules) == COUNT + 3
    assert Lab(below_own_group(COUNT)).ids("note 3:", "note 3: note 39:", "other") == [1003, 1039, 100]


def test_every_reader_of_the_tree_visits_a_bounded_number_of_ways() -> None:
    program = compile_program(source(below_own_group(COUNT, 'level="5" noalert="1"', "")))
    links = sum(len(node.children) for node in list_rule_nodes(program.roots))
    arrival = Arrival("1", b"x", b"Nov 25 10:00:00 gate tst: x", AT)
    verdict, trace = TracingAnalyzer(program, host_name=b"m").analyze_traced(arrival)
    assert verdict.rule.id == Analyzer(program, host_name=b"m").analyze(arrival).rule.id == 100
    assert len(trace.rules) <= links + 1
    assert len(list_rule_positions(program)) <= links * MAX_PATHS
    assert (find_shared_rules(program), program.find_audit_rules()) == ({}, set())
    assert MemoryUses(program).find_explanation(100, 1000) is None
    (info, _) = StoredVerdictCheck(program, program).find_unchanged_rules(StoredVerdict("1", b"tst", 100))
    assert info.id == 100


def test_a_count_by_group_counts_an_event_once_for_each_copy_of_its_rule_as_wazuh_does() -> None:
    twice = child(101, "<match>x</match><group>counted,</group>", parent="100, 200")
    count = rule(102, "<if_matched_group>counted</if_matched_group>", 'level="9" frequency="5"')
    assert Lab(twice + count).ids("x", "x", "x") == [101, 101, 102]


@pytest.mark.parametrize(("is_strict", "is_counted"), [(False, True), (True, False)])
def test_a_frequent_count_by_id_leaves_the_events_to_a_count_by_group(
    is_strict: bool, is_counted: bool
) -> None:
    rules = child(101, "<match>x</match><group>counted,</group>")
    rules += rule(102, "<if_matched_group>counted</if_matched_group>", 'level="10" frequency="8"')
    rules += rule(100001, "<if_matched_sid>101</if_matched_sid>", 'level="10" frequency="3"')
    ids = Lab(rules, thresholds=replace(Thresholds(), is_strict=is_strict)).ids(*"x" * 14)
    assert (100001 in ids, 102 in ids) == (True, is_counted)


def test_too_many_links_are_one_error_at_the_rule_that_passes_the_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tree, "MAX_LINKS", 50)
    (fault,) = faults(below_own_group(COUNT).replace("</rule>", "</rule>\n"))
    assert (fault.path, fault.line, fault.is_warning) == ("my.xml", 8, False)
    assert fault.found == "rule 1007: the rules have more than 50 links to parents and counts"


def test_a_chain_of_rules_may_be_as_deep_as_the_limit_and_no_deeper() -> None:
    def chain(count: int) -> str:
        return "".join(child(1000 + n, "", parent=str(999 + n if n else 100)) for n in range(count))

    program = compile_program(source(chain(tree.MAX_DEPTH - 2)))
    arrival = Arrival("1", b"x", b"Nov 25 10:00:00 gate tst: x", AT)
    assert TracingAnalyzer(program, host_name=b"m").analyze(arrival).rule.id == 997 + tree.MAX_DEPTH
    (fault,) = faults(chain(tree.MAX_DEPTH))
    assert "it stands below a chain of 200 rules" in fault.found


def test_variables_cannot_blow_a_file_up() -> None:
    rules = "\n".join(child(1000 + number, "<match>$LONG</match>") for number in range(100))
    (fault,) = faults(f'<var name="LONG">{"x" * 20_000}</var><group name="g,">{rules}</group>')
    assert (fault.line, fault.found) == (53, "variables add too much text to this file")


def test_each_of_many_rules_with_many_texts_is_found() -> None:
    rules = "".join(child(1000 + n, f"<match>first|second|note {n}:</match>") for n in range(3_000))
    assert Lab(rules).ids("note 0:", "note 2999:", "other") == [1000, 3999, 100]


def test_children_of_many_decoders_with_one_name_have_a_limit() -> None:
    parents = '<decoder name="p"><prematch>^p</prematch></decoder>' * 101
    children = "".join(
        f'\n<decoder name="c{n}"><parent>p</parent><prematch>c</prematch></decoder>' for n in range(101)
    )
    (fault,) = faults("", decoders=parents + children + DECODERS)
    assert fault.line == 102 and "links to parents that share a name" in fault.found
