"""The next run names what a stop could not pass on, once and for an hour."""

from __future__ import annotations

from pathlib import Path

from garrison.node.stop_losses import HOST_STATES, RESPONSES, SHOWN_FOR_S, StopLosses


def test_the_next_run_names_the_losses_of_a_stop_for_an_hour(tmp_path: Path) -> None:
    StopLosses(tmp_path / "lost", 0).save({RESPONSES: 2, HOST_STATES: 0})
    losses = StopLosses(tmp_path / "lost", 0)
    assert losses.list_problems(1) == [f"2 {RESPONSES}"]
    assert losses.list_problems(SHOWN_FOR_S) == StopLosses(tmp_path / "lost", 0).list_problems(1) == []
