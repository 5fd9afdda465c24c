"""Measures CPU time in a unit that does not depend on the speed or the load of the machine."""

from __future__ import annotations

import time
from collections.abc import Callable

TRIES = 5
FIXED_WORK_S = 0.005
"""The CPU seconds of the fixed work on the machine that the limits in the tests mean."""


def slowdown() -> float:
    """Return how many times slower this machine is just now than the one that the limits mean; at least 1."""
    before = time.thread_time()
    sum(number * number for number in range(60_000))
    return max(1.0, (time.thread_time() - before) / FIXED_WORK_S)


def cost_s(work: Callable[[], object], below_s: float) -> float:
    """Return the lowest CPU seconds of several runs of `work`, divided by `slowdown()`.

    One run is enough when it stays below `below_s`. A test uses this to tell linear from quadratic time.
    """
    minimum = float("inf")
    for _ in range(TRIES):
        before = time.thread_time()
        work()
        took_s = time.thread_time() - before
        minimum = min(minimum, took_s if took_s < below_s else took_s / slowdown())
        if minimum < below_s:
            break
    return minimum
