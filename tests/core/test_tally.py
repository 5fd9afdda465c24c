"""Counts of alerts by level and delay, over several processes."""

from __future__ import annotations

import statistics

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.tally import DELAY_BUCKETS_S, AlertCounts, AlertTally, median_delay_s


def test_the_latency_of_an_alert_is_recorded_when_it_is_written() -> None:
    tally = AlertTally()
    tally.record_accepted_alerts([5], [100.0])
    tally.record_accepted_alerts([12], [100.1])
    taken = tally.pop_unwritten_event_times()
    tally.record_accepted_alerts([5], [100.2])
    tally.restore_unwritten_event_times(taken)
    assert tally.counts().levels[5] == 2 and sum(tally.counts().waits) == 0
    tally.record_alert_write_delays(tally.pop_unwritten_event_times(), 100.6)
    found = tally.counts()
    assert sum(found.waits) == 3 and found.waited_s == pytest.approx(0.6 + 0.5 + 0.4)
    assert (found + found).levels[12] == 2 and (found + AlertCounts()) == found


def test_alert_latency_is_zero_if_the_clock_jumps_backward() -> None:
    tally = AlertTally()
    tally.record_accepted_alerts([3], [100.0])
    tally.record_alert_write_delays(tally.pop_unwritten_event_times(), 40.0)
    assert tally.counts().waits[0] == 1 and tally.counts().waited_s == 0


@given(st.lists(st.floats(0, 59), min_size=1))
def test_estimated_median_latency_is_in_the_same_histogram_bucket_as_the_exact_median(
    waits_s: list[float],
) -> None:
    tally = AlertTally()
    for wait_s in waits_s:
        tally.record_accepted_alerts([3], [0.0])
        tally.record_alert_write_delays(tally.pop_unwritten_event_times(), wait_s)
    found, exact = median_delay_s(tally.counts().waits), statistics.median_low(waits_s)
    high = next(bound for bound in DELAY_BUCKETS_S if exact <= bound)
    low = max((bound for bound in DELAY_BUCKETS_S if bound < high), default=0.0)
    assert found is not None and low <= found <= high


def test_median_latency_is_none_without_data_and_capped_at_the_highest_bucket() -> None:
    assert median_delay_s(AlertCounts().waits) is None
    assert median_delay_s([0] * len(DELAY_BUCKETS_S) + [3]) == DELAY_BUCKETS_S[-1]
