"""Length-prefixed frames for messages between the processes of one host. Pure.

    0        4
    | length | content ...

`length` (u32, little-endian) counts the content's bytes. A length above the reader's limit ends the stream.
"""

from __future__ import annotations

import struct

from garrison.core.errors import PeerError

MAX_FRAME_BYTES = 1 << 20
"""Default limit for the payload size of one frame."""

HEADER_BYTES = 4
_LENGTH = struct.Struct("<I")


def encode_frame(content: bytes, max_bytes: int = MAX_FRAME_BYTES) -> bytes:
    """Return `content` with its length prefix. Raises `PeerError` if the content is too long."""
    return _LENGTH.pack(_validate_frame_length(len(content), max_bytes)) + content


def read_payload_length(data: bytes, max_bytes: int, offset: int = 0) -> int:
    """Return the payload length from the frame header at `offset`. Raises `PeerError` for a length above the limit."""
    return _validate_frame_length(_LENGTH.unpack_from(data, offset)[0], max_bytes)


def _validate_frame_length(length: int, max_bytes: int) -> int:
    if length > max_bytes:
        raise PeerError(f"a message between processes has {length:,} bytes; the limit is {max_bytes:,}")
    return length


class ProcessFrameReader:
    """Splits a byte stream into frame payloads, and buffers at most one incomplete frame."""

    def __init__(self) -> None:
        self._partial_frame = b""

    def feed(self, data: bytes) -> list[bytes]:
        """Add received bytes, and return the payloads of all frames that are now complete.

        Raises `PeerError` for a length above `MAX_FRAME_BYTES`.
        """
        if self._partial_frame:
            data = self._partial_frame + data
        contents: list[bytes] = []
        offset = 0
        while (start := offset + HEADER_BYTES) <= len(data):
            end = start + read_payload_length(data, MAX_FRAME_BYTES, offset)
            if end > len(data):
                break
            contents.append(data[start:end])
            offset = end
        self._partial_frame = data[offset:]
        return contents
