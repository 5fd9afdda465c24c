"""The minutes of one node, and the joined minutes of several nodes."""

from __future__ import annotations

from typing import Any

import pytest

from garrison.cluster.status.history import (
    MAX_MINUTES,
    SERIES,
    STATES,
    HistoryReading,
    MinuteStatistics,
    decode_current_minute_alerts,
    decode_per_minute_series,
    merge_node_series,
)
from garrison.core.errors import PeerError
from garrison.core.rpc import Document, to_json_values, validate_and_convert
from garrison.core.tally import AlertCounts, AlertTally

NOON = 1_800_000_000 // 60


def reading(events: int, alerts: AlertCounts | None = None, agents: int = 2) -> HistoryReading:
    return HistoryReading(
        events=events, alerts=alerts or AlertCounts(), agents=agents, states={"active": agents}
    )


def test_alerts_of_the_current_minute_are_reported_as_running_totals_until_it_ends() -> None:
    tally, history = AlertTally(), MinuteStatistics()
    history.finish_minute(reading(0), NOON * 60)
    for level in (3, 12, 14):
        tally.record_accepted_alerts([level], [0.0])
    tally.record_alert_write_delays(tally.pop_unwritten_event_times(), 0.045)
    history.update_current_minute_alert_counts(tally.counts())
    of_nodes = [
        history.count_current_minute_alerts(),
        decode_current_minute_alerts({"running": {"high": 1}}),
        decode_current_minute_alerts({}),
    ]
    assert merge_node_series(NOON, 1, {}, current_minute_alerts=of_nodes).running == {
        "low": 1,
        "medium": 0,
        "high": 3,
    }
    history.finish_minute(reading(3, tally.counts()), NOON * 60 + 60)
    assert history.count_current_minute_alerts() == {"low": 0, "medium": 0, "high": 0}


def test_history_stores_counts_per_minute_and_none_for_minutes_without_samples() -> None:
    tally, history = AlertTally(), MinuteStatistics()
    history.finish_minute(reading(0), NOON * 60 + 30)
    for level in (3, 7, 7, 12):
        tally.record_accepted_alerts([level], [0.0])
    tally.record_alert_write_delays(tally.pop_unwritten_event_times(), 0.045)
    assert not history.has_minute_ended(NOON * 60 + 59) and history.has_minute_ended(NOON * 60 + 60)
    history.finish_minute(reading(50, tally.counts()), NOON * 60 + 61)
    history.finish_minute(reading(70, tally.counts(), agents=3), NOON * 60 + 121)
    found = history.get_series(NOON - 1, 4)
    assert found["events"] == [None, 50, 20, None] and found["agents"] == [None, 2, 3, None]
    assert [found[name][1] for name in ("alerts", "low", "medium", "high")] == [4, 1, 2, 1]
    assert found["alerts"][2] == 0 and found["latency_ms"] == [None, 45.0, None, None]
    assert found["active"] == [None, 2, 3, None]


def test_first_counter_sample_is_the_baseline_for_the_first_minute() -> None:
    history = MinuteStatistics()
    history.finish_minute(reading(5), NOON * 60)
    history.finish_minute(reading(8), NOON * 60 + 60)
    assert history.get_series(NOON, 1)["events"] == [3]


def test_counter_samples_across_a_clock_jump_are_not_added_to_the_history() -> None:
    history = MinuteStatistics()
    for minute, events in ((0, 0), (1, 10), (2, 20), (9, 30), (1, 40), (2, 50)):
        history.finish_minute(reading(events), (NOON + minute) * 60)
    assert history.get_series(NOON, 10)["events"] == [10, 10, *[None] * 8]


def test_per_minute_metrics_older_than_one_day_are_discarded() -> None:
    history = MinuteStatistics()
    for minute in range(MAX_MINUTES + 100):
        history.finish_minute(reading(minute), (NOON + minute) * 60)
    found = history.get_series(NOON, MAX_MINUTES + 100)["events"]
    assert found.count(None) == 100 and found[-2] == 1


def test_per_minute_metrics_of_several_nodes_are_merged_onto_a_common_time_axis() -> None:
    history = MinuteStatistics()
    history.finish_minute(reading(0), NOON * 60)
    history.finish_minute(reading(7), NOON * 60 + 60)
    series = history.get_series(NOON, 2)
    found = to_json_values(
        merge_node_series(NOON, 2, {"m1": MinuteStatistics().get_series(NOON, 2), "m2": series, "m3": None})
    )
    assert found["from"] == NOON * 60 and found["step_s"] == 60
    assert [found["nodes"][node]["events"] for node in ("m1", "m2", "m3")] == [
        [None, None],
        [7, None],
        [None, None],
    ]
    assert found["states"]["active"] == [2, None] and set(found["states"]) == set(STATES)
    assert set(found["nodes"]["m3"]) == set(SERIES)


@pytest.mark.parametrize("wrong", [None, [], {}, {"events": [1]}, "text"])
def test_history_series_with_wrong_length_or_value_types_is_rejected(wrong: Any) -> None:
    with pytest.raises(PeerError):
        decode_per_minute_series(validate_and_convert(wrong, Document), 2)
    good = MinuteStatistics().get_series(NOON, 2)
    assert decode_per_minute_series(good, 2) == good
    with pytest.raises(PeerError):
        decode_per_minute_series({**good, "events": ["<b>", True]}, 2)
