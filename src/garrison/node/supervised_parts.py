"""Runs the parts of a node for its whole life. A part that fails is logged, shown in the status, and restarted."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from garrison.core.clock import Clock
from garrison.core.tasks import Stop, keep_running

SHOWN_FOR_S = 600.0
"""The status shows a failure for this time."""


class SupervisedParts:
    """Restarts failed parts, and remembers recent failures."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[str, tuple[float, str]] = {}

    async def keep(self, duty: Callable[[Stop], Awaitable[object]], stop: Stop, name: str) -> None:
        """Run `duty(stop)` until it returns; restart it after each failure."""
        await keep_running(self._clock, duty, stop, name=name, on_failure=self._record_failure)

    def _record_failure(self, name: str, error: Exception) -> None:
        self._failures[name] = (self._clock.monotonic(), type(error).__name__)

    def problems(self) -> list[str]:
        """Return one text for each part that failed within the last ten minutes."""
        since = self._clock.monotonic() - SHOWN_FOR_S
        return [
            f"its part '{name}' failed ({kind}) and was restarted: see the traceback in its logs/ossec.log"
            for name, (at, kind) in self._failures.items()
            if at >= since
        ]
