"""Flow control for transfers: limits the bytes in flight to or from one peer. Pure.

Transfers share the node's connection with leases, enrollments and calls. These wait behind every byte in flight. So the
window follows the measured rate: it fills the link, and adds at most TARGET_QUEUE_DELAY_S to the shortest round trip.
Source: the delay-based control of LEDBAT (RFC 6817).
"""

from __future__ import annotations

import math

TARGET_QUEUE_DELAY_S = 0.15
"""The queuing delay that transfers may add to other messages.

On a very slow link, the delay is the time for one chunk instead.
"""

MIN_CHUNK_BYTES = 4 << 10
MAX_CHUNK_BYTES = 512 << 10
"""Maximum size of one chunk. In Base64, the largest chunk still fits into `link.MAX_VALUE_BYTES`."""

MAX_WINDOW_BYTES = 4 * MAX_CHUNK_BYTES
"""Limits a transfer to 20 MiB/s at a round trip of 100 ms."""

MIN_TIMEOUT_S, MAX_TIMEOUT_S = 5.0, 60.0
"""Bounds of the timeout for one chunk. After the timeout, the transfer requests the chunk again."""


class TransferWindow:
    """Adaptive flow control window for one peer. A request may start while fewer than `size_bytes` are in flight."""

    def __init__(self) -> None:
        self.size_bytes = MIN_CHUNK_BYTES
        self.timeout_s = MAX_TIMEOUT_S / 2
        self._min_round_trip_s = math.inf

    def next_chunk_size_bytes(self, unit_bytes: int) -> int:
        """Return the number of bytes to request in the next chunk: about a quarter of the window, rounded to a multiple
        of `unit_bytes`.
        """
        return max(1, max(MIN_CHUNK_BYTES, self.size_bytes // 4) // unit_bytes) * unit_bytes

    def record_response(self, transferred_bytes: int, in_flight_bytes: int, elapsed_s: float) -> None:
        """Adjust the window and the timeout after a response.

        `in_flight_bytes` is the amount in flight when the request began, including that request.
        """
        self._min_round_trip_s = min(self._min_round_trip_s, elapsed_s)
        target_bytes = (
            in_flight_bytes * (self._min_round_trip_s + TARGET_QUEUE_DELAY_S) / max(elapsed_s, 1e-6)
        )
        if (
            elapsed_s <= self._min_round_trip_s + TARGET_QUEUE_DELAY_S
        ):  # a request of a window that was not full proves no limit
            target_bytes = max(target_bytes, self.size_bytes)
        self.size_bytes = int(
            max(MIN_CHUNK_BYTES, min(target_bytes, self.size_bytes + transferred_bytes, MAX_WINDOW_BYTES))
        )
        self.timeout_s = min(MAX_TIMEOUT_S, max(MIN_TIMEOUT_S, 8 * elapsed_s))

    def record_failure(self) -> None:
        """Shrink the window to its minimum and double the timeout, because the link may have become slower."""
        self.size_bytes = MIN_CHUNK_BYTES
        self.timeout_s = min(MAX_TIMEOUT_S, 2 * self.timeout_s)
