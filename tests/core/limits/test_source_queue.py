"""Clients wait for slots, and sources take turns."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.core.limits.source_queue import SlotQueue


def test_sources_are_served_in_turn() -> None:
    line: SlotQueue[str] = SlotQueue(1)
    assert line.take("first", "a")
    for client in ("a1", "a2", "a3", "b1", "c1"):
        assert not line.take(client, client[0])
    assert [line.give_back() for _ in range(6)] == ["a1", "b1", "c1", "a2", "a3", None]
    assert line.take("again", "a")


def test_a_client_that_leaves_is_not_served() -> None:
    line: SlotQueue[str] = SlotQueue(1)
    line.take("first", "a")
    line.take("a1", "a")
    line.take("b1", "b")
    line.remove("a1")
    line.remove("never")
    assert len(line) == 1
    assert line.give_back() == "b1"


@given(st.lists(st.tuples(st.sampled_from("tgl"), st.integers(0, 4)), max_size=80), st.integers(1, 3))
def test_served_clients_never_exceed_the_number_of_slots(steps: list[tuple[str, int]], places: int) -> None:
    line: SlotQueue[int] = SlotQueue(places)
    served: set[int] = set()
    waiting: dict[int, str] = {}
    for number, (step, source) in enumerate(steps):
        if step == "t":
            if line.take(number, str(source)):
                served.add(number)
            else:
                waiting[number] = str(source)
        elif step == "g" and served:
            served.pop()
            if (client := line.give_back()) is not None:
                served.add(client)
                del waiting[client]
        elif step == "l" and waiting:
            client = next(iter(waiting))
            line.remove(client)
            del waiting[client]
        assert len(served) <= places
        assert len(line) == len(waiting)
        assert not waiting or len(served) == places
