"""Too many connections without a known agent: the oldest ones of the largest source are closed."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.core.limits.pending_connections import GUARANTEED_BUFFER_BYTES, PendingConnections


def room(maximum: int = 6, max_of_source: int = 4, max_bytes: int = 10_000) -> PendingConnections[str]:
    return PendingConnections(
        max_count=maximum, max_per_source=max_of_source, max_bytes=max_bytes, timeout_s=60
    )


def test_a_flood_from_one_source_evicts_only_its_own_connections() -> None:
    waiting = room()
    assert waiting.add("good", "10.0.0.1", 0) == []
    gone = [peer for n in range(8) for peer in waiting.add(f"bad{n}", "10.6.6.6", n)]
    assert gone == ["bad0", "bad1", "bad2", "bad3"] and "good" in waiting


def test_a_full_table_evicts_the_oldest_connection_of_the_largest_source() -> None:
    waiting = room()
    waiting.add("good", "10.0.0.1", 0)
    for n in range(3):
        waiting.add(f"a{n}", "10.6.6.1", n)
    for n in range(2):
        waiting.add(f"b{n}", "10.6.6.2", n)
    assert waiting.add("late", "10.0.0.2", 9) == ["a0"] and len(waiting) == 6


def test_a_load_balancer_is_exempt_from_the_per_source_limit_on_pending_connections() -> None:
    waiting = room()
    gone = [peer for n in range(6) for peer in waiting.add(f"p{n}", "10.0.0.1", n, is_shared=True)]
    assert gone == []


def test_pending_connections_share_a_memory_limit_that_exempts_small_handshakes() -> None:
    waiting = room()
    for n in range(3):
        waiting.add(f"p{n}", f"10.0.0.{n}", 0)
    assert waiting.try_reserve_bytes("p0", 9_000)
    assert not waiting.try_reserve_bytes("p1", 3_000)
    assert waiting.try_reserve_bytes("p2", GUARANTEED_BUFFER_BYTES)
    waiting.remove("p0")
    assert waiting.try_reserve_bytes("p1", 3_000) and waiting.try_reserve_bytes("nobody", 10**9)


def test_pending_connections_expire_after_the_timeout() -> None:
    waiting = room()
    waiting.add("a", "10.0.0.1", 0)
    waiting.add("b", "10.0.0.1", 30)
    assert (
        waiting.pop_expired(59) == []
        and waiting.pop_expired(60) == ["a"]
        and waiting.pop_expired(90) == ["b"]
    )
    assert len(waiting) == 0


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 12), st.integers(0, 5000)), max_size=60))
def test_connection_count_and_memory_limits_hold_for_any_sequence_of_operations(
    steps: list[tuple[int, int, int]],
) -> None:
    waiting = room()
    held: dict[str, int] = {}
    for now, (source, number, size) in enumerate(steps):
        peer = f"{source}.{number}"
        if size % 3 == 0:
            waiting.remove(peer)
            held.pop(peer, None)
            continue
        for gone in waiting.add(peer, str(source), now):
            assert gone not in waiting
            held.pop(gone, None)
        held[peer] = 0
        held[peer] = size
        if not waiting.try_reserve_bytes(peer, size):
            waiting.remove(peer)
            del held[peer]
        assert len(waiting) == len(held) <= 6
        assert sum(held.values()) <= 10_000 + 6 * GUARANTEED_BUFFER_BYTES
    for peer in list(held):
        waiting.remove(peer)
    assert waiting._all_bytes == 0 and not waiting._peers_by_source and not waiting._bytes
