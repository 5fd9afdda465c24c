"""Frames between processes are read in any split, and invalid data is refused."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.errors import PeerError
from garrison.core.frames import MAX_FRAME_BYTES, ProcessFrameReader, encode_frame

CONTENTS = st.lists(st.binary(max_size=60), max_size=8)


@given(CONTENTS, st.lists(st.integers(0, 400), max_size=10))
def test_frames_decode_identically_however_the_byte_stream_is_split(
    contents: list[bytes], cuts: list[int]
) -> None:
    stream = b"".join(map(encode_frame, contents))
    reader, found, last = ProcessFrameReader(), [], 0
    for cut in [*sorted(min(cut, len(stream)) for cut in cuts), len(stream)]:
        found += reader.feed(stream[last:cut])
        last = cut
    assert found == contents


@given(st.binary(max_size=200))
def test_arbitrary_bytes_decode_into_frames_or_raise_peer_error(data: bytes) -> None:
    try:
        found = ProcessFrameReader().feed(data)
    except PeerError:
        return
    assert sum(len(content) + 4 for content in found) <= len(data)


def test_encoding_or_decoding_a_frame_above_the_size_limit_raises_peer_error() -> None:
    with pytest.raises(PeerError, match="the limit is 1,048,576"):
        ProcessFrameReader().feed((MAX_FRAME_BYTES + 1).to_bytes(4, "little") + b"x")
    with pytest.raises(PeerError, match="the limit is 3"):
        encode_frame(b"four", 3)
