"""Runs the parts of a node for its whole life. A part that fails is logged, shown in the status, and restarted."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from garrison.core.clock import Clock
from garrison.core.tasks import Stop, run_with_restart_on_error

FAILURE_REPORT_S = 600.0
"""Time for which the node's status reports that a component has failed."""


class SupervisedParts:
    """Runs the node's long-lived components, restarts those that fail, and remembers recent failures for the status."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[str, tuple[float, str]] = {}

    async def run_with_restarts(
        self, duty: Callable[[Stop], Awaitable[object]], stop: Stop, name: str
    ) -> None:
        """Run `duty(stop)` until it returns; restart it after each failure."""
        await run_with_restart_on_error(self._clock, duty, stop, name=name, on_failure=self._record_failure)

    def _record_failure(self, name: str, error: Exception) -> None:
        self._failures[name] = (self._clock.monotonic(), type(error).__name__)

    def problems(self) -> list[str]:
        """Return a status message for each node component that failed within the last ten minutes."""
        since = self._clock.monotonic() - FAILURE_REPORT_S
        return [
            f"its part '{name}' failed ({kind}) and was restarted: see the traceback in its logs/ossec.log"
            for name, (at, kind) in self._failures.items()
            if at >= since
        ]
