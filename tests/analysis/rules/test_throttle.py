"""`<throttle>`: which events of a series raise an alert."""

from __future__ import annotations

import pytest

from garrison.analysis.program import COUNT_FIELD
from tests.analysis.lab import Lab, child, told

SERIES = '<throttle timeframe="60" series="s">srcip</throttle>'
RULES = (
    child(101, "<action>guess</action>" + SERIES)
    + child(102, "<action>worse</action>" + SERIES, 'level="9"')
    + child(103, "<action>side</action>" + SERIES.replace(" series", ' opens="no" series'))
    + child(104, '<action>probe</action><throttle timeframe="60" joins="s">srcip</throttle>')
    + child(105, '<action>crash</action><throttle timeframe="60" joins="s">srcip</throttle>', 'level="9"')
)


def log(action: str = "guess", address: str = "a") -> str:
    return f'{{"action":"{action}","srcip":"{address}"}}'


def alerts(lab: Lab, *logs: str, agent: str = "") -> list[bool]:
    return [lab.analyze(each, agent=agent).is_alert for each in logs]


def test_throttled_events_are_all_recorded_and_the_1000th_alerts_with_its_count() -> None:
    lab = Lab(RULES, is_log_test=False)
    verdicts = [lab.analyze(log()) for _ in range(1_100)]
    assert [each.event.by_name.get(COUNT_FIELD) for each in verdicts if each.is_alert] == [
        None,
        b"1000",
    ]
    assert all(each.is_recorded for each in verdicts)


def test_throttle_remembers_highest_alert_level_and_event_count_while_events_keep_arriving() -> None:
    lab = Lab(RULES)
    verdicts = []
    for action in ["guess", "worse"] * 5 + ["guess"] * 6:
        verdicts.append(lab.analyze(log(action)))
        lab.wait(10)
    shown = [(at, each.event.by_name.get(COUNT_FIELD)) for at, each in enumerate(verdicts) if each.is_alert]
    assert shown == [(0, None), (1, b"2"), (7, b"8"), (15, None)]


def test_a_rule_that_joins_a_named_throttle_is_suppressed_by_it_but_never_activates_it() -> None:
    assert alerts(Lab(RULES), log("probe"), log("probe"), log()) == [True, False, True]
    lab = Lab(RULES)
    assert alerts(lab, log(), log("probe"), log("crash"), log("probe", "b")) == [True, False, True, True]
    lab.wait(60)
    assert alerts(lab, log("probe")) == [True]


def test_the_throttle_key_falls_back_to_the_second_field_if_the_first_is_missing() -> None:
    lab = Lab(child(101, '<action>guess</action><throttle timeframe="60">srcip | action</throttle>'))
    logs = log(address=""), log(address="guess")
    assert alerts(lab, *logs, *logs) == [True, True, False, False]


def test_a_higher_level_event_bypasses_an_active_throttle_once() -> None:
    assert alerts(Lab(RULES), log(), log("worse"), log("worse"), log()) == [True, True, False, False]


def test_alerts_are_throttled_separately_per_source_ip_and_agent() -> None:
    lab = Lab(RULES)
    assert alerts(lab, log(), log(address="b")) + alerts(lab, log(), agent="001") == [True] * 3


@pytest.mark.parametrize("address", ["", "a" * 2_000], ids=["empty", "long"])
def test_events_with_an_empty_or_oversized_throttle_key_are_never_throttled(address: str) -> None:
    assert alerts(Lab(RULES), *[log(address=address)] * 2) == [True, True]


def test_events_that_lack_an_optional_throttle_key_field_are_throttled_together() -> None:
    lab = Lab(child(101, '<action>guess</action><throttle timeframe="60">srcip?</throttle>'))
    logs = [log(address=address) for address in ("", "a", "a" * 2_000)]
    assert alerts(lab, *logs, *logs) == [True, True, True, False, False, True]


@pytest.mark.parametrize(("seconds", "is_alert"), [(59, False), (60, True), (-60, True)])
def test_throttling_ends_after_the_timeframe_or_when_the_clock_jumps_back(
    seconds: int, is_alert: bool
) -> None:
    lab = Lab(RULES)
    lab.analyze(log())
    lab.wait(seconds)
    assert alerts(lab, log()) == [is_alert]


def test_a_rule_that_cannot_activate_its_throttle_is_suppressed_only_after_another_rule_does() -> None:
    assert alerts(Lab(RULES), log("side"), log("side"), log(), log("side")) == [True, True, True, False]


def test_throttle_state_survives_a_reload_but_is_evicted_when_memory_is_full() -> None:
    lab = Lab(RULES, is_log_test=False)
    lab.analyze(log())
    lab = lab.reload(RULES)
    memory = lab.analyzer.state.memory
    memory.set_limit(memory.measure()[1] + 100)
    assert alerts(lab, log(), log(address="b"), log()) == [False, True, True]


@pytest.mark.parametrize(
    "attributes",
    [
        "",
        'timeframe="0"',
        'timeframe="9" by="a"',
        'timeframe="9" opens="no"',
        'timeframe="9" series="a" joins="a"',
    ],
)
def test_invalid_throttle_attributes_are_reported_with_file_and_line(attributes: str) -> None:
    (fault,) = told(child(101, f"<throttle {attributes}>srcip</throttle>"))
    assert "my.xml:1" in fault and "of <throttle>" in fault
