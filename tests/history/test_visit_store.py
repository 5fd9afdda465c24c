"""A node learns from its holder's requests that its disk went back in time."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.history.copies.visit_store import VisitStore


@pytest.mark.parametrize(
    ("requests", "gaps"),
    [
        pytest.param([("m1", 0, 100), ("m1", 100, 110), ("m1", 100, 500)], (), id="an answer was lost"),
        pytest.param([("m1", 0, 100), ("m2", 0, 900)], (), id="a new holder"),
        pytest.param([("m1", 0, 100), ("m2", 0, 0), ("m2", 800, 900)], (), id="a holder was upgraded"),
        pytest.param([("m1", 800, 900)], (), id="this node was upgraded"),
        pytest.param([("m1", 0, 100), ("m1", 300, 400), ("m1", 300, 402)], ((100, 400),), id="a snapshot"),
        pytest.param([("m1", 0, 100), ("m2", 300, 400)], ((100, 400),), id="a holder since the snapshot"),
    ],
)
def test_only_an_answer_that_the_disk_does_not_know_is_a_gap(
    tmp_path: Path, requests: list[tuple[str, int, int]], gaps: tuple[tuple[int, int], ...]
) -> None:
    for holder, answered_at, asked_at in requests:
        restarted = VisitStore(tmp_path)
        restarted.record(holder, answered_at, asked_at, now=asked_at)
        restarted.save()
    assert VisitStore(tmp_path).gaps == gaps
