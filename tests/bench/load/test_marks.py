"""Marked lines are recognized in alerts."""

from __future__ import annotations

import json

from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.bench.load import lines
from garrison.bench.load.marks import LatencyMarkReader
from tests.support.starter import starter_program


def alert_of(line: bytes) -> bytes:
    user = line.split(b"user ")[1].split(b" ")[0].decode()
    return json.dumps({"full_log": line.decode(), "data": {"srcuser": user}}).encode() + b"\n"


def test_an_alert_for_a_latency_probe_line_is_counted_once_and_its_latency_is_recorded() -> None:
    reader = LatencyMarkReader("abc")
    reader.feed(alert_of(lines.build_latency_probe_line("abc", 3, 17, 100.0, "Nov 25 22:00:00")), 100.25)
    assert (reader.records, reader.unique_probe_count, reader.duplicates) == (1, 1, 0)
    assert 0.24 < reader.pop_latency_histogram().percentile(0.5) < 0.26
    assert len(reader.latency) == 0


def test_a_latency_probe_line_from_another_benchmark_run_is_counted_as_an_ordinary_alert() -> None:
    reader = LatencyMarkReader("abc")
    reader.feed(alert_of(lines.build_latency_probe_line("abd", 3, 17, 100.0, "Nov 25 22:00:00")), 100.25)
    assert (reader.records, reader.unique_probe_count) == (1, 0)


def test_a_second_alert_for_the_same_latency_probe_line_is_counted_as_a_duplicate() -> None:
    reader = LatencyMarkReader("abc")
    alert = alert_of(lines.build_latency_probe_line("abc", 3, 17, 100.0, "Nov 25 22:00:00"))
    reader.feed(alert + alert, 100.25)
    assert (reader.records, reader.unique_probe_count, reader.duplicates) == (2, 1, 1)


@given(st.lists(st.integers(1, 60), max_size=40))
def test_latency_probe_counts_do_not_depend_on_how_the_alert_stream_is_chunked(cuts: list[int]) -> None:
    text = b"".join(
        alert_of(lines.build_latency_probe_line("r", 0, number, 5.0, "Nov 25 22:00:00"))
        for number in range(5)
    )
    reader, place = LatencyMarkReader("r"), 0
    for cut in cuts:
        reader.feed(text[place : place + cut], 6.0)
        place += cut
    reader.feed(text[place:], 6.0)
    assert (reader.records, reader.unique_probe_count, reader.duplicates) == (5, 5, 0)


def test_the_alert_reader_drops_an_oversized_line_and_still_parses_the_next_alert() -> None:
    reader = LatencyMarkReader("r")
    for _ in range(10):
        reader.feed(b"x" * 1_000_000, 1.0)
    reader.feed(b"\n" + alert_of(lines.build_latency_probe_line("r", 0, 1, 0.5, "Nov 25 22:00:00")), 1.0)
    assert reader.unique_probe_count == 1


def analyzer() -> Analyzer:
    return Analyzer(starter_program(), host_name=b"manager")


def alerts(judge: Analyzer, line: bytes, at: float) -> bool:
    verdict = judge.analyze(Arrival(queue="1", location=b"x", message=line, at=at))
    return verdict is not None and verdict.is_alert


def test_every_latency_probe_line_raises_an_alert_with_the_bundled_ruleset() -> None:
    judge = analyzer()
    marked = [
        lines.build_latency_probe_line("abc", 0, number, 1.0, "Nov 25 22:00:00") for number in range(500)
    ]
    assert all(alerts(judge, line, 1.7e9 + number / 100) for number, line in enumerate(marked))


def test_about_half_of_the_generated_sample_lines_raise_an_alert() -> None:
    judge, mix = analyzer(), lines.generate_sample_lines(2000)
    count = sum(alerts(judge, line, 1.7e9 + number) for number, line in enumerate(mix))
    assert 0.4 < count / len(mix) < 0.6
    assert lines.generate_sample_lines(50) == mix[:50]


def test_blank_and_oversized_input_lines_are_skipped() -> None:
    assert lines.select_sendable_log_lines(b"one\n\n  \ntwo\n" + b"x" * 70_000 + b"\n") == [b"one", b"two"]
