"""Garbage collection in processes with many connections.

A full collection visits every object, which blocks the process for some 100 ms with 100,000 connections. So lasting
objects are frozen (excluded from collections) after many new connections arrived.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

COLLECT_AFTER = (50_000, 20, 50)
"""Thresholds for `gc.set_threshold`. Events are analyzed by the hundred and free their objects without a collection."""

MIN_GROWTH = 500
"""New connections until the next freeze."""

STEADY_SHARE = 0.02
"""Growth in the last second, as a share of all new connections, below which the wave is over."""


def reduce_gc_frequency() -> None:
    """Collect less often; for processes that handle events."""
    gc.set_threshold(*COLLECT_AFTER)


def freeze() -> None:
    """Collect garbage now, and exclude all remaining objects from later collections."""
    gc.collect()
    gc.freeze()


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Disable collections inside of the block. This is faster when the block creates many lasting objects."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()


class ConnectionWaves:
    """Detects the end of a wave of new connections."""

    def __init__(self) -> None:
        self._frozen_at = 0
        self._last = 0

    def is_over(self, connections: int) -> bool:
        """True when it is time to freeze: many connections are new, but few of them since the last call.

        Call it once a second with the number of connections.
        """
        last, self._last = self._last, connections
        if connections < self._frozen_at // 2:
            self._frozen_at = connections
        grown = connections - self._frozen_at
        if grown < max(MIN_GROWTH, self._frozen_at // 4):
            return False
        if connections - last > max(1, grown * STEADY_SHARE):
            return False
        self._frozen_at = connections
        return True
