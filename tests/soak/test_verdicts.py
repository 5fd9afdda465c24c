"""The verdicts of a soak run and a leak run: an attack is found, and memory is flat."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from tests.soak import attacks
from tests.soak.growth import REQUIRED, Round, compare_lasting_holders, judge_phase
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


def _judge_rounds(figure: str, gain: Callable[[int], int], is_flood: bool) -> list[str]:
    """Each of nine rounds has a minute and 450,000 events, and a sample with a peak. One node of three has the gain."""
    rounds = [Round(60.0 * number, 450_000 * number) for number in range(9)]
    for number, one in enumerate(rounds):
        for peak in (0, number * 10**7):
            profiles = {
                (name, pid): {"Python": 1, "core": 1, "Go": 1} for name, _ in REQUIRED for pid in range(3)
            }
            profiles["garrison node", 0][figure] = gain(number) + peak
            one.add_sample(profiles)
    return judge_phase(rounds, is_flood)[1]


@pytest.mark.parametrize(
    ("figure", "gain", "is_flood", "growth"),
    [
        pytest.param("core", lambda number: 450_000 * number * 3, True, "3.0 B an event", id="per event"),
        pytest.param("Python", lambda number: 10**6 * number, False, "20.0 MB an hour each", id="per time"),
        pytest.param("tasks", lambda number: number, False, "1.0 in a round", id="a task at each fault"),
        pytest.param("Python", lambda number: 35 * 10**6 * (number > 7), True, "", id="a late import"),
        pytest.param(
            "core", lambda number: 10**7 * (number % 2), True, "", id="a cache that fills and empties"
        ),
    ],
)
def test_a_heap_grows_if_its_floors_rise_steadily(
    figure: str, gain: Callable[[int], int], is_flood: bool, growth: str
) -> None:
    expected = [f"garrison node: {figure} grows by {growth}"] if growth else []
    assert _judge_rounds(figure, gain, is_flood) == expected


def test_processes_that_restart_or_do_not_answer_fail_a_leak_run() -> None:
    rounds = [Round(number, number, {("garrison node", number): {"Python": 1}}) for number in range(3)]
    assert "no garrison node reported its Python heap in all rounds" in judge_phase(rounds, True)[1]


def test_the_holders_are_ranked_by_their_slope_and_not_by_the_last_round() -> None:
    node = ("garrison node", 1)
    rounds = [
        Round(number, number, {node: {"Python": 1}}, {node: {"cache": size, "leak": 100_000 * number}})
        for number, size in enumerate([0, 5_000_000, 0, 0, 0, 0, 0, 0, 9_000_000])
    ]
    tables, _ = judge_phase(rounds, is_flood=True)
    rows = [[cell.strip() for cell in line.split("|")] for line in tables.splitlines()[-2:]]
    assert [(row[2], row[-2]) for row in rows] == [("leak", "+100"), ("cache", "+0")]


def test_the_comparison_of_holders_names_a_process_that_missed_a_profile() -> None:
    node, engine = ("m1 garrison node", 1), ("m1 nats-server", 2)
    rounds = [Round(holders={node: {"a": 1}, engine: {"b": 1}}), Round(at=600, holders={node: {"a": 2}})]
    assert compare_lasting_holders(rounds).endswith("left out: m1 nats-server.")
