"""The clock as an argument, so that tests can replace it.

Code without effects takes `now` (monotonic seconds) or `at` (aware UTC) as arguments. Drivers hold a `Clock`.
"""

from __future__ import annotations

import asyncio
import time
from datetime import UTC, datetime
from typing import Protocol


class Clock(Protocol):
    """The time for drivers. Tests pass a clock that they control."""

    def monotonic(self) -> float:
        """Seconds since an arbitrary start; they never decrease."""
        ...

    def now(self) -> datetime:
        """The current time, aware, in UTC."""
        ...

    def alarm(self, seconds: float) -> asyncio.Future[None]:
        """A future that is done after `seconds`, unless somebody finishes it earlier."""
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

    def alarm(self, seconds: float) -> asyncio.Future[None]:
        loop = asyncio.get_running_loop()
        alarm: asyncio.Future[None] = loop.create_future()
        loop.call_later(seconds, finish_alarm, alarm)
        return alarm

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


def finish_alarm(alarm: asyncio.Future[None]) -> None:
    """Finish the alarm, unless it is done already."""
    if not alarm.done():
        alarm.set_result(None)
