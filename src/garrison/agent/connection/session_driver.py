"""The driver of the session: it connects, receives, and sends buffered events. It decides nothing about the protocol.

    collectors ──offer──▶ spool, buffer ──at their turn──▶ link ──▶ manager
                                              session ◀── messages ──┘
Source: docs/protocol/agent-channel.md 4, 5.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Awaitable, Callable, Iterator

from garrison.agent.commands import AgentLogLine, CloseConnection, Command
from garrison.agent.connection.buffer import EventBuffer
from garrison.agent.connection.client import ConnectionListener, connect, find_server
from garrison.agent.connection.link import AgentLink
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.connection.session import AgentSession, SessionPhase
from garrison.agent.connection.spool_store import AgentSpool
from garrison.agent.log import AgentLog
from garrison.config.model import ServerConfig
from garrison.core.clock import Clock
from garrison.core.tasks import TaskSet, first_of
from garrison.wire import control, receipts
from garrison.wire.agent_message import PONG

SETTLE_S = 0.2
"""Interval at which the agent asks the kernel what the peer acknowledged."""

GOODBYE_S = 1.5
"""Time for the last messages of an ending agent."""

LAST_RECEIPT_S = 3.0
"""An agent waits this long for its receipts before a planned reconnection."""


class AgentSessionDriver:
    """Connects the session to the network, the clock and the event buffer."""

    def __init__(
        self,
        session: AgentSession,
        link: AgentLink,
        buffer: EventBuffer[QueuedEvent],
        spool: AgentSpool,
        clock: Clock,
        log: AgentLog,
        perform: Callable[[Command], None],
    ) -> None:
        self.session = session
        self.link = link
        self.buffer = buffer
        self._spool = spool
        self._leave_at: float | None = None
        """Set while a planned reconnection waits for receipts."""
        self._order_to_leave: bytes | None = None
        """The manager's order to reconnect, while it waits for receipts."""
        self._task_set = TaskSet("agent.connection")
        self._connecting: asyncio.Task[None] | None = None
        self._searching: asyncio.Task[None] | None = None
        self._searched: tuple[ServerConfig, ...] = ()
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

    def connect(self, server: ServerConfig) -> None:
        """Begin to open a connection to `server`; the session gets the result."""
        self._connecting = self._task_set.start(self._connect(server), name="connect")

    async def _connect(self, server: ServerConfig) -> None:
        try:
            opened = await connect(server, self.session.settings.local_ip)
        except (OSError, UnicodeError) as error:
            self._connecting = None
            reason = getattr(error, "strerror", None) or str(error) or "Connection timed out"
            self.do(self.session.connect_failed(reason, self._clock.monotonic()))
        else:
            self._connecting = None
            self._attach(opened)

    def _attach(self, opened: socket.socket) -> None:
        self.close_connection()
        listener = ConnectionListener(
            envelope=self._receive,
            lost=self._report_lost,
            oversize=self._report_oversize,
            writable=self._resume_sending,
            heard=self._report_data_received,
        )
        own_ip = self.link.attach(opened, listener)
        self.do(self.session.connected(own_ip, self._clock.monotonic()))

    def _update_server_search(self) -> None:
        """Start or end the search, as the session wants it."""
        servers = self.session.wanted_servers
        if servers == self._searched:
            return
        if self._searching is not None:
            self._searching.cancel()
        self._searched = servers
        self._searching = (
            self._task_set.start(self._search_servers(servers), name="search") if servers else None
        )

    async def _search_servers(self, servers: tuple[ServerConfig, ...]) -> None:
        server, opened = await find_server(servers, self.session.settings.local_ip, self._clock)
        self._searching, self._searched = None, ()
        commands = self.session.server_answered(server, self._clock.monotonic())
        self.do(commands)
        if commands:
            self._attach(opened)
        else:
            opened.close()

    def close_connection(self) -> None:
        """Close the connection, or give up opening it. Events that the manager did not take go back into the buffer."""
        if self._connecting is not None:
            self._connecting.cancel()
        self.buffer.put_back(self.link.detach())
        self._connecting = self._leave_at = self._order_to_leave = None

    async def end(self) -> None:
        """Close the connection and end the search."""
        await self._task_set.end()
        self.close_connection()

    def _receive(self, envelope: bytes) -> None:
        now = self._clock.monotonic()
        if envelope == PONG:
            self.link.confirm_datagrams()
            self.do(self.session.ponged())
            self._resume_sending()
        elif (message := self.link.open(envelope)) is None:
            self.do(self.session.undecryptable(now))
        elif self.link.agreement.has_receipts and message.startswith(receipts.RECEIPT):
            self.link.confirm(message.removeprefix(receipts.RECEIPT))
            self.session.liveness.received(now)
            self._resume_sending()
        elif message.startswith(control.FORCE_RECONNECT) and self.link.unconfirmed:
            self.link.confirm_datagrams(is_all=True)  # the node reads its socket empty before it closes it
            self._order_to_leave = message
            self._wake.set()
        else:
            commands = self.session.received(message, now)
            if self.session.phase is SessionPhase.CONNECTED and self.session.agreement is not None:
                self.link.agreement = self.session.agreement
            self.do(commands)

    def _report_data_received(self) -> None:
        self.session.heard()
        self._wake.set()

    def _report_lost(self) -> None:
        now, order = self._clock.monotonic(), self._order_to_leave
        self.do(self.session.lost(now) if order is None else self.session.received(order, now))

    def _report_oversize(self) -> None:
        self.do(self.session.oversize(self._clock.monotonic()))

    def _resume_sending(self) -> None:
        self._writable.set()
        self._wake.set()

    # Events

    def offer(self, item: QueuedEvent) -> bool:
        """Put an event into the buffer; False when it was full and the event is lost."""
        fits = self.buffer.offer(
            self._spool.add(item) if self.buffer.room() else item, self._clock.monotonic()
        )
        self._wake.set()
        return fits

    def room(self) -> int:
        """Number of events that sources may offer now; 0 while no manager takes them."""
        is_open = self._spool.has_room and self.session.may_send_events(self._clock.monotonic())
        return self.buffer.room() if is_open else 0

    def _send_events(self, now: float) -> None:
        self._spool.commit(now)
        while self.link.is_idle and self.session.may_send_events(now):
            if (change := self.buffer.next_change(now)) is not None:
                self._log.write(AgentLogLine(change.log_level, change.line))
                self.link.send(change.event)
            elif (item := self.buffer.take(now)) is not None:
                self.link.send(item.message, item)
            else:
                return

    async def close_gracefully(self) -> None:
        """End the session and close the connection once the manager took the last messages."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(GOODBYE_S):
                await self._send_unrepeatable()
                self._wake.set()
                while self.link.unconfirmed:
                    self._writable.clear()
                    await self._writable.wait()
        self.do([command for command in self.session.stop() if not isinstance(command, CloseConnection)])
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(GOODBYE_S):
                while not self.link.is_settled:
                    self.link.settle()
                    await asyncio.sleep(0.01)
        self.close_connection()

    async def _send_unrepeatable(self) -> None:
        """Send the events that no log holds, because the agent may never start again. The spool keeps the others."""
        self._spool.commit(self._clock.monotonic())
        for item in self.buffer.empty():
            if not item.is_urgent:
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
            if self._awaits_last_receipt(now):
                self._run_watchdog(now)
                await self._sleep_until(
                    min(filter(None, (self._leave_at, self.session.watchdog.next_deadline())))
                )
                continue
            if self._order_to_leave is not None:
                self.do(self.session.received(self._order_to_leave, now))
            for command in self.session.expire(now):
                self._perform(command)
            self.link.settle()
            self._send_events(now)
            self._run_watchdog(now)
            await after_round()
            await self._sleep_until(min(self._iter_deadlines(now), default=None))

    def _run_watchdog(self, now: float) -> None:
        for command in self.session.watch(now, has_unconfirmed=bool(self.link.unconfirmed)):
            self._perform(command)
        self._update_server_search()

    def _awaits_last_receipt(self, now: float) -> bool:
        """True while a planned reconnection waits, so that the next node gets no event that this one writes."""
        if not self.link.unconfirmed or not (self._order_to_leave or self.session.is_reconnection_due(now)):
            return False
        self._leave_at = self._leave_at or now + LAST_RECEIPT_S
        return now < self._leave_at

    def _iter_deadlines(self, now: float) -> Iterator[float]:
        if (at := self.session.next_deadline()) is not None:
            yield at
        if (at := self.session.watchdog.next_deadline()) is not None:
            yield at
        if not self.link.is_open or not self.session.may_send_events(now):
            return
        if not self.link.is_settled:
            yield now + SETTLE_S
        if len(self.buffer) and self.link.is_idle:
            yield self.buffer.next_send_time(now)
        if (at := self.buffer.next_deadline()) is not None:
            yield at

    async def _sleep_until(self, at: float | None) -> None:
        if self._wake.is_set():
            await asyncio.sleep(0)
        elif at is None:
            await self._wake.wait()
        else:
            await first_of(self._wake.wait(), self._clock.sleep(max(0.001, at - self._clock.monotonic())))
