"""The driver of the session: it connects, receives, and sends buffered events. It decides nothing about the protocol.

    collectors ──offer──▶ buffer ──at their turn──▶ link ──▶ manager
                                       session ◀── messages ──┘
Source: spec/agent-channel.md 4, 5.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator

from garrison.agent.commands import AgentLogLine, CloseConnection, Command
from garrison.agent.connection.buffer import EventBuffer
from garrison.agent.connection.client import ConnectionListener, connect
from garrison.agent.connection.link_client import AgentLink
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.connection.session import AgentSession
from garrison.agent.log import AgentLog
from garrison.config.model import ServerConfig
from garrison.ground.clock import Clock
from garrison.ground.tasks import first_of

SETTLE_S = 0.2
"""Interval at which the agent asks the kernel what the peer acknowledged. Halving it wakes a busy agent twice as often;
doubling it sends more events again after a kill."""

GOODBYE_S = 1.5
"""Time for the last messages of an ending agent. Halving it may lose the output of commands on a slow link; doubling it
delays a restart when the manager hangs."""


class AgentSessionDriver:
    """Connects the session to the network, the clock and the event buffer."""

    def __init__(
        self,
        session: AgentSession,
        link: AgentLink,
        buffer: EventBuffer[QueuedEvent],
        clock: Clock,
        log: AgentLog,
        perform: Callable[[Command], None],
    ) -> None:
        self.session = session
        self.link = link
        self.buffer = buffer
        self._clock = clock
        self._log = log
        self._perform = perform
        self._wake = asyncio.Event()
        self._writable = asyncio.Event()

    def do(self, commands: list[Command]) -> None:
        """Perform `commands`, then check the timers, because the session may have a new deadline even without any."""
        for command in commands:
            self._perform(command)
        self._wake.set()

    # The connection

    async def connect(self, server: ServerConfig, local_ip: str | None) -> None:
        """Open a connection to `server` and report the result to the session."""
        try:
            opened = await connect(server, local_ip)
        except (OSError, TimeoutError, UnicodeError) as error:
            reason = getattr(error, "strerror", None) or str(error) or "Connection timed out"
            self.do(self.session.connect_failed(reason, self._clock.monotonic()))
            return
        self.close_connection()
        listener = ConnectionListener(
            envelope=self._receive,
            lost=self._report_lost,
            oversize=self._report_oversize,
            writable=self._resume,
        )
        own_ip = self.link.attach(opened, listener)
        self.do(self.session.connected(own_ip, self._clock.monotonic()))

    def close_connection(self) -> None:
        """Close the connection; events that the manager did not take go back into the buffer."""
        self.buffer.put_back(self.link.detach())

    def _receive(self, envelope: bytes) -> None:
        message = self.link.open(envelope)
        now = self._clock.monotonic()
        if message is None:
            self.do(self.session.undecryptable(now))
        else:
            self.do(self.session.received(message, now))

    def _report_lost(self) -> None:
        self.do(self.session.lost(self._clock.monotonic()))

    def _report_oversize(self) -> None:
        self.do(self.session.oversize(self._clock.monotonic()))

    def _resume(self) -> None:
        self._writable.set()
        self._wake.set()

    # Events

    def offer(self, item: QueuedEvent) -> bool:
        """Put an event into the buffer; False when it was full and the event is lost."""
        fits = self.buffer.offer(item, self._clock.monotonic())
        self._wake.set()
        return fits

    def room(self) -> int:
        """Number of events that sources may offer now; 0 while no manager takes them."""
        return self.buffer.room() if self.session.may_send_events(self._clock.monotonic()) else 0

    def _send_events(self, now: float) -> None:
        while self.link.is_idle and self.session.may_send_events(now):
            if (change := self.buffer.next_change(now)) is not None:
                self._log.write(AgentLogLine(change.log_level, change.line))
                self.link.send(change.event)
            elif (item := self.buffer.take(now)) is not None:
                self.link.send(item.message, item)
            else:
                return

    async def say_goodbye(self) -> None:
        """End the session and close the connection once the manager took the last messages."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(GOODBYE_S):
                await self._send_unrepeatable()
        self.do([command for command in self.session.stop() if not isinstance(command, CloseConnection)])
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(GOODBYE_S):
                while not self.link.is_settled:
                    self.link.settle()
                    await asyncio.sleep(0.01)
        self.close_connection()

    async def _send_unrepeatable(self) -> None:
        """Send the events that no file holds. Lines of files are read again after a restart; output of commands is
        not."""
        for item in self.buffer.empty():
            if item.source is not None:
                continue
            if self.link.is_open and not self.link.is_idle:
                self._writable.clear()
                await self._writable.wait()
            if not self.session.may_send_events(self._clock.monotonic()):
                return
            self.link.send(item.message, item)

    # Timers

    async def run(self, after_round: Callable[[], Awaitable[None]]) -> None:
        """Perform what is due, send events, call `after_round`, and sleep until the next deadline; without an end."""
        while True:
            self._wake.clear()
            now = self._clock.monotonic()
            for command in self.session.expire(now):
                self._perform(command)
            self.link.settle()
            self._send_events(now)
            await after_round()
            await self._sleep_until(min(self._deadlines(now), default=None))

    def _deadlines(self, now: float) -> Iterator[float]:
        if (at := self.session.next_deadline()) is not None:
            yield at
        if not self.link.is_open or not self.session.may_send_events(now):
            return
        if not self.link.is_settled:
            yield now + SETTLE_S
        if len(self.buffer) and self.link.is_idle:
            yield self.buffer.next_turn(now)
        if (at := self.buffer.next_deadline()) is not None:
            yield at

    async def _sleep_until(self, at: float | None) -> None:
        if self._wake.is_set():
            await asyncio.sleep(0)
        elif at is None:
            await self._wake.wait()
        else:
            await first_of(self._wake.wait(), self._clock.sleep(max(0.001, at - self._clock.monotonic())))
