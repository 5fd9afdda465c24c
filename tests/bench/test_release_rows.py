"""The rows of `make bench-release` mark a figure of a node that fell behind."""

from __future__ import annotations

import asyncio
from typing import Any
from unittest.mock import Mock

import pytest
from benchmarks.release import rows


@pytest.mark.parametrize("measure", [rows.measure_events, rows.measure_sigma, rows.measure_history])
@pytest.mark.parametrize("warning", ["", "checkout fell behind"])
def test_a_row_names_a_node_that_fell_behind_once(
    measure: Any, warning: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def compare_event_costs(*_: object) -> list[rows.EventCost]:
        return [rows.EventCost(90.0, 10.0, 200.0, 5.0, 50.0, one) for one in ("", warning)]

    async def read_first_note() -> str:
        setup = rows.Setup((Mock(), Mock()), ["fleet"], Mock(), [rows.LATENCY_RATE], 1.0)
        lines = [line async for line in measure(setup)]
        return str(lines[0].note)

    monkeypatch.setattr(rows, "compare_event_costs", compare_event_costs)
    assert asyncio.run(read_first_note()) == warning
