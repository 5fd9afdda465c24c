"""Frames of a stream."""

from __future__ import annotations

from garrison.wire.agent_frame import FrameReader, encode_frame


def test_incomplete_frame_is_buffered_until_the_remaining_bytes_arrive() -> None:
    reader, frames = FrameReader(), encode_frame(b"a") + encode_frame(b"") + encode_frame(b"b" * 300)
    assert reader.feed(frames[:-200]) == [b"a", b""] and reader.buffered_bytes == 104
    assert reader.feed(frames[-200:]) == [b"b" * 300]
