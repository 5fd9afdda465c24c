"""Counts the alerts in a manager's file, and measures the delay of each marked line. Pure.

Receives the file's data as it grows; stores at most one incomplete line and the numbers of the marks.
"""

from __future__ import annotations

from garrison.bench.histogram import Histogram
from garrison.bench.load.lines import compile_mark_pattern, read_mark

MAX_LINE_BYTES = 4 * 1024 * 1024
"""A longer line is not an alert and is dropped."""


class MarkReader:
    """Reads a file with one record per line."""

    def __init__(self, run: str) -> None:
        self._pattern = compile_mark_pattern(run)
        self._rest = b""
        self._seen: set[tuple[int, int]] = set()
        self.records = 0
        self.doubled = 0
        """Number of repeated marks."""
        self.latency = Histogram()

    @property
    def marks(self) -> int:
        """The number of different marks."""
        return len(self._seen)

    def feed(self, data: bytes, now: float) -> None:
        """Read appended data, written at `now` (monotonic seconds)."""
        whole, newline, rest = (self._rest + data).rpartition(b"\n")
        self._rest = rest if len(rest) <= MAX_LINE_BYTES else b""
        if not newline:
            return
        self.records += whole.count(b"\n") + 1
        place = 0
        while match := self._pattern.search(whole, place):
            mark = read_mark(match)
            if (mark.process, mark.number) in self._seen:
                self.doubled += 1
            else:
                self._seen.add((mark.process, mark.number))
                self.latency.add(now - mark.sent_at)
            end = whole.find(b"\n", match.end())
            if end < 0:
                break
            place = end

    def take_latency(self) -> Histogram:
        """Return the latencies since the last call."""
        histogram, self.latency = self.latency, Histogram()
        return histogram
