"""A port that speaks HTTP/1.1: uvicorn's protocol plus the limits that it lacks.

The port limits the time for a request's head, silent connections, closing connections, and connections per address.
Source: docs/protocol/http-api.md 1.1, 1.11; security classes T4, T10.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Sequence

import h11
from starlette.types import ASGIApp
from uvicorn.config import Config
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from garrison.core.clock import Clock
from garrison.core.limits.connections import ConnectionLimit
from garrison.core.listener import PortListener
from garrison.core.tasks import Stop, TaskSet, sleep_or_stop

log = logging.getLogger(__name__)

HEADER_TIMEOUT_S = 10.0
"""Seconds that a client has to send the request line and headers."""

HANDSHAKE_TIMEOUT_S = 10.0

LINGER_S = 10.0
"""Seconds that a closing connection has before it is aborted."""

SHUTDOWN_GRACE_S = 5.0
"""Seconds that responses in progress have to finish when the node stops."""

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

MAX_HEAD_BYTES = 64 * 1024
"""Maximum size of the request line and headers. A query may list many agents."""

BAD_REQUEST = b'{"title":"Bad Request","detail":"this is no request of HTTP/1.1, or its head is too long"}'


class TimeLimitedHttpProtocol(H11Protocol):
    """uvicorn's protocol with a time limit for the head of a request and for a closing connection."""

    def __init__(
        self, config: Config, state: ServerState, connection_limit: ConnectionLimit, address: str
    ) -> None:
        """Create the protocol for one connection.

        `address` is already counted in `connection_limit`; the protocol releases that slot when the connection ends.
        """
        super().__init__(config=config, server_state=state, app_state={})
        self._limit = connection_limit
        self._head_timer: asyncio.TimerHandle | None = None
        self._address: str | None = address
        self._is_connected = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._is_connected = True
        self._start_header_timer()

    def release_slot_if_handshake_failed(self) -> None:
        """Release the client's slot in the connection limit if the TLS handshake failed, because `connection_lost` is
        then never called.
        """
        if not self._is_connected:
            self._release_connection_slot()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_header_timer()
        self._release_connection_slot()
        super().connection_lost(exc)

    def _release_connection_slot(self) -> None:
        if self._address is not None:
            self._limit.release(self._address)
            self._address = None

    def data_received(self, data: bytes) -> None:
        if self._is_between_requests():
            self._start_header_timer()
        super().data_received(data)
        if not self._is_between_requests():
            self._cancel_header_timer()

    def _is_between_requests(self) -> bool:
        return self.cycle is None or self.cycle.response_complete

    def _start_header_timer(self) -> None:
        if self._head_timer is None:
            self._head_timer = self.loop.call_later(HEADER_TIMEOUT_S, self._abort_connection)

    def _cancel_header_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def _abort_connection(self) -> None:
        if self.transport is not None:
            self.transport.abort()

    def send_400_response(self, msg: str) -> None:
        """Send 400 Bad Request, in the API's JSON error format, for a request that is not HTTP or has oversized
        headers.
        """
        headers = [
            ("Content-Type", "application/problem+json; charset=utf-8"),
            ("Content-Length", str(len(BAD_REQUEST))),
            ("Connection", "close"),
        ]
        events = (
            h11.Response(status_code=400, headers=headers, reason=b"Bad Request"),
            h11.Data(data=BAD_REQUEST),
            h11.EndOfMessage(),
        )
        for event in events:
            self.transport.write(self.conn.send(event) or b"")
        self.transport.close()

    def timeout_keep_alive_handler(self) -> None:
        super().timeout_keep_alive_handler()
        self._cancel_header_timer()
        self._head_timer = self.loop.call_later(LINGER_S, self._abort_connection)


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
        self._state = ServerState()
        self._accepting = TaskSet("web")
        self._config = Config(
            application,
            lifespan="off",
            ws="none",
            interface="asgi3",
            log_config=None,
            access_log=False,
            proxy_headers=False,
            server_header=False,
            date_header=False,
            h11_max_incomplete_event_size=MAX_HEAD_BYTES,
        )
        self.connection_limit = ConnectionLimit(MAX_CONNECTIONS, MAX_PER_ADDRESS)
        self.listening = asyncio.Event()
        self.ports: list[int] = []
        """The port numbers that are actually bound.

        They differ from the configured port if that is 0, which lets the kernel choose.
        """

    async def run(self, ssl_context: ssl.SSLContext | None, stop: Stop) -> None:
        """Serve until `stop`, over TLS when `ssl_context` is given."""
        logging.getLogger("uvicorn.error").setLevel(logging.CRITICAL)
        self._config.load()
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
            await self._close_connections()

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
        protocol = TimeLimitedHttpProtocol(self._config, self._state, self.connection_limit, client_address)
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

    async def _bind_all_hosts_with_retry(self, stop: Stop) -> list[socket.socket]:
        sockets = list[socket.socket]()
        for host in self._hosts:
            while not stop.is_set():
                try:
                    sockets += await self._open_sockets(host)
                except OSError as error:
                    if host == "::" and sockets:
                        log.info(
                            "%s does not listen on ::, this host has no IPv6 or the port is taken: %s",
                            self._service_name,
                            error,
                        )
                        break
                    log.error(
                        "%s cannot listen on %s port %s: %s", self._service_name, host, self._port, error
                    )
                    await sleep_or_stop(self._clock, BIND_RETRY_S, stop)
                    continue
                self.ports.append(sockets[-1].getsockname()[1])
                break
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

    async def _close_connections(self) -> None:
        for protocol in list(self._state.connections):
            protocol.shutdown()
        if self._state.tasks:
            await asyncio.wait(self._state.tasks, timeout=SHUTDOWN_GRACE_S)
        for protocol in list(self._state.connections):
            if protocol.transport is not None:
                protocol.transport.abort()
