"""Tunes garbage collection in processes with many connections.

A full collection visits every object, which blocks the process for some 100 ms with 100,000 connections. So long-lived
objects are frozen (excluded from collections) after many new connections arrived.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

GC_THRESHOLDS = (50_000, 20, 50)
"""Thresholds for `gc.set_threshold`.

Events are analyzed in batches of hundreds, and their objects are freed without a collection.
"""

MIN_NEW_CONNECTIONS = 500
"""Minimum number of new connections before the next `gc.freeze`."""

STEADY_SHARE = 0.02
"""A connection surge is over when the last second added less than this fraction of all new connections."""


def reduce_gc_frequency() -> None:
    """Make garbage collection less frequent by increasing its thresholds.

    Processes that handle events call this function.
    """
    gc.set_threshold(*GC_THRESHOLDS)


def collect_and_freeze() -> None:
    """Collect garbage now, and exclude all remaining objects from later collections."""
    gc.collect()
    gc.freeze()


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Disable garbage collection inside the block. This is faster when the block creates many long-lived objects."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()


class ConnectionSurgeDetector:
    """Detects the end of a surge of new connections, which is the time to call `gc.freeze`."""

    def __init__(self) -> None:
        self._count_at_freeze = 0
        self._previous_count = 0

    def should_freeze(self, connection_count: int) -> bool:
        """Return True if a surge of new connections has just ended, which is the time to call `gc.freeze`.

        Call this method once a second with the number of open connections.
        """
        last, self._previous_count = self._previous_count, connection_count
        if connection_count < self._count_at_freeze // 2:
            self._count_at_freeze = connection_count
        grown = connection_count - self._count_at_freeze
        if grown < max(MIN_NEW_CONNECTIONS, self._count_at_freeze // 4):
            return False
        if connection_count - last > max(1, grown * STEADY_SHARE):
            return False
        self._count_at_freeze = connection_count
        return True
