"""Asyncio helpers: owned tasks, periodic jobs, restarts after errors, and backoff.

A signal handler only sets the `Stop`. Every loop checks it and ends by itself.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar

from garrison.core.clock import Clock, resolve_timer
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError

log = logging.getLogger(__name__)

T = TypeVar("T")

MIN_RESTART_DELAY_S = 1.0
MAX_RESTART_DELAY_S = 60.0
"""Longest delay before a failed task is restarted."""

WATCH_RETRY_DELAY_S = 1.0
"""Delay before a failed watch is restarted."""


class Stop:
    """A shutdown signal for tasks. Once set, it cannot be cleared."""

    def __init__(self) -> None:
        self._event = asyncio.Event()
        self.waiters: set[asyncio.Future[None]] = set()
        """Futures that are resolved when the stop signal is set."""

    def set(self) -> None:
        """Request shutdown and wake all waiters. Further calls have no effect."""
        self._event.set()
        for alarm in self.waiters:
            resolve_timer(alarm)

    def is_set(self) -> bool:
        """Return True if shutdown was requested."""
        return self._event.is_set()

    async def wait(self) -> None:
        """Wait until shutdown is requested."""
        await self._event.wait()


async def sleep_or_stop(clock: Clock, seconds: float, stop: Stop) -> bool:
    """Sleep for `seconds` and return True, or return False as soon as `stop` is set.

    The function avoids the cost of creating a task, because even an idle node calls it a hundred times a second.
    """
    if stop.is_set():
        await asyncio.sleep(0)
        return False
    timer = clock.start_timer(seconds)
    stop.waiters.add(timer)
    try:
        await timer
    finally:
        stop.waiters.discard(timer)
    return not stop.is_set()


class Wakeup:
    """Wakes one task that waits for work."""

    def __init__(self) -> None:
        self._waiter: asyncio.Future[None] | None = None
        self._is_set = False

    def set(self) -> None:
        """Wake the task. If none waits, the next call of `wait` returns at once."""
        self._is_set = True
        if self._waiter is not None:
            resolve_timer(self._waiter)

    def clear(self) -> None:
        """Discard a pending wakeup, because its work is already done."""
        self._is_set = False

    async def wait(self, stop: Stop, timer: asyncio.Future[None] | None = None) -> bool:
        """Wait for a wakeup or for `timer` of `Clock.start_timer`, and return True. Return False once `stop` is set."""
        if not (self._is_set or stop.is_set()):
            self._waiter = alarm = timer or asyncio.get_running_loop().create_future()
            stop.waiters.add(alarm)
            try:
                await alarm
            finally:
                self._waiter = None
                stop.waiters.discard(alarm)
        self._is_set = False
        return not stop.is_set()


async def run_periodically(
    clock: Clock, interval_s: float, job: Callable[[], Awaitable[None]], stop: Stop, *, name: str
) -> None:
    """Run `job` every `interval_s` seconds, counted from the end of a run, until `stop` is set.

    A failure is logged, and the job runs again after the next interval.
    """
    while await sleep_or_stop(clock, interval_s, stop):
        try:
            await job()
        except asyncio.CancelledError:
            raise
        except Exception:
            log.exception("%s failed; next try in %s s", name, interval_s)


class Retry:
    """Repeats work after the expected `errors`. `last_error` is for the status, and is empty after a success.

    The log gets `failure` with each error that differs from the one before.
    """

    def __init__(
        self,
        clock: Clock,
        failure: str,
        errors: tuple[type[Exception], ...],
        pause_s: float,
        level: int = logging.DEBUG,
    ) -> None:
        self._clock = clock
        self._failure = failure
        self._errors = errors
        self._pause_s = pause_s
        self._level = level
        self.last_error = ""

    async def run(self, work: Callable[[], Awaitable[object]], stop: Stop) -> bool:
        """Return True as soon as `work` succeeds, or False if `stop` is set before."""
        while not stop.is_set():
            try:
                await work()
            except self._errors as error:
                if (text := str(error) or type(error).__name__) != self.last_error:
                    log.log(self._level, "%s: %s", self._failure, text)
                self.last_error = text
                await sleep_or_stop(self._clock, self._pause_s, stop)
            else:
                self.last_error = ""
                return True
        return False


async def keep_bucket_watch_running(
    clock: Clock, watch: Callable[[Stop], Awaitable[None]], stop: Stop, *, name: str
) -> None:
    """Run `watch(stop)`, which follows a NATS key-value bucket, until `stop` is set.

    If the watch returns or raises `CoordinationError`, restart it after a short delay.
    """
    while not stop.is_set():
        try:
            await watch(stop)
        except CoordinationError as error:
            log.debug("%s not readable: %s", name, error)
        await sleep_or_stop(clock, WATCH_RETRY_DELAY_S, stop)


async def run_with_restart_on_error(
    clock: Clock,
    work: Callable[[Stop], Awaitable[object]],
    stop: Stop,
    *,
    name: str,
    on_failure: Callable[[str, Exception], None] | None = None,
) -> None:
    """Run `work(stop)` until it returns. Log each failure, and restart the work with exponential backoff.

    Use this function for background loops, so that an error cannot end them silently. `on_failure` is called for each
    error.
    """
    restart_delay_s = MIN_RESTART_DELAY_S
    while True:
        began = clock.monotonic()
        try:
            await work(stop)
            return
        except Exception as error:
            if clock.monotonic() - began > MAX_RESTART_DELAY_S:
                restart_delay_s = MIN_RESTART_DELAY_S
            log.exception("%s failed and starts again in %d s", name, restart_delay_s)
            if on_failure is not None:
                on_failure(name, error)
        if not await sleep_or_stop(clock, restart_delay_s, stop):
            return
        restart_delay_s = min(restart_delay_s * 2, MAX_RESTART_DELAY_S)


def start_task(work: Coroutine[Any, Any, Any], *, name: str) -> asyncio.Task[Any]:
    """Start the coroutine as a named task and return it. The caller must await or cancel the task."""
    return asyncio.get_running_loop().create_task(work, name=name)


async def run_concurrently(*work: Coroutine[Any, Any, T], name: str) -> list[T]:
    """Run the coroutines concurrently and return their results. The first failure cancels the others and is raised."""
    tasks = [start_task(coroutine, name=name) for coroutine in work]
    try:
        return list(await asyncio.gather(*tasks))
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def wait_for_first(*awaitables: Coroutine[Any, Any, Any] | asyncio.Future[Any]) -> asyncio.Future[Any]:
    """Wait until one of the awaitables is done, and return its future. If several are done, the earliest argument wins.

    The other coroutines are cancelled and awaited. Tasks and futures keep running, because they belong to the caller.
    """
    futures = [
        future if isinstance(future, asyncio.Future) else start_task(future, name="wait")
        for future in awaitables
    ]
    created_tasks = [future for future in futures if future not in awaitables]
    try:
        await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)
        return next(future for future in futures if future.done())
    finally:
        for task in created_tasks:
            task.cancel()
        await asyncio.gather(*created_tasks, return_exceptions=True)


class TaskSet:
    """A group of tasks with one owner, which are canceled together. Failures are logged."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._tasks: set[asyncio.Task[Any]] = set()

    def __len__(self) -> int:
        return len(self._tasks)

    def start(self, work: Coroutine[Any, Any, Any], *, name: str) -> asyncio.Task[Any]:
        """Start `work` as a task, which runs until it returns or `cancel_all` cancels it."""
        task = start_task(work, name=f"{self._name}.{name}")
        self._tasks.add(task)
        task.add_done_callback(self._remove_task_and_log_failure)
        return task

    def _remove_task_and_log_failure(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (failure := task.exception()) is not None:
            log.error("task %s failed", task.get_name(), exc_info=failure)

    async def cancel_all(self) -> None:
        """Cancel all tasks and wait for them, even when the owner itself is cancelled meanwhile."""
        tasks = [task for task in self._tasks if task is not asyncio.current_task()]
        for task in tasks:
            task.cancel()
        try:
            await asyncio.gather(*tasks, return_exceptions=True)
        except asyncio.CancelledError:
            await asyncio.gather(*tasks, return_exceptions=True)
            raise


class Backoff:
    """Exponential backoff with jitter, so that many clients do not retry at the same time."""

    def __init__(self, entropy: Entropy, *, first_s: float = 0.2, max_s: float = 10.0) -> None:
        self._entropy = entropy
        self._first_s = first_s
        self._max_s = max_s
        self._next_s = first_s

    def next_delay_s(self) -> float:
        """Return the delay before the next attempt: a random 50 to 100 % of a base delay that doubles up to `max_s`."""
        span = self._next_s
        self._next_s = min(self._next_s * 2, self._max_s)
        return span / 2 + span / 2 * self._entropy.below(1000) / 1000

    def reset(self) -> None:
        """Reset the delay to its initial value after a successful attempt."""
        self._next_s = self._first_s
