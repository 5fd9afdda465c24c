"""Tasks with an owner, periodic work, restarts after errors, and backoff.

A signal handler only sets the `Stop`. Every loop checks it and ends by itself.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar

from garrison.core.clock import Clock, finish_alarm
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError

log = logging.getLogger(__name__)

T = TypeVar("T")

FIRST_AGAIN_S = 1.0
MAX_AGAIN_S = 60.0
"""Pause before a failed task starts again."""

WATCH_AGAIN_S = 1.0
"""Pause before a failed watch begins again."""


class Stop:
    """A request to end, which cannot be taken back."""

    def __init__(self) -> None:
        self._event = asyncio.Event()
        self.alarms: set[asyncio.Future[None]] = set()
        """Futures that `set` finishes."""

    def set(self) -> None:
        """Request the end. Further calls change nothing."""
        self._event.set()
        for alarm in self.alarms:
            finish_alarm(alarm)

    def is_set(self) -> bool:
        """True after an end was requested."""
        return self._event.is_set()

    async def wait(self) -> None:
        """Return when an end is requested."""
        await self._event.wait()


async def pause(clock: Clock, seconds: float, stop: Stop) -> bool:
    """True after `seconds`; False when `stop` was set earlier.

    This creates no task, because an idle node pauses a hundred times a second.
    """
    if stop.is_set():
        await asyncio.sleep(0)
        return False
    alarm = clock.alarm(seconds)
    stop.alarms.add(alarm)
    try:
        await alarm
    finally:
        stop.alarms.discard(alarm)
    return not stop.is_set()


class Wakeup:
    """Wakes one task that waits for work."""

    def __init__(self) -> None:
        self._alarm: asyncio.Future[None] | None = None
        self._is_set = False

    def set(self) -> None:
        """Wake the task. If none waits, the next call of `wait` returns at once."""
        self._is_set = True
        if self._alarm is not None:
            finish_alarm(self._alarm)

    def clear(self) -> None:
        """Forget the last `set`, because its work is done."""
        self._is_set = False

    async def wait(self, stop: Stop) -> bool:
        """True after `set`; False when `stop` was set earlier."""
        if not (self._is_set or stop.is_set()):
            self._alarm = alarm = asyncio.get_running_loop().create_future()
            stop.alarms.add(alarm)
            try:
                await alarm
            finally:
                self._alarm = None
                stop.alarms.discard(alarm)
        self._is_set = False
        return not stop.is_set()


async def every(
    clock: Clock, interval_s: float, job: Callable[[], Awaitable[None]], stop: Stop, *, name: str
) -> None:
    """Run `job` every `interval_s` seconds, counted from the end of a run, until `stop` is set.

    A failure is logged, and the job runs again after the next interval.
    """
    while await pause(clock, interval_s, stop):
        try:
            await job()
        except asyncio.CancelledError:
            raise
        except Exception:
            log.exception("%s failed; next try in %s s", name, interval_s)


async def follow(clock: Clock, watch: Callable[[Stop], Awaitable[None]], stop: Stop, *, name: str) -> None:
    """Follow a table of the cluster until `stop`: run `watch(stop)` again after it ends or loses the engine."""
    while not stop.is_set():
        try:
            await watch(stop)
        except CoordinationError as error:
            log.debug("%s not readable: %s", name, error)
        await pause(clock, WATCH_AGAIN_S, stop)


async def keep_running(
    clock: Clock,
    duty: Callable[[Stop], Awaitable[object]],
    stop: Stop,
    *,
    name: str,
    on_failure: Callable[[str, Exception], None] | None = None,
) -> None:
    """Run `duty(stop)` until it returns. A failure is logged, and the duty starts again after a growing pause.

    Endless loops run in this function, so that no error ends them silently. `on_failure` is called for each error.
    """
    again_s = FIRST_AGAIN_S
    while True:
        began = clock.monotonic()
        try:
            await duty(stop)
            return
        except Exception as error:
            if clock.monotonic() - began > MAX_AGAIN_S:
                again_s = FIRST_AGAIN_S
            log.exception("%s failed and starts again in %d s", name, again_s)
            if on_failure is not None:
                on_failure(name, error)
        if not await pause(clock, again_s, stop):
            return
        again_s = min(again_s * 2, MAX_AGAIN_S)


def start(work: Coroutine[Any, Any, Any], *, name: str) -> asyncio.Task[Any]:
    """A running task. The caller owns it, so the caller must await or cancel it."""
    return asyncio.get_running_loop().create_task(work, name=name)


async def run_all(*work: Coroutine[Any, Any, T], name: str) -> list[T]:
    """The results of coroutines that run at the same time. The first failure cancels the others and is raised."""
    tasks = [start(coroutine, name=name) for coroutine in work]
    try:
        return list(await asyncio.gather(*tasks))
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def first_of(*waits: Coroutine[Any, Any, Any] | asyncio.Future[Any]) -> asyncio.Future[Any]:
    """Return the wait that is done first, with its result or its error. Among several, the earliest argument wins.

    The other coroutines are cancelled and awaited. Tasks and futures run on, because they belong to the caller.
    """
    futures = [
        future if isinstance(future, asyncio.Future) else start(future, name="wait") for future in waits
    ]
    own = [future for future in futures if future not in waits]
    try:
        await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)
        return next(future for future in futures if future.done())
    finally:
        for task in own:
            task.cancel()
        await asyncio.gather(*own, return_exceptions=True)


class TaskSet:
    """Tasks of one owner, which end together. Failures are logged."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._tasks: set[asyncio.Task[Any]] = set()

    def __len__(self) -> int:
        return len(self._tasks)

    def start(self, work: Coroutine[Any, Any, Any], *, name: str) -> asyncio.Task[Any]:
        """Start `work`, which runs until it returns or `end` cancels it."""
        task = start(work, name=f"{self._name}.{name}")
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (failure := task.exception()) is not None:
            log.error("task %s failed", task.get_name(), exc_info=failure)

    async def end(self) -> None:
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
    """Growing pauses between attempts, with jitter so that many clients do not return at the same time."""

    def __init__(self, entropy: Entropy, *, first_s: float = 0.2, max_s: float = 10.0) -> None:
        self._entropy = entropy
        self._first_s = first_s
        self._max_s = max_s
        self._next_s = first_s

    def next_s(self) -> float:
        """The pause before the next attempt: a random part between half and all of a time that doubles up to `max_s`."""
        span = self._next_s
        self._next_s = min(self._next_s * 2, self._max_s)
        return span / 2 + span / 2 * self._entropy.below(1000) / 1000

    def reset(self) -> None:
        """Start with the first pause again, because an attempt succeeded."""
        self._next_s = self._first_s
