"""Plots of results."""

from __future__ import annotations

import xml.etree.ElementTree as ElementTree
from pathlib import Path

import pytest
from benchmarks.node_plots import Chart, Series, charts, main, svg, ticks
from hypothesis import given
from hypothesis import strategies as st

from garrison.bench.result import Result


def steady(agents: int, cores: float) -> Result:
    result = Result(scenario="steady", wish={"agents": agents})
    result.record_measurement("steady: cores used", cores)
    result.record_measurement("memory: of all processes", agents / 100, "MB")
    return result


def throughput() -> Result:
    result = Result(scenario="throughput", wish={"agents": 10})
    result.steps = [
        {"analyzed/s": 2000.0, "CPU us/event": 100.0, "p99 ms": 5.0},
        {"analyzed/s": 1000.0, "CPU us/event": 90.0, "p99 ms": 900.0},
    ]
    return result


@given(st.floats(min_value=1e-4, max_value=1e7))
def test_axis_has_2_to_12_ticks_covering_zero_to_the_maximum(maximum: float) -> None:
    values = ticks(maximum)
    assert values[0] == 0 and values[-1] >= maximum
    assert 2 <= len(values) <= 12


def test_a_chart_without_data_renders_valid_svg_with_an_axis_from_0_to_1() -> None:
    assert ticks(0.0) == [0.0, 1.0]
    ElementTree.fromstring(svg(Chart(title="t", x="x", y="y", series=())))


def test_svg_chart_is_well_formed_xml_and_shows_every_point() -> None:
    chart = Chart(title="<a> & b", x="x", y="y", series=(Series("one", ((1.0, 2.0), (3.0, 4.0))),))
    tree = ElementTree.fromstring(svg(chart))
    assert len(tree.findall("{http://www.w3.org/2000/svg}circle")) == 2


def test_charts_plot_one_point_per_run_or_rate_step_sorted_by_x_value() -> None:
    found = charts([("b", steady(5000, 0.5)), ("a", steady(1000, 0.1)), ("now", throughput())])
    assert found["agents-cpu.svg"].series[0].points == ((1000.0, 0.1), (5000.0, 0.5))
    assert found["agents-memory.svg"].series[0].points == ((1000.0, 10.0), (5000.0, 50.0))
    assert found["events-cpu.svg"].series == (Series("now", ((1000.0, 90.0), (2000.0, 100.0))),)


def test_result_files_become_svg_plots_and_invalid_ones_are_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "now.json").write_text(throughput().to_json())
    assert main([str(tmp_path / "now.json"), "--folder", str(tmp_path / "plots")]) == 0
    assert sorted(path.name for path in (tmp_path / "plots").iterdir()) == [
        "events-cpu.svg",
        "events-latency.svg",
    ]
    (tmp_path / "bad.json").write_text("{}")
    assert main([str(tmp_path / "bad.json")]) == 2
    assert "is not a result" in capsys.readouterr().err
