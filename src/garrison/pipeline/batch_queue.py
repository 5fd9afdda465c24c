"""Gives batches of events their turn at the memory. Under load, threads decode and judge them ahead of that turn.

    submit ─▶ a thread: `work_ahead`, without the GIL ─▶ the event loop: `evaluate`, in the order of submission

Invariants:

* Batches are evaluated in their order, on the event loop. So the verdicts do not depend on the number of threads.
* The queue is short. When it is full, `submit` waits for the oldest batch, as it would have to without threads.

Source: docs/decisions/069-threads-in-place-of-processes.md.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

from garrison.analysis.native import Arrivals

log = logging.getLogger(__name__)

HIGH_LOAD, LOAD_PERIOD_S = 0.5, 0.5
"""Threads are used after a period in which the analysis took this share of a core. Below it, they only cost CPU time."""

MIN_THREAD_EVENTS = 32
"""A smaller batch is not worth the way to a thread and back."""

MAX_QUEUED_BATCHES, MAX_QUEUED_EVENTS_PER_THREAD = 4096, 1024
"""The queue holds one share more for the event loop, and one that keeps the threads busy while it judges its own."""


class ThreadLimit(NamedTuple):
    """The most threads. If `is_fixed`, they get every batch, whatever the load."""

    maximum: int = 0
    is_fixed: bool = False


class _Queued(NamedTuple):
    position: int
    size: int
    batch: Arrivals
    work: Future[float] | None


class BatchQueue:
    """Calls `evaluate` with the position and the events of each batch. `size` is the number of events that wait."""

    def __init__(self, evaluate: Callable[[int, Arrivals], None], limit: ThreadLimit) -> None:
        self._evaluate = evaluate
        self._limit = limit
        self._threads = ThreadPoolExecutor(limit.maximum, "analysis") if limit.maximum else None
        self._queued: deque[_Queued] = deque()
        self._is_loaded = False
        self._busy_s, self._period_began = 0.0, time.monotonic()
        self.size = 0

    def get_oldest_position(self, default: int) -> int:
        """Return the number of events before the oldest batch that waits, and `default` without one."""
        return self._queued[0].position if self._queued else default

    def submit(self, position: int, batch: Arrivals, work_ahead: Callable[[Arrivals], None]) -> None:
        """Evaluate a batch now or later. `position` is the number of events before it."""
        work = None
        if self._threads and (self._limit.is_fixed or self._is_worth_a_thread(len(batch))):
            size, loop = len(batch), asyncio.get_running_loop()
            work = self._threads.submit(_measure, work_ahead, batch)
            work.add_done_callback(lambda _: self._wake(loop))
        elif self._queued:
            size = len(batch)
        else:
            self._take_turn(position, batch)
            return
        self._queued.append(_Queued(position, size, batch, work))
        self.size += size
        max_size = MAX_QUEUED_EVENTS_PER_THREAD * (self._limit.maximum + 2)
        while len(self._queued) > MAX_QUEUED_BATCHES or self.size - self._queued[0].size > max_size:
            self._evaluate_oldest()

    def _is_worth_a_thread(self, size: int) -> bool:
        """Return False too if the threads are behind. The event loop then judges this batch, and does not wait."""
        if not self._is_loaded or size < MIN_THREAD_EVENTS:
            return False
        unfinished = sum(one.size for one in self._queued if one.work is not None and not one.work.done())
        return unfinished < MAX_QUEUED_EVENTS_PER_THREAD * (self._limit.maximum + 1)

    def drain(self) -> None:
        """Evaluate all batches that wait. This blocks until their threads are done."""
        while self._queued:
            self._evaluate_oldest()

    def _wake(self, loop: asyncio.AbstractEventLoop) -> None:
        with suppress(RuntimeError):  # the node has drained the queue and ended
            loop.call_soon_threadsafe(self._evaluate_due)

    def _evaluate_due(self) -> None:
        while self._queued and ((work := self._queued[0].work) is None or work.done()):
            try:
                self._evaluate_oldest()
            except Exception:  # no thread may be left to wake the batches behind this one
                log.exception("A batch of events could not be analyzed.")

    def _evaluate_oldest(self) -> None:
        position, size, batch, work = self._queued.popleft()
        self.size -= size
        if work is not None:
            self._busy_s += work.result()
        self._take_turn(position, batch)

    def _take_turn(self, position: int, batch: Arrivals) -> None:
        began = time.monotonic()
        self._evaluate(position, batch)
        now = time.monotonic()
        self._busy_s += now - began
        if (period_s := now - self._period_began) >= LOAD_PERIOD_S:
            self._is_loaded = self._busy_s >= HIGH_LOAD * period_s
            self._busy_s, self._period_began = 0.0, now


def _measure(work_ahead: Callable[[Arrivals], None], batch: Arrivals) -> float:
    """Return the CPU time of the work."""
    began_s = time.thread_time()
    work_ahead(batch)
    return time.thread_time() - began_s
