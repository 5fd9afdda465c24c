"""Frames between processes begin with their length, which has a limit."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.errors import PeerError
from garrison.core.frames import HEADER_BYTES, MAX_FRAME_BYTES, encode_frame, read_payload_length


@given(st.binary(max_size=300))
def test_a_frame_is_the_length_of_its_content_and_then_the_content(content: bytes) -> None:
    frame = encode_frame(content)
    assert (read_payload_length(frame, MAX_FRAME_BYTES), frame[HEADER_BYTES:]) == (len(content), content)


def test_encoding_or_decoding_a_frame_above_the_size_limit_raises_peer_error() -> None:
    with pytest.raises(PeerError, match="the limit is 1,048,576"):
        read_payload_length((MAX_FRAME_BYTES + 1).to_bytes(4, "little"), MAX_FRAME_BYTES)
    with pytest.raises(PeerError, match="the limit is 3"):
        encode_frame(b"four", 3)
