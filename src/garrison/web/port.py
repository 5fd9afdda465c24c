"""A port that speaks HTTP/1.1. It limits silent connections, handshakes, and the connections of each address.

The module `protocol` is loaded at the first connection, because its libraries cost start time and memory.
Source: docs/protocol/http-api.md 1.1, 1.11; security classes T4, T10.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from starlette.types import ASGIApp

from garrison.core.clock import Clock
from garrison.core.limits.connections import ConnectionLimit
from garrison.core.listener import PortListener
from garrison.core.tasks import Retry, Stop, TaskSet

if TYPE_CHECKING:
    from garrison.web.protocol import HttpConnections

log = logging.getLogger(__name__)

HANDSHAKE_TIMEOUT_S = 10.0

BIND_RETRY_S = 5.0
"""Pause before a port that is in use is tried again."""

BACKLOG = 256
"""The listen backlog: the number of connections that the kernel queues until the server accepts them."""

MAX_SILENT_CONNECTIONS = 1000
"""Maximum number of connections that have sent nothing yet."""

SILENCE_TIMEOUT_S = 10.0
"""Time after which a connection without a request is closed."""


HANDSHAKE_PAUSE_S = 0.02
"""Pause after every four TLS handshakes."""

MAX_CONNECTIONS = 2000

MAX_PER_ADDRESS = 128
"""Maximum number of connections from one address, so that one host cannot take all of `MAX_CONNECTIONS`."""


class HttpPort:
    """Serves an ASGI application on one port of several host addresses.

    If the port is in use, that is logged and binding is retried.
    """

    def __init__(
        self, service_name: str, application: ASGIApp, hosts: Sequence[str], port: int, clock: Clock
    ) -> None:
        """Configure the server without opening the port. `service_name` is its name in the log, such as `The API`."""
        self._service_name = service_name
        self._hosts = tuple(hosts)
        self._port = port
        self._clock = clock
        self._application = application
        self._connections: HttpConnections | None = None
        self._loading = asyncio.Lock()
        self._accepting = TaskSet("web")
        self.connection_limit = ConnectionLimit(MAX_CONNECTIONS, MAX_PER_ADDRESS)
        self._binding = Retry(
            clock, f"{service_name} cannot listen on port {port}", (OSError,), BIND_RETRY_S, logging.ERROR
        )
        self.listening = asyncio.Event()
        self.ports: list[int] = []
        """The port numbers that are actually bound.

        They differ from the configured port if that is 0, which lets the kernel choose.
        """

    def describe_closed_port(self) -> str:
        """Return "problem: remedy" until the port listens, then an empty string."""
        if self.listening.is_set():
            return ""
        return f"port {self._port} of the API or the console is not open: {self._binding.last_error or 'it is starting'}"

    async def run(self, ssl_context: ssl.SSLContext | None, stop: Stop) -> None:
        """Serve until `stop`, over TLS when `ssl_context` is given."""
        sockets = await self._bind_all_hosts_with_retry(stop)
        for sock in sockets:
            listener = PortListener(
                sock,
                lambda connection, source: self._start_handshake(connection, source, ssl_context),
                max_silent=MAX_SILENT_CONNECTIONS,
                silent_timeout_s=SILENCE_TIMEOUT_S,
                pause_s=HANDSHAKE_PAUSE_S,
            )
            self._accepting.start(listener.run(), name="accept")
        try:
            await stop.wait()
        finally:
            await self._accepting.cancel_all()
            for sock in sockets:
                sock.close()
            if self._connections is not None:
                await self._connections.close_all()

    def _start_handshake(
        self, connection: socket.socket, client_address: str, tls_context: ssl.SSLContext | None
    ) -> None:
        if not self.connection_limit.acquire(client_address):
            connection.close()
            return
        self._accepting.start(
            self._run_tls_handshake(connection, client_address, tls_context), name="handshake"
        )

    async def _run_tls_handshake(
        self, connection: socket.socket, client_address: str, tls_context: ssl.SSLContext | None
    ) -> None:
        """Run the TLS handshake on an accepted connection, and hand the connection to the HTTP protocol."""
        try:
            protocol = (await self._get_connections()).make_protocol(client_address)
        except BaseException:
            connection.close()
            self.connection_limit.release(client_address)
            raise
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: protocol,
                connection,
                ssl=tls_context,
                ssl_handshake_timeout=HANDSHAKE_TIMEOUT_S if tls_context is not None else None,
            )
        except OSError as error:
            log.debug("The TLS handshake with %s failed: %s", client_address, error)
        finally:
            protocol.release_slot_if_handshake_failed()

    async def _get_connections(self) -> HttpConnections:
        def load() -> HttpConnections:
            from garrison.web.protocol import HttpConnections

            return HttpConnections(self._application, self.connection_limit)

        async with self._loading:
            if self._connections is None:
                self._connections = await asyncio.to_thread(load)
            return self._connections

    async def _bind_all_hosts_with_retry(self, stop: Stop) -> list[socket.socket]:
        sockets = list[socket.socket]()

        async def bind(host: str) -> None:
            try:
                sockets.extend(await self._open_sockets(host))
            except OSError as error:
                if host != "::" or not sockets:
                    raise
                log.info(
                    "%s does not listen on ::, this host has no IPv6 or the port is taken: %s",
                    self._service_name,
                    error,
                )
            else:
                self.ports.append(sockets[-1].getsockname()[1])

        for host in self._hosts:
            await self._binding.run(partial(bind, host), stop)
        if sockets:
            self.listening.set()
            log.info("%s listens on port %s of %s", self._service_name, self.ports[0], ", ".join(self._hosts))
        return sockets

    async def _open_sockets(self, host: str) -> list[socket.socket]:
        """Open a listening socket for each address of `host`."""
        loop = asyncio.get_running_loop()
        infos = await loop.getaddrinfo(host, self._port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        sockets = list[socket.socket]()
        try:
            for family, address in dict.fromkeys((info[0], info[4]) for info in infos):
                sockets.append(socket.create_server(address, family=family, backlog=BACKLOG))
                sockets[-1].setblocking(False)
        except OSError:
            for sock in sockets:
                sock.close()
            raise
        return sockets
