"""The shapes of charts, of the map of the cluster and of the masters' terms."""

from __future__ import annotations

import re
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.console.alerts.charts import (
    HEIGHT,
    WIDTH,
    build_line_chart,
    build_stacked_chart,
    format_axis_value,
    round_up_axis_max,
)
from garrison.console.terms import build_master_timeline_bars
from garrison.console.topology import MAX_DRAWN_NODES, build_topology_map

VALUES = st.lists(st.none() | st.floats(0, 1e9, allow_nan=False), max_size=40)


def test_line_chart_draws_a_gap_for_a_missing_value() -> None:
    chart = build_line_chart({"a": [1.0, 2.0, None, 4.0, 5.0]})
    assert chart.layers[0].line.count("M") == 2 and chart.layers[0].last == 5.0 and chart.top == 5.0
    assert build_line_chart({"a": [None, None]}).is_empty and build_stacked_chart({}).is_empty


def test_each_series_of_a_stacked_chart_is_drawn_on_top_of_the_previous_series() -> None:
    chart = build_stacked_chart({"low": [5.0, 5.0], "high": [5.0, 5.0]})
    assert chart.top == 10.0
    assert chart.layers[0].line == "M0.0,50.0L1000.0,50.0" and chart.layers[1].line == "M0.0,0.0L1000.0,0.0"


@given(st.dictionaries(st.sampled_from("abc"), VALUES, min_size=1))
def test_all_points_stay_inside_the_chart(series: dict[str, list[float | None]]) -> None:
    for chart in (build_line_chart(series), build_stacked_chart(series)):
        for layer in chart.layers:
            for x, y in re.findall(r"(-?[\d.]+),(-?[\d.]+)", layer.line + layer.area):
                assert 0 <= float(x) <= WIDTH and 0 <= float(y) <= HEIGHT


@pytest.mark.parametrize(
    ("value", "top"), [(0, 1), (1, 1), (3, 5), (5, 5), (11, 20), (99, 100), (1020, 2000)]
)
def test_chart_axis_maximum_is_rounded_up_to_a_round_number(value: float, top: float) -> None:
    assert round_up_axis_max(value) == top


def test_numbers_are_shortened_with_unit_suffixes() -> None:
    assert [format_axis_value(each) for each in (None, 0, 12.34, 1020, 3.2e6)] == [
        "–",
        "0",
        "12.3",
        "1.02k",
        "3.2M",
    ]


def node(name: str, *, answers: bool = True) -> dict[str, Any]:
    report = {"connected_agents": 3, "events_per_s": 1.5} if answers else None
    return {"name": name, "is_member": True, "is_down": False, "report": report}


def cluster(
    *nodes: dict[str, Any], master: str | None = "m2", problems: tuple[Any, ...] = ()
) -> dict[str, Any]:
    return {"view": {"nodes": nodes, "members": [], "master": master}, "problems": problems}


def test_topology_map_puts_the_master_on_top_and_colors_nodes_by_health() -> None:
    wrong = {"node": "m3", "severity": "warning"}
    found = build_topology_map(cluster(node("m1", answers=False), node("m2"), node("m3"), problems=(wrong,)))
    assert [(box.name, box.look, box.is_master) for box in found.boxes] == [
        ("m2", "good", True),
        ("m1", "bad", False),
        ("m3", "warn", False),
    ]
    assert found.boxes[0].y == 0 < found.boxes[1].y == found.boxes[2].y and found.left_out == 0


@pytest.mark.parametrize("count", [0, 1, 5, 6, 47])
@pytest.mark.parametrize("master", [None, "n0"])
def test_topology_map_draws_nodes_without_overlap_and_omits_those_beyond_its_node_limit(
    count: int, master: str | None
) -> None:
    found = build_topology_map(cluster(*(node(f"n{number}") for number in range(count)), master=master))
    places = {(box.x, box.y) for box in found.boxes}
    assert len(places) == len(found.boxes) == min(count, MAX_DRAWN_NODES) and found.left_out == max(
        0, count - MAX_DRAWN_NODES
    )
    assert all(0 <= box.x <= found.width - 190 and box.y <= found.height for box in found.boxes)


def test_each_master_term_on_the_timeline_ends_where_the_next_term_begins() -> None:
    terms = [
        {"node": "b", "since": 80.0},
        {"node": "a", "since": 50.0},
        {"node": "b", "since": -100.0},
        {"node": "c", "since": -200.0},
    ]
    found = build_master_timeline_bars(terms, 0.0, 100.0)
    assert {name: [(span.x, span.width) for span in each] for name, each in found.items()} == {
        "a": [(500.0, 300.0)],
        "b": [(800.0, 200.0), (0.0, 500.0)],
    }
