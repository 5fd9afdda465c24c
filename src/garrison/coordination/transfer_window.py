"""The bytes that transfers may have in flight to or from one peer. Pure.

Transfers share the node's connection with leases, enrollments and calls. These wait behind every byte in flight. So the
window follows the measured rate: it fills the link, and adds at most QUEUE_S to the shortest round trip.
Source: the delay-based control of LEDBAT (RFC 6817).
"""

from __future__ import annotations

import math

QUEUE_S = 0.15
"""The delay that transfers add to other messages. On a very slow link, the time of one chunk takes its place."""

MIN_CHUNK_BYTES = 4 << 10
MAX_CHUNK_BYTES = 512 << 10
"""Bytes of one request. In Base64, the largest chunk still fits into `link.MAX_VALUE_BYTES`."""

MAX_WINDOW_BYTES = 4 * MAX_CHUNK_BYTES
"""Limits a transfer to 20 MiB/s at a round trip of 100 ms."""

MIN_TIMEOUT_S, MAX_TIMEOUT_S = 5.0, 60.0
"""Time for one chunk. After it, the transfer asks for the chunk again."""


class TransferWindow:
    """`size_bytes` is the window. A request may start while fewer bytes are in flight."""

    def __init__(self) -> None:
        self.size_bytes = MIN_CHUNK_BYTES
        self.timeout_s = MAX_TIMEOUT_S / 2
        self._shortest_s = math.inf

    def chunk_bytes(self, unit_bytes: int) -> int:
        """Return the length of the next request, a multiple of `unit_bytes`."""
        return max(1, max(MIN_CHUNK_BYTES, self.size_bytes // 4) // unit_bytes) * unit_bytes

    def record_response(self, moved_bytes: int, in_flight_bytes: int, took_s: float) -> None:
        """Adjust the window. `in_flight_bytes` were under way when the request began, including its own."""
        self._shortest_s = min(self._shortest_s, took_s)
        fitting = in_flight_bytes * (self._shortest_s + QUEUE_S) / max(took_s, 1e-6)
        if took_s <= self._shortest_s + QUEUE_S:  # a request of a window that was not full proves no limit
            fitting = max(fitting, self.size_bytes)
        self.size_bytes = int(
            max(MIN_CHUNK_BYTES, min(fitting, self.size_bytes + moved_bytes, MAX_WINDOW_BYTES))
        )
        self.timeout_s = min(MAX_TIMEOUT_S, max(MIN_TIMEOUT_S, 8 * took_s))

    def note_failure(self) -> None:
        """Begin again with the smallest window, because the link may have become slower."""
        self.size_bytes = MIN_CHUNK_BYTES
        self.timeout_s = min(MAX_TIMEOUT_S, 2 * self.timeout_s)
