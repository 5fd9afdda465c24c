"""Marked lines are recognized in alerts."""

from __future__ import annotations

import json

from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.bench.load import lines
from garrison.bench.load.marks import MarkReader
from tests.support.starter import starter_program


def alert_of(line: bytes) -> bytes:
    user = line.split(b"user ")[1].split(b" ")[0].decode()
    return json.dumps({"full_log": line.decode(), "data": {"srcuser": user}}).encode() + b"\n"


def test_a_mark_is_found_once_and_with_its_time() -> None:
    reader = MarkReader("abc")
    reader.feed(alert_of(lines.build_marked_line("abc", 3, 17, 100.0, "Nov 25 22:00:00")), 100.25)
    assert (reader.records, reader.marks, reader.doubled) == (1, 1, 0)
    assert 0.24 < reader.take_latency().percentile(0.5) < 0.26
    assert len(reader.latency) == 0


def test_marks_of_another_run_are_records_only() -> None:
    reader = MarkReader("abc")
    reader.feed(alert_of(lines.build_marked_line("abd", 3, 17, 100.0, "Nov 25 22:00:00")), 100.25)
    assert (reader.records, reader.marks) == (1, 0)


def test_a_second_alert_for_a_mark_is_counted() -> None:
    reader = MarkReader("abc")
    alert = alert_of(lines.build_marked_line("abc", 3, 17, 100.0, "Nov 25 22:00:00"))
    reader.feed(alert + alert, 100.25)
    assert (reader.records, reader.marks, reader.doubled) == (2, 1, 1)


@given(st.lists(st.integers(1, 60), max_size=40))
def test_any_split_into_chunks_gives_the_same_counts(cuts: list[int]) -> None:
    text = b"".join(
        alert_of(lines.build_marked_line("r", 0, number, 5.0, "Nov 25 22:00:00")) for number in range(5)
    )
    reader, place = MarkReader("r"), 0
    for cut in cuts:
        reader.feed(text[place : place + cut], 6.0)
        place += cut
    reader.feed(text[place:], 6.0)
    assert (reader.records, reader.marks, reader.doubled) == (5, 5, 0)


def test_a_too_long_line_is_dropped() -> None:
    reader = MarkReader("r")
    for _ in range(10):
        reader.feed(b"x" * 1_000_000, 1.0)
    reader.feed(b"\n" + alert_of(lines.build_marked_line("r", 0, 1, 0.5, "Nov 25 22:00:00")), 1.0)
    assert reader.marks == 1


def analyzer() -> Analyzer:
    return Analyzer(starter_program(), host_name=b"manager")


def alerts(judge: Analyzer, line: bytes, at: float) -> bool:
    verdict = judge.analyze(Arrival(queue="1", location=b"x", message=line, at=at))
    return verdict is not None and verdict.is_alert


def test_every_mark_raises_an_alert_with_the_starter_ruleset() -> None:
    judge = analyzer()
    marked = [lines.build_marked_line("abc", 0, number, 1.0, "Nov 25 22:00:00") for number in range(500)]
    assert all(alerts(judge, line, 1.7e9 + number / 100) for number, line in enumerate(marked))


def test_the_built_in_mix_alerts_for_about_half() -> None:
    judge, mix = analyzer(), lines.generate_sample_lines(2000)
    count = sum(alerts(judge, line, 1.7e9 + number) for number, line in enumerate(mix))
    assert 0.4 < count / len(mix) < 0.6
    assert lines.generate_sample_lines(50) == mix[:50]


def test_lines_of_a_file_that_cannot_be_sent_are_left_out() -> None:
    assert lines.select_usable_lines(b"one\n\n  \ntwo\n" + b"x" * 70_000 + b"\n") == [b"one", b"two"]
