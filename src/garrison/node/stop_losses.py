"""`queue/lost-at-stop`: one status message for each kind of data that the last run could not pass on."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

log = logging.getLogger(__name__)

SHOWN_FOR_S = 3600.0
RESPONSES = (
    "active responses were not sent before its last stop: see the alerts of that time, and respond by hand"
)
HOST_STATES = (
    "messages about host states were lost at its last stop: the agents' next checks restore the rows"
)
BACKLOG = "its last run could not save the backlog of slowed stock agents: those events remain only in the hosts' logs"
BACKLOG_CHECK_INTERVAL_S = 1.0


class StopLosses:
    """The losses of the last stop. `now` is monotonic."""

    def __init__(self, path: Path, now: float) -> None:
        self._path, self._shown_until, self._texts = path, now + SHOWN_FOR_S, list[str]()
        self._has_backlog = False
        with suppress(OSError):
            self._texts = path.read_text(errors="replace").splitlines()[:10]
            path.unlink()

    def list_problems(self, now: float) -> list[str]:
        """Return the losses for the status, for an hour after the start."""
        return self._texts if now < self._shown_until else []

    async def note_backlog(self, has_backlog: bool) -> None:
        """Keep a message for the next run while events wait in memory, because a kill leaves no time for it."""
        if has_backlog != self._has_backlog:
            await asyncio.to_thread(self._write_backlog, has_backlog)

    def _write_backlog(self, has_backlog: bool) -> None:
        with suppress(StoreError, OSError):  # the next check tries again
            if has_backlog:
                write_atomic(self._path, BACKLOG.encode())
            else:
                self._path.unlink(missing_ok=True)
            self._has_backlog = has_backlog

    def save(self, counts: Mapping[str, int], *, has_backlog: bool = False) -> None:
        """Log the losses of this stop by their message, and keep them for the next run."""
        self._write_backlog(has_backlog)  # on a full disk, the former message stays
        if texts := [f"{count} {text}" for text, count in counts.items() if count] + [BACKLOG] * has_backlog:
            for text in texts:
                log.warning("%s", text)
            with suppress(StoreError):  # the log has them
                write_atomic(self._path, "\n".join(texts).encode())
