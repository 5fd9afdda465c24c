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


def read_payload_length(data: bytes, max_bytes: int) -> int:
    """Return the payload length from a frame's header. Raises `PeerError` for a length above the limit."""
    return _validate_frame_length(_LENGTH.unpack_from(data)[0], max_bytes)


def _validate_frame_length(length: int, max_bytes: int) -> int:
    if length > max_bytes:
        raise PeerError(f"a message between processes has {length:,} bytes; the limit is {max_bytes:,}")
    return length
