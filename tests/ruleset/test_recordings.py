"""The starter ruleset alone finds most recorded attacks on Windows, and leaves ordinary events alone."""

from __future__ import annotations

from tests.ruleset.recordings import judge_attacks, list_false_alarms
from tests.support.reference import reference_path
from tests.support.starter import starter_program


def test_three_quarters_of_the_recorded_windows_attacks_are_detected() -> None:
    results = judge_attacks(starter_program(), reference_path("attacks/windows.jsonl.xz"))
    assert sum(results.values()) >= 0.75 * len(results) > 0


def test_ordinary_windows_events_raise_only_the_alert_for_a_script_from_the_web() -> None:
    """That event belongs to the recording of a worm, but no public Sigma rule matches it."""
    alerts, events = list_false_alarms(starter_program(), reference_path("sigma"))
    assert events > 700
    assert [alert.rule and alert.rule.id for alert in alerts] == [203222]
