"""Measures CPU time on a busy machine."""

from __future__ import annotations

import time
from collections.abc import Callable

TRIES = 5


def cost_s(work: Callable[[], object], below_s: float) -> float:
    """Return the lowest CPU seconds of several runs of `work`, because other processes disturb the caches.

    One run is enough when it stays below `below_s`.
    """
    minimum = float("inf")
    for _ in range(TRIES):
        before = time.thread_time()
        work()
        minimum = min(minimum, time.thread_time() - before)
        if minimum < below_s:
            break
    return minimum
