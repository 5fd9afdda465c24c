"""Results as text, as JSON, and in comparisons."""

from __future__ import annotations

import json

import pytest

from garrison.bench.compare import format_comparison
from garrison.bench.histogram import Histogram
from garrison.bench.result import Result, ResultFigure, parse_result
from garrison.bench.table import format_measurement, format_number, format_result, format_table
from garrison.core.errors import Refused


def sample() -> Result:
    times = Histogram()
    times.add(0.25)
    result = Result(scenario="steady", wish={"agents": 10, "seconds": 5.0})
    result.record_measurement("connects", 120.0, "1/s", "more")
    result.record_measurement("idle", 0.0, "s", "less")
    result.record_duration_percentiles("hello", times)
    result.record_duration_percentiles("never", Histogram())
    result.steps = [{"wished/s": 1000.0, "lost": 0.0, "CPU us/event": 100.0}]
    result.processes = [{"name": "node", "pid": 7, "cpu_s": 1.5, "cores": 0.3, "pss_bytes": 50_000_000}]
    return result


def test_a_benchmark_result_serialized_to_json_parses_back_unchanged() -> None:
    found = parse_result(sample().to_json(), "x.json")
    assert found == sample()
    assert list(found.figures) == ["connects", "idle", "hello, median", "hello, 99 %", "hello, most"]


@pytest.mark.parametrize(
    "text",
    ["", "[]", "{}", '{"garrison_bench": 2}', '{"garrison_bench": 1}', "[" * 100_000,
     json.dumps({"garrison_bench": 1, "scenario": "x", "figures": {"a": 1}}),
     json.dumps({"garrison_bench": 1, "scenario": "x", "figures": {"a": {"value": "1"}}}),
     json.dumps({"garrison_bench": 1, "scenario": "x", "figures": {}, "other": 1})],
)  # fmt: skip
def test_invalid_result_file_is_rejected_with_its_file_name_in_the_error(text: str) -> None:
    with pytest.raises(Refused, match=r"x\.json is not a result"):
        parse_result(text, "x.json")


@pytest.mark.parametrize(
    ("value", "text"),
    [(0.0, "0"), (12345.6, "12,346"), (99.94, "99.9"), (1.234, "1.23"), (0.5, "0.500"), (0.0123, "0.0123"),
     (7.0, "7"), (-0.25, "-0.250")],
)  # fmt: skip
def test_numbers_are_formatted_with_three_significant_digits(value: float, text: str) -> None:
    assert format_number(value) == text


def test_durations_below_one_second_are_formatted_in_milliseconds() -> None:
    assert format_measurement(ResultFigure(0.0123, "s")) == "12.3 ms"
    assert format_measurement(ResultFigure(2.5, "s")) == "2.50 s"
    assert format_measurement(ResultFigure(3.0)) == "3"


def test_comparison_of_two_results_matches_rows_by_page_path() -> None:
    before, after = Result(scenario="pages"), Result(scenario="pages")
    before.steps = [{"page": "/", "ms": 10.0}, {"page": "/gone", "ms": 1.0}]
    after.steps = [{"page": "/", "ms": 5.0}, {"page": "/new", "ms": 1.0}]
    assert format_comparison(before, after).splitlines()[-1].split() == ["/:", "ms", "10", "5", "0.50"]
    assert format_result(after).splitlines()[-1].split() == ["/new", "1"]


def test_a_result_is_formatted_as_a_text_table() -> None:
    result = sample()
    result.problems.append("1 connection was dropped")
    assert format_result(result) == (
        "steady\n\n"
        "connects       120 1/s\n"
        "idle               0 s\n"
        "hello, median   249 ms\n"
        "hello, 99 %     249 ms\n"
        "hello, most     250 ms\n\n"
        "wished/s  lost  CPU us/event\n"
        "1,000        0           100\n\n"
        "process  pid  CPU s  cores  PSS MB\n"
        "node       7   1.50  0.300      50\n\n"
        "PROBLEM: 1 connection was dropped"
    )
    assert format_table([]) == []


def test_comparing_two_benchmark_results_shows_each_ratio_as_better_or_worse() -> None:
    before, after = sample(), sample()
    after.record_measurement("connects", 240.0, "1/s", "more")
    after.record_measurement("hello, median", 0.5, "s", "less")
    after.record_measurement("hello, most", 0.251, "s", "less")
    after.record_measurement("new", 1.0)
    after.steps[0]["CPU us/event"] = 50.0
    after.wish["agents"] = 20
    lines = format_comparison(before, after).splitlines()
    assert lines[1].split() == ["connects", "120", "1/s", "240", "1/s", "2.00", "better"]
    assert lines[2].split() == ["idle", "0", "s", "0", "s", "-"]
    assert lines[3].split()[-2:] == ["2.01", "worse"]
    assert lines[5].split()[-1] == "1.00"
    assert "at 1,000/s: CPU us/event  100  50  0.50" in lines
    assert lines[-1] == "The runs differ: agents was 10, is 20"


def test_comparing_results_of_different_scenarios_prints_a_notice() -> None:
    other = sample()
    other.scenario = "connect"
    assert format_comparison(other, sample()).startswith("(the earlier run was of another scenario: connect)")
