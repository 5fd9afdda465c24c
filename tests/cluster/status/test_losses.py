"""The status of a node shows all that the node drops or cuts."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from garrison.cluster.status.losses import KINDS, SHOWN_FOR_S, RecentLosses
from garrison.cluster.status.report import MAX_PROBLEMS, MAX_TEXT, truncate_report
from garrison.console.languages import CHINESE
from garrison.console.translations import load_phrasebook
from tests.support.idle_node import idle_node
from tests.support.played import played


def test_a_loss_is_a_problem_until_its_counter_has_stopped_growing() -> None:
    losses = RecentLosses()
    assert losses.problems({"syslog_cut": 0}, 0) == []
    losses.problems({"syslog_cut": 2}, 1)
    assert losses.problems({"syslog_cut": 5}, 2) == [f"5 {KINDS['syslog_cut']}"]
    assert losses.problems({"syslog_cut": 5}, 2 + SHOWN_FOR_S) == []
    assert losses.problems({"syslog_cut": 6}, 3 + SHOWN_FOR_S) == [f"1 {KINDS['syslog_cut']}"]


def test_each_kind_of_loss_has_a_translation() -> None:
    parts = [part for text in KINDS.values() for part in f"7 {text}".split(": ")]
    assert [part for part in parts if load_phrasebook(CHINESE).translate("problem", part) is None] == []


@played
async def test_the_status_has_the_counters_of_all_parts_and_marks_its_own_cuts(tmp_path: Path) -> None:
    node = idle_node(tmp_path)
    node.data.link.dropped_messages, node.events.wals.skipped = 3, 4
    status = node.status.status()
    assert status.dropped.keys() <= KINDS.keys() and status.dropped["node_messages"] == 3
    assert f"4 {KINDS['journal_messages']}" in status.problems
    problems = truncate_report(replace(node.status.report(), problems=("x" * 500,) * 30)).problems
    assert len(problems) == MAX_PROBLEMS and problems[-1].startswith("it has 11 more problems")
    assert len(problems[0]) == MAX_TEXT and problems[0].endswith("...")
