"""The report of a chaos run finds lost lines, doubled lines and two masters."""

from __future__ import annotations

from tests.chaos import report
from tests.chaos.faults import FaultRecord


def seen(agent: str, number: int, second: int) -> dict[str, str]:
    return {
        "timestamp": f"2026-11-25T01:51:{second:02d}.500+0000",
        "full_log": f"Nov 25 01:51:24 host chaos[1]: agent {agent} line {number} .",
    }


AT = 1795571484.0
"""2026-11-25T01:51:24Z"""


def test_report_classifies_each_sent_log_line_as_seen_duplicated_or_lost() -> None:
    written = {"a1": [AT, AT + 1, AT + 2, AT + 9], "a2": [AT + 2]}
    course = FaultRecord("kill", killed=[(AT + 3, {"a1"})])
    sightings = report.sightings([seen("a1", 0, 24), seen("a1", 0, 25), {"full_log": "another"}])
    lines = report.judge_lines(written, sightings, [course])
    assert (lines.sent, lines.seen, lines.doubled) == (5, 1, 1)
    assert lines.lost_with_killed == [("a1", 1), ("a1", 2)]
    assert lines.lost == [("a1", 3), ("a2", 0)]
    assert lines.lag_s == {("a1", 0): 0.5}


def test_the_longest_gap_between_timestamps_includes_the_gaps_to_both_range_boundaries() -> None:
    assert report.longest_gap([12.0, 11.0, 99.0], 10.0, 16.0) == 4.0
    assert report.longest_gap([], 10.0, 16.0) == 6.0


def test_split_brain_is_reported_for_two_simultaneous_masters_but_not_for_a_handover() -> None:
    change = [(0.0, 0.1, "m1"), (0.5, 0.6, "m1"), (6.0, 6.1, "m2"), (12.0, 12.1, "m1")]
    assert report.two_masters(change) == []
    both = [(0.0, 0.1, "m1"), (0.3, 0.4, "m2"), (0.5, 0.6, "m1")]
    assert len(report.two_masters(both)) == 1
    overlapping = [(0.0, 0.1, "m1"), (0.05, 0.4, "m2"), (0.5, 0.6, "m2")]
    assert report.two_masters(overlapping) == []


def test_an_acknowledged_change_missing_on_a_node_is_reported() -> None:
    enrolled = [{"id": "001", "name": "e0", "key": "k"}, {"id": "001", "name": "e1", "key": "k"}]
    told = report.lost_acknowledgements(
        enrolled[:1],
        ["g1"],
        [("001", "g1")],
        {"m1": {"001": ("e0", "k")}, "m2": {"001": ("e0", "other")}},
        {"m1": {"g1"}, "m2": set()},
        {"m1": {"001": ["g1"]}, "m2": {"001": ["default"]}},
    )
    assert told == [
        "m2 lacks agent 001 e0, which was enrolled",
        "m2 lacks the group g1",
        "m2: agent 001 is not in g1",
    ]
    assert "was given to" in report.lost_acknowledgements(enrolled, [], [], {}, {}, {})[0]


def test_the_chaos_report_table_has_a_row_for_each_injected_fault() -> None:
    courses = [FaultRecord("kill", began=10.0, ended=20.0, well=22.0), FaultRecord("skew", skipped="no way")]
    table = report.rows(
        courses, [(9.0, 9.5, "m1"), (15.0, 15.5, "m2")], [12.0], [], {"a": [11.0]}, report.Lines(),
        {"read": [16.0], "write": []},
    )  # fmt: skip
    assert [row[0] for row in table] == ["kill"]
    assert table[0][1:] == ["7.5", "11.0", "14.0", "7.0", "14.0", "0.0", "2.0"]
    assert report.as_text(table).count("\n") == 2
