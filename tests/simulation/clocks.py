"""A node's clocks: monotonic time with a drift of its own, and a wall clock that can be set wrong."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime, timedelta

from garrison.core.clock import resolve_timer

START = datetime(2026, 11, 25, 1, 51, 24, tzinfo=UTC)


class SimClock:
    """A node's clock. `rate` is its speed, 1.0 when exact. `skew_s` is the error of its wall clock and may change."""

    def __init__(self, loop: asyncio.AbstractEventLoop, *, rate: float = 1.0, offset_s: float = 0.0) -> None:
        self._loop = loop
        self.rate = rate
        self.skew_s = 0.0
        self._offset_s = offset_s

    def monotonic(self) -> float:
        return self._loop.time() * self.rate + self._offset_s

    def now(self) -> datetime:
        return START + timedelta(seconds=self._loop.time() * self.rate + self.skew_s)

    def start_timer(self, seconds: float) -> asyncio.Future[None]:
        alarm: asyncio.Future[None] = self._loop.create_future()
        self._loop.call_later(max(0.0, seconds) / self.rate, resolve_timer, alarm)
        return alarm

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(max(0.0, seconds) / self.rate)
