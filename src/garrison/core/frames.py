"""Frames between the processes of one host: a length in front of each. Pure: bytes in, values out.

    0        4
    | length | content ...

`length` (u32, little-endian) counts the content's bytes. A length above the reader's limit ends the stream.
"""

from __future__ import annotations

import struct

from garrison.core.errors import PeerError

MAX_FRAME_BYTES = 1 << 20
"""Content of one frame, unless the caller sets another limit."""

HEADER_BYTES = 4
_LENGTH = struct.Struct("<I")


def encode_frame(content: bytes, max_bytes: int = MAX_FRAME_BYTES) -> bytes:
    """Return the frame. Raises `PeerError` for content that is too long."""
    return _LENGTH.pack(_checked(len(content), max_bytes)) + content


def content_length(data: bytes, max_bytes: int, offset: int = 0) -> int:
    """Return the length in the header at `offset`. Raises `PeerError` for a length above the limit."""
    return _checked(_LENGTH.unpack_from(data, offset)[0], max_bytes)


def _checked(length: int, max_bytes: int) -> int:
    if length > max_bytes:
        raise PeerError(f"a message between processes has {length:,} bytes; the limit is {max_bytes:,}")
    return length


class ProcessFrameReader:
    """Reads the contents of a stream. It keeps at most one incomplete frame."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[bytes]:
        """Return the contents that are complete now. Raises `PeerError` for a length above `MAX_FRAME_BYTES`."""
        if self._rest:
            data = self._rest + data
        contents: list[bytes] = []
        offset = 0
        while (start := offset + HEADER_BYTES) <= len(data):
            end = start + content_length(data, MAX_FRAME_BYTES, offset)
            if end > len(data):
                break
            contents.append(data[start:end])
            offset = end
        self._rest = data[offset:]
        return contents
