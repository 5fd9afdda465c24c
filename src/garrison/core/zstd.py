"""Zstandard, from the standard library or from its backport. Pure."""

from __future__ import annotations

import sys

from garrison.core.errors import PeerError

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

__all__ = ["compress_quickly", "decompress_exactly", "zstd"]


def compress_quickly(data: bytes) -> bytes:
    """Return `data` as one frame, at the fastest regular level."""
    return zstd.compress(data, 1)


def decompress_exactly(frame: bytes, size_bytes: int) -> bytes:
    """Return the content of a peer's frame. Raises `PeerError` unless it has exactly `size_bytes`."""
    try:
        data = zstd.ZstdDecompressor().decompress(frame, size_bytes + 1)
    except zstd.ZstdError as error:
        raise PeerError("the compressed data is damaged") from error
    if len(data) != size_bytes:
        raise PeerError("the compressed data has another size than requested")
    return data
