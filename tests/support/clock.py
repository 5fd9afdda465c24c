"""A clock that a test moves by hand, and a generator that gives the same numbers each time."""

from __future__ import annotations

import asyncio
import random
from datetime import UTC, datetime, timedelta

from garrison.core.clock import resolve_timer


class FakeClock:
    """Stands still until `advance`; sleepers wake in the order of their deadlines."""

    def __init__(self, start: datetime = datetime(2026, 11, 25, 1, 51, 24, tzinfo=UTC)) -> None:
        self._start = start
        self._elapsed = 0.0
        self._sleepers: list[tuple[float, asyncio.Future[None]]] = []

    def monotonic(self) -> float:
        return self._elapsed

    def now(self) -> datetime:
        return self._start + timedelta(seconds=self._elapsed)

    def start_timer(self, seconds: float) -> asyncio.Future[None]:
        loop = asyncio.get_running_loop()
        alarm: asyncio.Future[None] = loop.create_future()
        if seconds > 0:
            self._sleepers.append((self._elapsed + seconds, alarm))
        else:
            loop.call_soon(resolve_timer, alarm)
        return alarm

    async def sleep(self, seconds: float) -> None:
        await self.start_timer(seconds)

    async def advance(self, seconds: float) -> None:
        """Moves on by `seconds`, waking sleepers on the way and letting them run."""
        goal = self._elapsed + seconds
        await _settle()
        while True:
            self._sleepers = [(at, waker) for at, waker in self._sleepers if not waker.done()]
            due = sorted((pair for pair in self._sleepers if pair[0] <= goal), key=lambda pair: pair[0])
            if not due:
                break
            self._elapsed, waker = due[0]
            self._sleepers.remove(due[0])
            waker.set_result(None)
            await _settle()
        self._elapsed = goal
        await _settle()


async def _settle() -> None:
    """Let other tasks run until they are idle, for a bounded number of turns. Socket data needs several turns."""
    loop = asyncio.get_running_loop()
    for _ in range(50):
        await asyncio.sleep(0)
        if _is_quiet(loop):
            return


def _is_quiet(loop: asyncio.AbstractEventLoop) -> bool:
    """True when no callback waits on a loop that has no socket but its own."""
    ready, selector = getattr(loop, "_ready", None), getattr(loop, "_selector", None)
    return ready is not None and not ready and selector is not None and len(selector.get_map()) <= 1


class SeededEntropy:
    """The same bytes and numbers for the same seed."""

    def __init__(self, seed: int = 1) -> None:
        self._random = random.Random(seed)

    def bytes(self, count: int) -> bytes:
        return self._random.randbytes(count)

    def below(self, bound: int) -> int:
        return self._random.randrange(bound)
