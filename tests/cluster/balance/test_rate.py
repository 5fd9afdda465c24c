"""The smoothed rate of events that a node reports."""

from __future__ import annotations

import pytest

from garrison.cluster.balance.rate import SmoothedEventRate, round_to_two_significant_digits


def test_the_smoothed_event_rate_equals_a_constant_input_rate_and_decays_after_a_burst() -> None:
    rate = SmoothedEventRate()
    assert rate.feed(1000, 0) == 0
    for second in range(1, 10):
        assert rate.feed(1000 + 50 * second, second) == pytest.approx(50)
    assert rate.feed(5000, 9) == pytest.approx(50), "no time has passed"
    burst = rate.feed(11_450, 10)
    assert 50 < burst < 1000
    for second in range(11, 400):
        burst = rate.feed(11_450, second)
    assert burst < 0.1


def test_smoothed_event_rate_scales_immediately_when_the_agent_count_changes() -> None:
    rate = SmoothedEventRate()
    total = 0
    for second in range(300):
        total += 10 * 20
        found = rate.feed(total, second, 10)
    assert found == pytest.approx(200)
    assert rate.feed(total + 200, 300, 5) == pytest.approx(100, rel=0.05), "half of the agents have gone"
    empty = SmoothedEventRate()
    for second in range(300):
        empty.feed(0, second)
    for second in range(300, 303):
        found = empty.feed(80 * (second - 299), second, 4)
    assert found == pytest.approx(80, rel=0.05), "four have come"


@pytest.mark.parametrize(
    ("rate", "shown"), [(0, 0), (0.09, 0), (0.123, 0.12), (9.96, 10), (12.34, 12), (1234.5, 1200)]
)
def test_the_rate_is_rounded_to_two_significant_digits(rate: float, shown: float) -> None:
    assert round_to_two_significant_digits(rate) == shown
