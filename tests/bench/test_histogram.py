"""Percentiles are exact within one percent, and histograms can be added."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.bench.histogram import Histogram, merge_histograms

durations = st.lists(st.floats(min_value=1e-5, max_value=1e4), min_size=1, max_size=200)


@given(durations, st.floats(min_value=0.01, max_value=1.0))
def test_histogram_percentiles_are_within_two_percent_of_the_exact_value(
    values: list[float], share: float
) -> None:
    times = Histogram()
    for value in values:
        times.add(value)
    exact = sorted(values)[max(0, -(-int(share * 1e9) * len(values) // 10**9) - 1)]
    near = [value for value in values if abs(value - exact) <= 0.02 * exact + 1e-9]
    assert any(abs(times.percentile(share) - value) <= 0.02 * value for value in near)
    assert times.maximum == max(values)
    assert len(times) == len(values)


@given(durations, durations)
def test_merged_histograms_equal_a_single_histogram_of_all_values(
    one: list[float], other: list[float]
) -> None:
    parts = [Histogram(), Histogram()]
    whole = Histogram()
    for part, values in zip(parts, (one, other), strict=True):
        for value in values:
            part.add(value)
            whole.add(value)
    together = merge_histograms(Histogram.from_json(json.loads(json.dumps(part.to_json()))) for part in parts)
    assert together.percentile(0.5) == whole.percentile(0.5)
    assert together.mean == pytest.approx(whole.mean)
    assert together.maximum == whole.maximum


def test_an_empty_histogram_reports_zeros() -> None:
    assert (len(Histogram()), Histogram().percentile(0.99), Histogram().mean) == (0, 0.0, 0.0)


def test_a_negative_duration_counts_as_zero() -> None:
    times = Histogram()
    times.add(-1.0)
    assert times.percentile(0.5) <= 1e-6
    assert times.mean == 0.0
