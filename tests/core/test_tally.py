"""Counts of alerts by level and delay, over several processes."""

from __future__ import annotations

import statistics

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.tally import BOUNDS_S, AlertCounts, AlertTally, median_s


def test_the_latency_of_an_alert_is_recorded_when_it_is_written() -> None:
    tally = AlertTally()
    tally.accept(5, 100.0)
    tally.accept(12, 100.1)
    taken = tally.take()
    tally.accept(5, 100.2)
    tally.put_back(taken)
    assert tally.counts().levels[5] == 2 and sum(tally.counts().waits) == 0
    tally.written(tally.take(), 100.6)
    found = tally.counts()
    assert sum(found.waits) == 3 and found.waited_s == pytest.approx(0.6 + 0.5 + 0.4)
    assert (found + found).levels[12] == 2 and (found + AlertCounts()) == found


def test_a_clock_that_was_put_back_makes_no_negative_time() -> None:
    tally = AlertTally()
    tally.accept(3, 100.0)
    tally.written(tally.take(), 40.0)
    assert tally.counts().waits[0] == 1 and tally.counts().waited_s == 0


@given(st.lists(st.floats(0, 59), min_size=1))
def test_the_median_lies_between_the_right_bounds(waits_s: list[float]) -> None:
    tally = AlertTally()
    for wait_s in waits_s:
        tally.accept(3, 0.0)
        tally.written(tally.take(), wait_s)
    found, exact = median_s(tally.counts().waits), statistics.median_low(waits_s)
    high = next(bound for bound in BOUNDS_S if exact <= bound)
    low = max((bound for bound in BOUNDS_S if bound < high), default=0.0)
    assert found is not None and low <= found <= high


def test_the_median_is_none_without_data_and_capped_at_the_last_bound() -> None:
    assert median_s(AlertCounts().waits) is None
    assert median_s([0] * len(BOUNDS_S) + [3]) == BOUNDS_S[-1]
