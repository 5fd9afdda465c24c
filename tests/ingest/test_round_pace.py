"""The pause between rounds follows the load."""

from __future__ import annotations

import pytest

from garrison.ingest.round_pace import HIGH_LOAD_PAUSE_S, RoundPace


@pytest.mark.parametrize(
    ("min_pause_s", "load", "pause_s"),
    [(0.004, 0.3, 0.004), (0.004, 0.475, 0.0145), (0.004, 1.0, HIGH_LOAD_PAUSE_S), (0.1, 1.0, 0.1)],
)
def test_a_busy_node_pauses_longer_until_it_finds_no_data(
    min_pause_s: float, load: float, pause_s: float
) -> None:
    now = 0.0
    pace = RoundPace(min_pause_s, lambda: now * load)
    while now < 10:
        pace.update(now)
        now += 0.01
    assert pace.pause_s == pytest.approx(pause_s, rel=0.01)
    pace.reset()
    assert pace.pause_s == min_pause_s
