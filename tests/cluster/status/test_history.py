"""The minutes of one node, and the joined minutes of several nodes."""

from __future__ import annotations

from typing import Any

import pytest

from garrison.cluster.status.history import (
    MAX_MINUTES,
    SERIES,
    STATES,
    History,
    HistoryReading,
    decode_running,
    decode_series,
    merge_node_series,
)
from garrison.core.errors import PeerError
from garrison.core.rpc import Document, convert, to_json_values
from garrison.core.tally import AlertCounts, AlertTally

NOON = 1_800_000_000 // 60


def reading(events: int, alerts: AlertCounts | None = None, agents: int = 2) -> HistoryReading:
    return HistoryReading(
        events=events, alerts=alerts or AlertCounts(), agents=agents, states={"active": agents}
    )


def test_alerts_count_as_running_until_their_minute_ends() -> None:
    tally, history = AlertTally(), History()
    history.note(reading(0), NOON * 60)
    for level in (3, 12, 14):
        tally.accept(level, 0.0)
    tally.written(tally.take(), 0.045)
    history.record_alerts(tally.counts())
    of_nodes = [history.running(), decode_running({"running": {"high": 1}}), decode_running({})]
    assert merge_node_series(NOON, 1, {}, running=of_nodes).running == {"low": 1, "medium": 0, "high": 3}
    history.note(reading(3, tally.counts()), NOON * 60 + 60)
    assert history.running() == {"low": 0, "medium": 0, "high": 0}


def test_a_minute_holds_its_own_counts_and_earlier_minutes_are_unknown() -> None:
    tally, history = AlertTally(), History()
    history.note(reading(0), NOON * 60 + 30)
    for level in (3, 7, 7, 12):
        tally.accept(level, 0.0)
    tally.written(tally.take(), 0.045)
    assert not history.is_due(NOON * 60 + 59) and history.is_due(NOON * 60 + 60)
    history.note(reading(50, tally.counts()), NOON * 60 + 61)
    history.note(reading(70, tally.counts(), agents=3), NOON * 60 + 121)
    found = history.series(NOON - 1, 4)
    assert found["events"] == [None, 50, 20, None] and found["agents"] == [None, 2, 3, None]
    assert [found[name][1] for name in ("alerts", "low", "medium", "high")] == [4, 1, 2, 1]
    assert found["alerts"][2] == 0 and found["latency_ms"] == [None, 45.0, None, None]
    assert found["active"] == [None, 2, 3, None]


def test_the_first_reading_counts_from_the_start_of_the_node() -> None:
    history = History()
    history.note(reading(5), NOON * 60)
    history.note(reading(8), NOON * 60 + 60)
    assert history.series(NOON, 1)["events"] == [3]


def test_readings_across_a_clock_jump_add_no_counts() -> None:
    history = History()
    for minute, events in ((0, 0), (1, 10), (2, 20), (9, 30), (1, 40), (2, 50)):
        history.note(reading(events), (NOON + minute) * 60)
    assert history.series(NOON, 10)["events"] == [10, 10, *[None] * 8]


def test_the_history_keeps_one_day() -> None:
    history = History()
    for minute in range(MAX_MINUTES + 100):
        history.note(reading(minute), (NOON + minute) * 60)
    found = history.series(NOON, MAX_MINUTES + 100)["events"]
    assert found.count(None) == 100 and found[-2] == 1


def test_histories_of_nodes_are_joined_on_one_timeline() -> None:
    history = History()
    history.note(reading(0), NOON * 60)
    history.note(reading(7), NOON * 60 + 60)
    series = history.series(NOON, 2)
    found = to_json_values(
        merge_node_series(NOON, 2, {"m1": History().series(NOON, 2), "m2": series, "m3": None})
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
def test_only_a_history_of_the_right_length_is_taken(wrong: Any) -> None:
    with pytest.raises(PeerError):
        decode_series(convert(wrong, Document), 2)
    good = History().series(NOON, 2)
    assert decode_series(good, 2) == good
    with pytest.raises(PeerError):
        decode_series({**good, "events": ["<b>", True]}, 2)
