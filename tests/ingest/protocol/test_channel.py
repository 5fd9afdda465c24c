"""The core reads frames and messages as the plain Python does."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.native import Arrivals, Channel
from garrison.core.errors import PeerError
from garrison.ingest.protocol.message_reader import bind_channel
from garrison.wire.agent_frame import FrameReader, FrameTooBig, encode_frame
from garrison.wire.receipts import Batch, encode_batch
from tests.ingest.protocol.test_session import WEB
from tests.oracle.agent_messages import read_events

PARTS = [
    b"1:",
    b"\xe4:",
    b":",
    b"|",
    b"||",
    b"|:",
    b"a",
    b"\n",
    b"keepalive",
    b"#@0003a980",
    b"#@0003A980",
    b"#!-",
]
EVENTS = st.lists(st.sampled_from(PARTS), max_size=8).map(b"".join)
NUMBERS = st.sampled_from([b"", b"#+00000000000000ff", b"#+00000000000000FF", b"#+ff"])
BATCHES = st.builds(Batch, st.sampled_from([0, 2**64 - 2]), st.just(240.0), st.lists(EVENTS, max_size=5))


@st.composite
def damaged_batches(draw: st.DrawFn) -> bytes:
    message = encode_batch(draw(BATCHES))
    start = draw(st.integers(0, len(message)))
    return message[:start] + draw(st.binary(max_size=4)) + message[start + draw(st.integers(0, 4)) :]


@given(st.builds(bytes.__add__, NUMBERS, EVENTS) | BATCHES.map(encode_batch) | damaged_batches())
def test_a_message_gives_the_events_of_the_plain_reader(message: bytes) -> None:
    channel, events = Channel(), Arrivals()
    bind_channel(channel, WEB)
    channel.agree(has_receipts=True, has_batches=True)
    _, batch_fault = channel.read_message(message, 64, 5.0, events)
    try:
        expected = read_events(WEB, message, 64, 5.0), None
    except PeerError as error:
        expected = [], error.reason
    assert (events.to_list(), batch_fault) == expected


@given(
    st.lists(st.binary(max_size=40).map(encode_frame) | st.binary(max_size=4)).map(b"".join),
    st.lists(st.integers(1, 30)),
)
def test_a_stream_gives_the_frames_of_the_agents_reader(stream: bytes, cuts: list[int]) -> None:
    channel, plain = Channel(), FrameReader()
    for cut in [*cuts, len(stream)]:
        data, stream = stream[:cut], stream[cut:]
        try:
            expected = plain.feed(data)
        except FrameTooBig as error:
            assert channel.split_frames(data) == error.frames and channel.is_broken
            return
        assert channel.split_frames(data) == expected and channel.incomplete_bytes == plain.buffered_bytes
