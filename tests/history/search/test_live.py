"""The buffers of the live stream are bounded and count omitted alerts."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.errors import PeerError
from garrison.history.search.live import (
    MAX_BATCH_BYTES,
    MAX_IN_BATCH,
    MAX_SEVERE,
    MAX_WAITING,
    AlertBatch,
    BatchCollector,
    ListenerBuffer,
    ListenRequest,
    alerts_of,
    decode_batch,
    decode_interest,
    encode_live,
)


def test_severe_alerts_have_room_in_a_full_batch() -> None:
    outflow = BatchCollector()
    assert outflow.take() is None
    for _ in range(MAX_IN_BATCH + 50):
        outflow.add(3, b"{}")
    for _ in range(MAX_SEVERE + 7):
        outflow.add(12, b'{"grave":1}')
    batch = outflow.take()
    assert batch is not None and (batch.first, batch.count) == (0, MAX_IN_BATCH + MAX_SEVERE + 57)
    assert len(batch.lines) == MAX_IN_BATCH + MAX_SEVERE
    outflow.add(3, b"{}")
    assert outflow.take() == AlertBatch(batch.count, 1, (b"{}",))


def test_a_batch_is_bounded_in_bytes() -> None:
    outflow = BatchCollector()
    for _ in range(100):
        outflow.add(15, b'{"id":"' + b"x" * 150_000 + b'"}')
    batch = outflow.take()
    assert batch is not None and len(encode_live(batch)) < MAX_BATCH_BYTES + 160_000


@given(st.lists(st.tuples(st.booleans(), st.integers(1, 4), st.integers(0, 2)), max_size=20))
def test_omitted_alerts_are_counted(batches: list[tuple[bool, int, int]]) -> None:
    """Each batch arrives or is lost, and contains or omits some lines; a last one arrives."""
    buffer, first, shown = ListenerBuffer(), 0, 0
    buffer.take("m1", AlertBatch(0, 0, ()), [])
    for arrives, lines, left_out in [*batches, (True, 1, 0)]:
        batch = AlertBatch(first, lines + left_out, (b"{}",) * lines)
        first += batch.count
        if arrives:
            buffer.take("m1", batch, alerts_of("m1", batch))
            shown += lines
    assert len(buffer) == shown
    assert buffer.missed() == first - shown and buffer.missed() == 0


def test_a_slow_listener_takes_bounded_memory() -> None:
    buffer = ListenerBuffer()
    for number in range(100):
        batch = AlertBatch(number * 100, 100, (b"x" * 100,) * 100)
        buffer.take("m1", batch, alerts_of("m1", batch))
    assert len(buffer) == MAX_WAITING and buffer.missed() == 10_000 - MAX_WAITING
    while buffer.next():
        pass
    batch = AlertBatch(10_000, 1, (b"x",))
    buffer.take("m1", batch, alerts_of("m1", batch))
    assert len(buffer) == 1


def test_a_restarted_node_counts_from_zero() -> None:
    buffer = ListenerBuffer()
    for batch in (AlertBatch(500, 1, (b"{}",)), AlertBatch(0, 1, (b"{}",)), AlertBatch(1, 1, (b"{}",))):
        buffer.take("m1", batch, alerts_of("m1", batch))
    assert (len(buffer), buffer.missed()) == (3, 0)


@given(st.binary(max_size=60))
def test_malformed_live_messages_are_refused(data: bytes) -> None:
    for decode in (decode_batch, decode_interest):
        with pytest.raises(PeerError):
            decode(data)


def test_live_messages_round_trip() -> None:
    assert decode_interest(encode_live(ListenRequest("m1", None))) == ListenRequest("m1", None)
    assert decode_batch(encode_live(AlertBatch(1, 2, (b"\xff",)))) == AlertBatch(1, 2, (b"\xff",))
