"""The two verdicts of a soak run: an attack is found, and memory is flat."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from tests.soak import attacks
from tests.soak.memory import Sample, Trend, compute_trend
from tests.soak.run import format_verdict


def test_an_attack_counts_only_with_the_alert_of_its_kind() -> None:
    tally = attacks.Tally()
    alerts = [("100101", "user=key0 "), ("100110", "user=key6 "), ("100900", "agent a1 line 5 .")]
    tally.add(json.dumps({"rule": {"id": rule}, "full_log": log}).encode() for rule, log in alerts)
    assert (tally.attacks, tally.lines) == ({6: 1}, {("a1", 5): 1})


@pytest.mark.parametrize(
    ("megabytes", "verdict"),
    [
        pytest.param(lambda at, age: 100 + age / 120, "GROWS", id="a leak that a kill resets"),
        pytest.param(lambda at, age: 100 + 3 * (age // 300), "GROWS", id="a leak at each fault"),
        pytest.param(lambda at, age: 100 + at / 120, "GROWS", id="growing state that a start loads again"),
        pytest.param(lambda at, age: 100 + min(age, 2500) / 100, "flat", id="a warm-up"),
        pytest.param(lambda at, age: 100 + at % 2700 / 100, "flat", id="a cache that fills and empties"),
        pytest.param(lambda at, age: 100 + at % 2700 / 100 + age / 100, "GROWS", id="a leak beside a cache"),
        pytest.param(lambda at, age: 100 + 60 * (at > 5000), "+60 MB in steps", id="a new role"),
        pytest.param(lambda at, age: 100 + 5 * (at // 900), "+10 MB in steps", id="a leak at some faults"),
        pytest.param(lambda at, age: 100 + 5 * (at > 5000), "flat", id="a late import"),
        pytest.param(lambda at, age: 100 + at * (at % 100 < 20), "flat", id="peaks that are given back"),
    ],
)
def test_memory_grows_only_if_most_periods_raise_its_floor(
    megabytes: Callable[[int, int], float], verdict: str
) -> None:
    ages = {at: at if at < 1600 else at - 1600 for at in range(0, 7200, 5)}
    samples = [Sample(at, at - age, megabytes(at, age)) for at, age in ages.items()]
    assert compute_trend(samples, 300).verdict == verdict


def test_short_lives_get_no_verdict() -> None:
    samples = [Sample(at, at // 200, 100 + at) for at in range(0, 1000, 5)]
    assert compute_trend(samples, 300).verdict == "not judged"


def test_all_is_well_only_with_a_verdict_on_memory() -> None:
    short_lived, flat = Trend(lives=9), Trend(lives=1, mb_per_hour=0.0)
    assert format_verdict([], [short_lived, flat]) == "all is well"
    assert "too short to judge the memory" in format_verdict([], [short_lived])
    assert format_verdict(["a line is lost"], [short_lived]) == "WRONG: a line is lost"
