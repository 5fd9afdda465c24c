"""The buffers of the live stream are bounded and count omitted alerts."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.errors import PeerError
from garrison.history.search.live import (
    MAX_BATCH_ALERTS,
    MAX_BATCH_BYTES,
    MAX_BUFFERED_ALERTS,
    MAX_EXTRA_SEVERE_ALERTS,
    AlertBatch,
    BatchCollector,
    ListenerBuffer,
    ListenRequest,
    decode_alert_batch,
    decode_listen_request,
    encode_live_message,
    unpack_alert_batch,
)


def test_full_batch_still_accepts_high_severity_alerts() -> None:
    outflow = BatchCollector()
    assert outflow.pop_batch() is None
    for _ in range(MAX_BATCH_ALERTS + 50):
        outflow.add(3, b"{}")
    for _ in range(MAX_EXTRA_SEVERE_ALERTS + 7):
        outflow.add(12, b'{"grave":1}')
    batch = outflow.pop_batch()
    assert batch is not None and (batch.first, batch.count) == (
        0,
        MAX_BATCH_ALERTS + MAX_EXTRA_SEVERE_ALERTS + 57,
    )
    assert len(batch.lines) == MAX_BATCH_ALERTS + MAX_EXTRA_SEVERE_ALERTS
    outflow.add(3, b"{}")
    assert outflow.pop_batch() == AlertBatch(batch.count, 1, (b"{}",))


def test_an_encoded_live_alert_batch_stays_near_its_byte_limit_with_large_alerts() -> None:
    outflow = BatchCollector()
    for _ in range(100):
        outflow.add(15, b'{"id":"' + b"x" * 150_000 + b'"}')
    batch = outflow.pop_batch()
    assert batch is not None and len(encode_live_message(batch)) < MAX_BATCH_BYTES + 160_000


@given(st.lists(st.tuples(st.booleans(), st.integers(1, 4), st.integers(0, 2)), max_size=20))
def test_alerts_in_lost_or_truncated_batches_are_counted_as_missed_by_the_listener(
    batches: list[tuple[bool, int, int]],
) -> None:
    """Each batch arrives or is lost, and contains or omits some lines; a last one arrives."""
    buffer, first, shown = ListenerBuffer(), 0, 0
    buffer.add_alerts("m1", AlertBatch(0, 0, ()), [])
    for arrives, lines, left_out in [*batches, (True, 1, 0)]:
        batch = AlertBatch(first, lines + left_out, (b"{}",) * lines)
        first += batch.count
        if arrives:
            buffer.add_alerts("m1", batch, unpack_alert_batch("m1", batch))
            shown += lines
    assert len(buffer) == shown
    assert buffer.pop_missed_count() == first - shown and buffer.pop_missed_count() == 0


def test_the_alert_buffer_of_a_slow_listener_is_capped_and_the_overflow_is_counted_as_missed() -> None:
    buffer = ListenerBuffer()
    for number in range(100):
        batch = AlertBatch(number * 100, 100, (b"x" * 100,) * 100)
        buffer.add_alerts("m1", batch, unpack_alert_batch("m1", batch))
    assert len(buffer) == MAX_BUFFERED_ALERTS and buffer.pop_missed_count() == 10_000 - MAX_BUFFERED_ALERTS
    while buffer.pop_alert():
        pass
    batch = AlertBatch(10_000, 1, (b"x",))
    buffer.add_alerts("m1", batch, unpack_alert_batch("m1", batch))
    assert len(buffer) == 1


def test_sequence_reset_after_a_node_restart_is_not_counted_as_missed_alerts() -> None:
    buffer = ListenerBuffer()
    for batch in (AlertBatch(500, 1, (b"{}",)), AlertBatch(0, 1, (b"{}",)), AlertBatch(1, 1, (b"{}",))):
        buffer.add_alerts("m1", batch, unpack_alert_batch("m1", batch))
    assert (len(buffer), buffer.pop_missed_count()) == (3, 0)


@given(st.binary(max_size=60))
def test_malformed_live_messages_are_refused(data: bytes) -> None:
    for decode in (decode_alert_batch, decode_listen_request):
        with pytest.raises(PeerError):
            decode(data)


def test_encoded_alert_batches_and_listen_requests_decode_unchanged() -> None:
    assert decode_listen_request(encode_live_message(ListenRequest("m1", None))) == ListenRequest("m1", None)
    assert decode_alert_batch(encode_live_message(AlertBatch(1, 2, (b"\xff",)))) == AlertBatch(
        1, 2, (b"\xff",)
    )
