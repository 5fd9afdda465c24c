"""Frames between the processes of one node: a length in front of each. Pure: bytes in, values out.

    0        4
    | length | content ...

`length` (u32, little-endian) counts the content's bytes, 1 to MAX_FRAME_BYTES. Any other length ends the stream.
"""

from __future__ import annotations

import struct

from garrison.core.errors import PeerError

MAX_FRAME_BYTES = 1 << 20

_LENGTH = struct.Struct("<I")


def encode_frame(content: bytes) -> bytes:
    """The frame; `PeerError` for content that is empty or too long."""
    if not 1 <= len(content) <= MAX_FRAME_BYTES:
        raise PeerError(f"a message of {len(content)} bytes is not sent to another process")
    return _LENGTH.pack(len(content)) + content


class ProcessFrameReader:
    """Reads the contents of a stream. It keeps at most one incomplete frame."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[bytes]:
        """The contents that are complete now; `PeerError` for an invalid length."""
        if self._rest:
            data = self._rest + data
        found: list[bytes] = []
        place, end = 0, len(data)
        while end - place >= 4:
            (length,) = _LENGTH.unpack_from(data, place)
            if not 1 <= length <= MAX_FRAME_BYTES:
                raise PeerError(f"a frame of {length} bytes")
            if end - place - 4 < length:
                break
            found.append(data[place + 4 : place + 4 + length])
            place += 4 + length
        self._rest = data[place:]
        return found
