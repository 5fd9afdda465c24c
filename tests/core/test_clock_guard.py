"""The doubt about a wall clock begins with a jump or a disagreement, and ends in the ways that the status names."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.core.clock_guard import MAX_DOUBT_S, GuardedClock, is_in_doubt
from garrison.core.times import DAY_S
from tests.support.clock import FakeClock
from tests.support.played import played


@pytest.mark.parametrize(
    ("jump_s", "offsets", "is_doubted"),
    [
        (3600, [], False),
        (25 * DAY_S, [], True),
        (25 * DAY_S, [(0.0, False)], True),
        (25 * DAY_S, [(0.0, True)], False),
        (-25 * DAY_S, [(0.0, True)], True),
        (0, [(3600.0, True)], True),
        (0, [(3600.0, True), (0.0, True)], False),
    ],
)
@played
async def test_a_jump_or_half_of_the_nodes_put_the_clock_in_doubt(
    tmp_path: Path, jump_s: float, offsets: list[tuple[float, bool]], is_doubted: bool
) -> None:
    clock, path = FakeClock(), tmp_path / "clock.json"
    path.write_text(f'{{"at": {clock.now().timestamp() - jump_s}}}')
    guarded = GuardedClock(clock, path)
    guarded.list_offsets = lambda: offsets
    assert is_in_doubt(guarded) == is_doubted
    guarded.list_offsets = list
    await clock.advance(MAX_DOUBT_S)
    guarded.describe_doubt()
    assert not is_in_doubt(guarded)
