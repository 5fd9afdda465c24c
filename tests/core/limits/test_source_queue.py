"""Clients wait for slots, and sources take turns."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.core.limits.source_queue import SlotQueue


def test_free_slots_are_assigned_round_robin_across_sources() -> None:
    line: SlotQueue[str] = SlotQueue(1)
    assert line.acquire_or_enqueue("first", "a")
    for client in ("a1", "a2", "a3", "b1", "c1"):
        assert not line.acquire_or_enqueue(client, client[0])
    assert [line.release_slot() for _ in range(6)] == ["a1", "b1", "c1", "a2", "a3", None]
    assert line.acquire_or_enqueue("again", "a")


def test_a_client_removed_from_the_wait_queue_does_not_get_the_next_free_slot() -> None:
    line: SlotQueue[str] = SlotQueue(1)
    line.acquire_or_enqueue("first", "a")
    line.acquire_or_enqueue("a1", "a")
    line.acquire_or_enqueue("b1", "b")
    line.remove("a1")
    line.remove("never")
    assert len(line) == 1
    assert line.release_slot() == "b1"


@given(st.lists(st.tuples(st.sampled_from("tgl"), st.integers(0, 4)), max_size=80), st.integers(1, 3))
def test_served_clients_never_exceed_the_number_of_slots(steps: list[tuple[str, int]], places: int) -> None:
    line: SlotQueue[int] = SlotQueue(places)
    served: set[int] = set()
    waiting: dict[int, str] = {}
    for number, (step, source) in enumerate(steps):
        if step == "t":
            if line.acquire_or_enqueue(number, str(source)):
                served.add(number)
            else:
                waiting[number] = str(source)
        elif step == "g" and served:
            served.pop()
            if (client := line.release_slot()) is not None:
                served.add(client)
                del waiting[client]
        elif step == "l" and waiting:
            client = next(iter(waiting))
            line.remove(client)
            del waiting[client]
        assert len(served) <= places
        assert len(line) == len(waiting)
        assert not waiting or len(served) == places
