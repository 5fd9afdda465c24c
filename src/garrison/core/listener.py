"""Accepts TCP connections, and passes each to a callback once its first byte arrives.

    accepted ──silent──▶ first byte ──▶ `deliver(connection, source)`, a few in each round of the event loop

A silent connection costs only its socket and about 1 kB. When there are too many, the oldest one of the largest source is
closed, so that one source cannot block the others. A connection that closes without data, such as a health check of a
balancer, is not reported.
Source: security classes T4 and T6.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections import deque
from collections.abc import Awaitable, Callable

from garrison.core.limits.pending_connections import PendingConnections

MAX_ACCEPTED_AT_ONCE = 64
"""Maximum number of connections accepted in one iteration of the event loop."""

MAX_DELIVERED_AT_ONCE = 4
"""Maximum number of connections passed to the callback in one loop iteration.

Each starts a TLS handshake of about 1 ms.
"""

SWEEP_INTERVAL_S = 1.0
"""Interval between two checks that close connections which stayed silent for too long."""

NO_FILES_PAUSE_S = 0.1
"""Pause when no file descriptor is free."""
_OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_TEMPORARY = (errno.ECONNABORTED, errno.EPROTO, errno.EPERM)

log = logging.getLogger(__name__)


async def _no_backpressure() -> None:
    """Return immediately. This is the default `wait_for_capacity` callback, so by default the number of connections is
    unlimited.
    """


class PortListener:
    """Accepts connections on a listening socket until `run` is canceled.

    It awaits `wait_for_capacity` before each accept.
    """

    def __init__(
        self,
        listener: socket.socket,
        deliver: Callable[[socket.socket, str], None],
        *,
        max_silent: int,
        silent_timeout_s: float,
        wait_for_capacity: Callable[[], Awaitable[None]] = _no_backpressure,
        pause_s: float = 0.0,
    ) -> None:
        """Create the listener. `pause_s` is the delay between two batches of `deliver` calls, so that they do not block
        the event loop.
        """
        self._listener = listener
        self._deliver = deliver
        self._wait_for_capacity = wait_for_capacity
        self._pause_s = pause_s
        self._silent: PendingConnections[socket.socket] = PendingConnections(
            max_count=max_silent, max_per_source=max_silent, max_bytes=0, timeout_s=silent_timeout_s
        )
        self._ready: deque[tuple[socket.socket, str]] = deque()
        self._is_delivering = False
        self._loop = asyncio.get_running_loop()

    @property
    def silent_count(self) -> int:
        """The number of accepted connections that have not sent any data yet."""
        return len(self._silent)

    async def run(self) -> None:
        """Accept connections until the task is canceled. The caller must close the listening socket afterwards."""
        sweep = self._loop.call_later(SWEEP_INTERVAL_S, self._close_timed_out_connections)
        self._timer = sweep
        try:
            while True:
                await self._accept_pending_connections()
        finally:
            self._timer.cancel()
            for connection in self._silent.pop_expired(float("inf")):
                self._close_connection(connection)
            while self._ready:
                self._ready.popleft()[0].close()

    async def _accept_pending_connections(self) -> None:
        for _ in range(MAX_ACCEPTED_AT_ONCE):
            await self._wait_for_capacity()
            try:
                connection, address = self._listener.accept()
            except BlockingIOError:
                await wait_readable(self._listener)
                return
            except OSError as error:
                if error.errno in _TEMPORARY:
                    continue
                if error.errno not in _OUT_OF_RESOURCES:
                    raise
                log.error("(1242): Couldn't accept TCP connections: %s (%d)", error.strerror, error.errno)
                await asyncio.sleep(NO_FILES_PAUSE_S)
                return
            self._watch_for_first_byte(connection, str(address[0]))
        await asyncio.sleep(0)

    def _watch_for_first_byte(self, connection: socket.socket, source: str) -> None:
        connection.setblocking(False)
        for other in self._silent.add(connection, source, self._loop.time()):
            self._close_connection(other)
        self._loop.add_reader(connection.fileno(), self._queue_connection_for_delivery, connection, source)

    def _queue_connection_for_delivery(self, connection: socket.socket, source: str) -> None:
        """Queue a newly readable connection to be passed to the listener's callback.

        Close it instead if the peer disconnected without sending data.
        """
        self._loop.remove_reader(connection.fileno())
        self._silent.remove(connection)
        try:
            is_open = bool(connection.recv(1, socket.MSG_PEEK))
        except OSError:
            is_open = False
        if not is_open:
            connection.close()
            return
        self._ready.append((connection, source))
        if not self._is_delivering:
            self._is_delivering = True
            self._pass_ready_connections_to_callback()

    def _pass_ready_connections_to_callback(self) -> None:
        self._is_delivering = bool(self._ready)
        for _ in range(min(MAX_DELIVERED_AT_ONCE, len(self._ready))):
            self._deliver(*self._ready.popleft())
        if self._is_delivering:
            self._loop.call_later(self._pause_s, self._pass_ready_connections_to_callback)

    def _close_timed_out_connections(self) -> None:
        for connection in self._silent.pop_expired(self._loop.time()):
            self._close_connection(connection)
        self._timer = self._loop.call_later(SWEEP_INTERVAL_S, self._close_timed_out_connections)

    def _close_connection(self, connection: socket.socket) -> None:
        self._loop.remove_reader(connection.fileno())
        connection.close()


async def wait_readable(connection: socket.socket) -> None:
    """Wait until the socket has data to read, without allocating a receive buffer."""
    loop = asyncio.get_running_loop()
    readable: asyncio.Future[None] = loop.create_future()
    loop.add_reader(connection.fileno(), _resolve_future, readable)
    try:
        await readable
    finally:
        loop.remove_reader(connection.fileno())


def _resolve_future(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def wildcard_address(*, ipv6: bool) -> str:
    """Return the wildcard bind address: `::` (dual stack) if IPv6 is requested and supported, else 0.0.0.0."""
    return "::" if ipv6 and socket.has_dualstack_ipv6() else "0.0.0.0"


def open_listening_socket(address: str, port: int, backlog: int | None = None) -> socket.socket:
    """Return a TCP socket that listens on the address and port; `::` also accepts IPv4.

    Raises `OSError` if the port is in use.
    """
    family, _, _, _, socket_address = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM)[0]
    return socket.create_server(
        socket_address, family=family, backlog=backlog, dualstack_ipv6=address == "::"
    )
