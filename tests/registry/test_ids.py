"""Numbers for new agents: each once, none left out."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.registry.ids import INTERLEAVE_TIMEOUT_S, IdAllocator


@given(st.lists(st.booleans(), max_size=60), st.integers(0, 50))
def test_concurrent_enrollments_never_share_an_id(uses: list[bool], highest: int) -> None:
    supply, in_hand = IdAllocator(), set()
    for is_used in uses:
        number = supply.allocate(highest, 0.0)
        assert number > highest and number not in in_hand
        if is_used:
            in_hand.add(number)
        else:
            supply.release(number)
    assert in_hand == set(range(highest + 1, highest + 1 + len(in_hand)))


def test_ids_taken_by_other_nodes_are_skipped() -> None:
    supply = IdAllocator()
    first = supply.allocate(0, 0.0)
    supply.release(first)
    assert supply.allocate(5, 0.0) == 6
    supply.release(6)
    assert (supply.allocate(5, 0.0), supply.allocate(5, 0.0)) == (6, 7)


def test_nodes_allocate_interleaved_agent_ids_after_a_conflict_until_enrollment_is_idle() -> None:
    supply = IdAllocator()
    first = supply.allocate(0, 0.0)
    mine = [
        supply.allocate_after_conflict(first, 3, 1, 3),
        supply.allocate(9, 1.0),
        supply.allocate(20, 1.0 + INTERLEAVE_TIMEOUT_S),
    ]
    assert mine == [4, 7, 10], "every third one, whatever the others have by now"
    later = 1.1 + 2 * INTERLEAVE_TIMEOUT_S
    assert (supply.allocate(20, later), supply.allocate(20, later)) == (21, 22)
