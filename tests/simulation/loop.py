"""An event loop for simulations: time is virtual, order is chosen by a seed, and everything belongs to an owner.

    owner = Owner("m1")
    loop.spawn(owner, main(), name="m1")      all that it starts belongs to m1
    owner.is_frozen = True                    as SIGSTOP: nothing of m1 runs; loop.thaw(owner) goes on
    loop.kill(owner)                          as SIGKILL: nothing of m1 runs any more, no `finally` either

Work of one owner runs in its order; which owner runs next is drawn. When nobody has work, time jumps to the next timer.
No socket, file descriptor or thread is touched: what goes to a thread runs at once, in place.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import heapq
import random
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context, ContextVar, copy_context
from typing import Any

MAX_KEPT_TASKS = 20_000


class Owner:
    """The owner of a task: one run of one process."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_frozen = False
        self.is_dead = False
        self.steps = 0
        self.steps_left: int | None = None
        """Steps until the owner dies in the middle of its work."""
        self.queue: deque[asyncio.Handle] = deque()
        self.context = copy_context()
        self.context.run(OWNER.set, self)


OWNER: ContextVar[Owner] = ContextVar("owner")


class Stuck(AssertionError):
    """The simulated world takes too many steps."""


class SimLoop(asyncio.AbstractEventLoop):
    """The event loop with virtual time. It calls `after_step` with the owner of each finished step."""

    def __init__(self, seed: int, max_steps: int = 3_000_000) -> None:
        self._random = random.Random(seed)
        self._now = 0.0
        self._serial = 0
        self._timers: list[tuple[float, int, asyncio.TimerHandle]] = []
        self._ready: list[Owner] = []
        self._max_steps = max_steps
        self._is_running = False
        self.steps = 0
        self.failures: list[dict[str, Any]] = []
        self.after_step: Callable[[Owner], None] = lambda owner: None
        self.on_death: Callable[[Owner], None] = lambda owner: None
        self.world = Owner("world")
        self._tasks: list[asyncio.Task[Any]] = []
        """Tasks are kept until the run ends, because a collected task would run its `finally` after its owner's
        death.
        """
        self._is_over = False

    # -- the interface of an asyncio loop -------------------------------------------------------------------------

    def time(self) -> float:
        return self._now

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return self._is_running

    def is_closed(self) -> bool:
        return False

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def create_task(self, coro: Any, *, name: str | None = None, context: Context | None = None) -> Any:
        task = asyncio.Task(coro, loop=self, name=name, context=context)
        task._log_destroy_pending = False  # type: ignore[attr-defined]
        self._tasks.append(task)
        if len(self._tasks) > MAX_KEPT_TASKS:
            self._tasks = [kept for kept in self._tasks if not kept.done()]
        return task

    def call_soon(
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self, context)
        self._put(handle)
        return handle

    call_soon_threadsafe = call_soon

    def call_later(
        self, delay: float, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        return self.call_at(self._now + max(0.0, delay), callback, *args, context=context)

    def call_at(
        self, when: float, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        handle = asyncio.TimerHandle(when, callback, args, self, context)
        self._serial += 1
        heapq.heappush(self._timers, (when, self._serial, handle))
        return handle

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None: ...

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> Any:
        future = self.create_future()
        try:
            future.set_result(func(*args))
        except Exception as error:  # noqa: BLE001  what a thread raises reaches the caller through its future
            future.set_exception(error)
        return future

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        self.failures.append(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        self.failures.append(context)

    # -- owners ---------------------------------------------------------------------------------------------------

    def _put(self, handle: asyncio.Handle) -> None:
        owner = handle._context.get(OWNER, self.world)  # type: ignore[attr-defined]
        if owner.is_dead or self._is_over:
            return
        if not owner.queue and not owner.is_frozen:
            self._ready.append(owner)
        owner.queue.append(handle)

    def spawn(self, owner: Owner, work: Coroutine[Any, Any, Any], *, name: str) -> asyncio.Task[Any]:
        """A task of `owner`."""
        task: asyncio.Task[Any] = self.create_task(work, name=name, context=owner.context)
        return task

    def freeze(self, owner: Owner) -> None:
        """Nothing of `owner` runs until `thaw`; its timers run out meanwhile, as those of a stopped process do."""
        owner.is_frozen = True
        if owner in self._ready:
            self._ready.remove(owner)

    def thaw(self, owner: Owner) -> None:
        """Let a frozen owner continue with its queued work."""
        owner.is_frozen = False
        if owner.queue and owner not in self._ready:
            self._ready.append(owner)

    def kill(self, owner: Owner) -> None:
        """Nothing of `owner` runs any more."""
        if owner.is_dead:
            return
        owner.is_dead = True
        owner.queue.clear()
        if owner in self._ready:
            self._ready.remove(owner)
        self.on_death(owner)

    # -- running --------------------------------------------------------------------------------------------------

    def run(self, work: Coroutine[Any, Any, Any]) -> Any:
        """The result of `work`, which belongs to the world."""
        before = asyncio.events._get_running_loop()
        asyncio.events._set_running_loop(self)
        self._is_running = True
        was_collecting = gc.isenabled()
        gc.disable()
        try:
            task = self.create_task(work, name="world", context=self.world.context)
            while not task.done():
                self._turn()
            return task.result()
        finally:
            self._bury()
            if was_collecting:
                gc.enable()
            self._is_running = False
            asyncio.events._set_running_loop(before)

    def _bury(self) -> None:
        """Close the remaining tasks on this loop, so that one world cannot affect the next."""
        self._is_over = True
        for task in self._tasks:
            for _ in range(0 if task.done() else 5):  # each `finally` that waits survives one `close`
                with contextlib.suppress(BaseException):
                    task.get_coro().close()  # type: ignore[union-attr]
        self._tasks.clear()
        self._timers.clear()

    def _turn(self) -> None:
        if not self._ready:
            self._jump()
            return
        ready = self._ready
        place = self._random.randrange(len(ready)) if len(ready) > 1 else 0
        owner = ready[place]
        handle = owner.queue.popleft()
        if not owner.queue:
            ready[place] = ready[-1]
            ready.pop()
        if handle._cancelled:  # type: ignore[attr-defined]
            return
        self.steps += 1
        if self.steps > self._max_steps:
            raise Stuck(f"more than {self._max_steps} steps")
        if owner.steps_left is not None:
            owner.steps_left -= 1
            if owner.steps_left < 0:
                self.kill(owner)
                return
        owner.steps += 1
        handle._run()
        self.after_step(owner)

    def _jump(self) -> None:
        """The next moment at which something is due."""
        timers = self._timers
        while timers and timers[0][2]._cancelled:  # type: ignore[attr-defined]
            heapq.heappop(timers)
        if not timers:
            raise Stuck("nobody has anything to do any more")
        self._now = max(self._now, timers[0][0])
        while timers and timers[0][0] <= self._now:
            handle = heapq.heappop(timers)[2]
            if not handle._cancelled:  # type: ignore[attr-defined]
                self._put(handle)
