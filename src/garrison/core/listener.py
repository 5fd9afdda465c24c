"""A listening socket that delivers a connection once its first byte arrives.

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
"""Connections that are accepted in one turn of the event loop."""

MAX_DELIVERED_AT_ONCE = 4
"""Each begins a TLS handshake of about 1 ms."""

SWEEP_S = 1.0
"""Interval of closing silent connections."""

NO_FILES_PAUSE_S = 0.1
"""Pause when no file descriptor is free."""
_OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_TEMPORARY = (errno.ECONNABORTED, errno.EPROTO, errno.EPERM)

log = logging.getLogger(__name__)


async def _no_backpressure() -> None:
    """The default for `room`: there is no limit."""


class PortListener:
    """Accepts until `run` is cancelled. `room` returns when one more connection is allowed."""

    def __init__(
        self,
        listener: socket.socket,
        deliver: Callable[[socket.socket, str], None],
        *,
        max_silent: int,
        silent_s: float,
        room: Callable[[], Awaitable[None]] = _no_backpressure,
        pause_s: float = 0.0,
    ) -> None:
        """`pause_s` separates two rounds of delivery, so that their work does not block the loop."""
        self._listener = listener
        self._deliver = deliver
        self._room = room
        self._pause_s = pause_s
        self._silent: PendingConnections[socket.socket] = PendingConnections(
            max_count=max_silent, max_of_source=max_silent, max_bytes=0, timeout_s=silent_s
        )
        self._ready: deque[tuple[socket.socket, str]] = deque()
        self._is_delivering = False
        self._loop = asyncio.get_running_loop()

    @property
    def silent(self) -> int:
        """The number of connections that sent nothing yet."""
        return len(self._silent)

    async def run(self) -> None:
        """Accept connections. The owner closes the listening socket."""
        sweep = self._loop.call_later(SWEEP_S, self._drop_expired)
        self._timer = sweep
        try:
            while True:
                await self._accept_batch()
        finally:
            self._timer.cancel()
            for connection in self._silent.expire(float("inf")):
                self._drop(connection)
            while self._ready:
                self._ready.popleft()[0].close()

    async def _accept_batch(self) -> None:
        for _ in range(MAX_ACCEPTED_AT_ONCE):
            await self._room()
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
            self._add_connection(connection, str(address[0]))
        await asyncio.sleep(0)

    def _add_connection(self, connection: socket.socket, source: str) -> None:
        connection.setblocking(False)
        for other in self._silent.add(connection, source, self._loop.time()):
            self._drop(other)
        self._loop.add_reader(connection.fileno(), self._receive_first_byte, connection, source)

    def _receive_first_byte(self, connection: socket.socket, source: str) -> None:
        """The connection sent its first byte, or it was closed."""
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
            self._deliver_batch()

    def _deliver_batch(self) -> None:
        self._is_delivering = bool(self._ready)
        for _ in range(min(MAX_DELIVERED_AT_ONCE, len(self._ready))):
            self._deliver(*self._ready.popleft())
        if self._is_delivering:
            self._loop.call_later(self._pause_s, self._deliver_batch)

    def _drop_expired(self) -> None:
        for connection in self._silent.expire(self._loop.time()):
            self._drop(connection)
        self._timer = self._loop.call_later(SWEEP_S, self._drop_expired)

    def _drop(self, connection: socket.socket) -> None:
        self._loop.remove_reader(connection.fileno())
        connection.close()


async def wait_readable(connection: socket.socket) -> None:
    """Return when the socket has data to read. No buffer is needed until then."""
    loop = asyncio.get_running_loop()
    came: asyncio.Future[None] = loop.create_future()
    loop.add_reader(connection.fileno(), _resolve_future, came)
    try:
        await came
    finally:
        loop.remove_reader(connection.fileno())


def _resolve_future(waiting: asyncio.Future[None]) -> None:
    if not waiting.done():
        waiting.set_result(None)


def wildcard_address(*, ipv6: bool) -> str:
    """Return the address that stands for all of this host: `::` with IPv4 included, or 0.0.0.0 without IPv6."""
    return "::" if ipv6 and socket.has_dualstack_ipv6() else "0.0.0.0"


def open_listening_socket(address: str, port: int, backlog: int | None = None) -> socket.socket:
    """Return a TCP socket that listens there; `::` takes IPv4 too. `OSError` when the port is taken."""
    family, _, _, _, place = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM)[0]
    return socket.create_server(place, family=family, backlog=backlog, dualstack_ipv6=address == "::")
