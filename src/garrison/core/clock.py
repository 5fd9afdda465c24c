"""An injectable clock, so that tests can control time.

Code without side effects takes the time as an argument: monotonic seconds (`now`) or an aware UTC datetime.
Code that does I/O holds a `Clock`.
"""

from __future__ import annotations

import asyncio
import time
from datetime import UTC, datetime
from typing import Protocol


class Clock(Protocol):
    """Source of time and timers. Tests pass a clock that they control."""

    def monotonic(self) -> float:
        """Return the seconds since an arbitrary start; the value never decreases."""
        ...

    def now(self) -> datetime:
        """Return the current time as a timezone-aware datetime in UTC."""
        ...

    def start_timer(self, seconds: float) -> asyncio.Future[None]:
        """Return a future that resolves after `seconds`, unless it is resolved earlier."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Return after `seconds`."""
        ...


class SystemClock:
    """The clock of this host."""

    def monotonic(self) -> float:
        return time.monotonic()

    def now(self) -> datetime:
        return datetime.now(UTC)

    def start_timer(self, seconds: float) -> asyncio.Future[None]:
        loop = asyncio.get_running_loop()
        alarm: asyncio.Future[None] = loop.create_future()
        loop.call_later(seconds, resolve_timer, alarm)
        return alarm

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


def resolve_timer(timer: asyncio.Future[None]) -> None:
    """Resolve the timer's future, unless it is already done."""
    if not timer.done():
        timer.set_result(None)
