"""The analysis has not become slower than what is recorded."""

from __future__ import annotations

import json

import pytest

from benchmarks import smoke


def test_analysis_time_per_event_does_not_exceed_the_recorded_baseline() -> None:
    """After a change that is meant to cost more: `python -m benchmarks.smoke --record`."""
    before = smoke.recorded()
    if before is None:
        pytest.skip(f"no ratio is recorded for {smoke.kind()}: python -m benchmarks.smoke --record")
    limit = before * smoke.WORSE
    ratio = smoke.measure()
    for _ in range(5):  # a machine that was disturbed is asked again
        if ratio > limit:
            ratio = min(ratio, smoke.measure())
    assert ratio <= limit, f"{smoke.kind()}: {ratio:.2f}, recorded {before}"


def test_a_performance_baseline_is_recorded_for_both_the_pure_python_and_compiled_builds() -> None:
    assert {name.split()[1] for name in json.loads(smoke.RECORD.read_text())} == {"plain", "compiled"}


def test_calibration_workload_grows_with_its_size_parameter() -> None:
    """The fixed work is what it is measured against: half of it doubles the ratio."""
    assert smoke.fixed_work(10) > smoke.fixed_work(5) > 0
    assert len(smoke.stream()) > 300
