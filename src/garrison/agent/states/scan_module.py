"""The frame of a scanning module: it scans in one task, serves the manager in another, and sends at a limited rate."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.sources.shared import LogWriter
from garrison.core.clock import Clock
from garrison.core.log import printable
from garrison.core.tasks import Stop, first_of, run_all

RESTART_SCAN = b"syscheck restart"

MAX_ORDERS = 16_384
"""Orders that wait, as in stock agents; the next integrity check makes up for dropped ones."""

MAX_MESSAGE_BYTES = 65_000
"""A longer message does not fit into a frame."""

ROOM_POLL_S = 0.25
"""Time between two looks for room in the agent's buffer."""

MAX_WARNINGS = 200
"""Warnings that a module remembers."""


@dataclass(slots=True, kw_only=True)
class ScanDependencies:
    """Dependencies of all scanning modules. `offer` and `room` are those of the log sources."""

    home: Path
    clock: Clock
    log: LogWriter
    offer: Callable[[QueuedEvent], bool]
    room: Callable[[], int]
    max_eps: int = 125
    """The highest rate of one module. It follows `<client_buffer>`, so that scans leave room for logs."""


class ScanModule(ABC):
    """One module with a fixed configuration. `program` is its name in the log."""

    def __init__(self, deps: ScanDependencies, program: str) -> None:
        self._deps = deps
        self._program = program
        self._orders: asyncio.Queue[bytes] = asyncio.Queue(MAX_ORDERS)
        self._wake = asyncio.Event()
        self._warned: set[str] = set()
        self._second_ends = 0.0
        self._sent = 0

    async def run(self, _: Stop) -> None:
        """Scan and serve until the task is cancelled."""
        await run_all(self._scan_forever(), self._serve_forever(), name=self._program)

    def order(self, text: bytes) -> None:
        """Take a control message of the manager, without its prefix."""
        if self._orders.full():
            self._warn("The manager sends too many requests. Some are dropped.")
        else:
            self._orders.put_nowait(text)

    def wake(self) -> None:
        """End the pause between two scans."""
        self._wake.set()

    @abstractmethod
    async def _scan_forever(self) -> None: ...

    @abstractmethod
    async def _serve(self, order: bytes) -> None: ...

    async def _serve_forever(self) -> None:
        while True:
            await self._serve(await self._orders.get())
            self._orders.task_done()
            await asyncio.sleep(0)

    async def _pause(self, seconds: float) -> None:
        await first_of(self._wake.wait(), self._deps.clock.sleep(max(0.0, seconds)))
        self._wake.clear()

    async def _send(self, messages: Iterable[bytes], max_eps: int = 0) -> None:
        """Send at most `max_eps` messages a second. The next one is taken only when the buffer has room for it."""
        deps, remaining = self._deps, iter(messages)
        while True:
            now = deps.clock.monotonic()
            if now >= self._second_ends:
                self._second_ends, self._sent = now + 1, 0
            if self._sent >= min(max_eps or deps.max_eps, deps.max_eps):
                await deps.clock.sleep(self._second_ends - now)
            elif not deps.room():
                await deps.clock.sleep(ROOM_POLL_S)
            elif (message := next(remaining, None)) is None:
                return
            elif len(message) > MAX_MESSAGE_BYTES:
                self._warn(
                    f"A message is too long and is dropped: {message[:200].decode('utf-8', 'replace')}",
                    is_loss=True,
                )
            else:
                self._sent += 1
                deps.offer(QueuedEvent(message))

    def _unix_time(self) -> int:
        return int(self._deps.clock.now().timestamp())

    def _info(self, text: str) -> None:
        self._deps.log(AgentLogLine("INFO", printable(text, 500), self._program))

    def _warn(self, text: str, *, is_loss: bool = False) -> None:
        """Log `text` once, because each scan meets the same faults. The manager gets it too with `is_loss`."""
        if len(self._warned) >= MAX_WARNINGS:
            self._warned.clear()
        if text not in self._warned:
            self._warned.add(text)
            self._deps.log(AgentLogLine("WARNING", printable(text, 500), self._program, is_loss))
