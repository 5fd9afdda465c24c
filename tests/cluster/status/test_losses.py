"""The status of a node shows all that the node drops or cuts."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from garrison.cluster.status.losses import PROBLEM_TEXT_BY_KIND, SHOWN_FOR_S, RecentLosses
from garrison.cluster.status.report import MAX_PROBLEMS, MAX_TEXT, truncate_and_sanitize_node_report
from garrison.console.languages import CHINESE
from garrison.console.translations import load_phrasebook
from tests.support.idle_node import idle_node
from tests.support.played import played


def test_data_loss_is_reported_as_a_problem_until_its_counter_stops_growing() -> None:
    losses = RecentLosses()
    assert losses.update_and_list_problems({"syslog_cut": 0}, 0) == []
    losses.update_and_list_problems({"syslog_cut": 2}, 1)
    assert losses.update_and_list_problems({"syslog_cut": 5}, 2) == [
        f"5 {PROBLEM_TEXT_BY_KIND['syslog_cut']}"
    ]
    assert losses.update_and_list_problems({"syslog_cut": 5}, 2 + SHOWN_FOR_S) == []
    assert losses.update_and_list_problems({"syslog_cut": 6}, 3 + SHOWN_FOR_S) == [
        f"1 {PROBLEM_TEXT_BY_KIND['syslog_cut']}"
    ]


def test_each_data_loss_message_has_a_chinese_translation() -> None:
    parts = [part for text in PROBLEM_TEXT_BY_KIND.values() for part in f"7 {text}".split(": ")]
    assert [part for part in parts if load_phrasebook(CHINESE).translate("problem", part) is None] == []


@played
async def test_node_status_includes_drop_counters_and_marks_truncated_problem_lists(tmp_path: Path) -> None:
    node = idle_node(tmp_path)
    node.data.link.dropped_messages, node.events.wals.skipped = 3, 4
    status = node.status.status()
    assert status.dropped.keys() <= PROBLEM_TEXT_BY_KIND.keys() and status.dropped["node_messages"] == 3
    assert f"4 {PROBLEM_TEXT_BY_KIND['journal_messages']}" in status.problems
    problems = truncate_and_sanitize_node_report(
        replace(node.status.build_report(), problems=("x" * 500,) * 30)
    ).problems
    assert len(problems) == MAX_PROBLEMS and problems[-1].startswith("it has 11 more problems")
    assert len(problems[0]) == MAX_TEXT and problems[0].endswith("...")
