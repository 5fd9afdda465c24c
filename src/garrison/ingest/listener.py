"""Listening sockets of port 1514, and the number of connections that the process may hold.

Source: docs/protocol/agent-channel.md 8.5, 9.2, 10.
"""

from __future__ import annotations

import asyncio
import contextlib
import resource
import socket

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.listener import wildcard_address
from garrison.ingest.tcp_peer import PeerHost, TcpPeer
from garrison.ingest.udp_peer import UdpPeers

RESERVED_FILES = 256
"""Number of file descriptors that are reserved for everything except agent connections."""

BACKLOG = 4096
"""The listen backlog: connections that the kernel queues until they are accepted. Wazuh uses 128."""

UDP_RECEIVE_BYTES = 4 * 1024 * 1024
"""Size of the kernel's receive buffer for the UDP socket, which absorbs bursts of datagrams."""


def raise_file_limit() -> int:
    """Raise the soft limit of open files to the hard limit, and return the limit that holds now."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
            soft = hard
    return soft


def raise_file_limit_and_get_max_connections() -> int:
    """Raise the limit of open files, and return the number of connections that it allows."""
    return max(64, raise_file_limit() - RESERVED_FILES)


def compute_max_agent_connections(connection_limit: int) -> int:
    """Return how many of the allowed connections agents may use. The others are reserved for unidentified peers."""
    return max(1, connection_limit - max(16, connection_limit // 20))


def open_listening_socket(
    config: RemoteConfig, options: InternalOptions, socket_type: socket.SocketKind
) -> socket.socket:
    """Return a TCP or UDP socket bound to the configured address. Raises `ConfigError` 1206 if the port is in use."""
    address = config.local_ip or wildcard_address(ipv6=config.ipv6)
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    sock = socket.socket(family, socket_type)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        if socket_type == socket.SOCK_STREAM:
            _enable_tcp_keepalive(sock, options)
        else:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, UDP_RECEIVE_BYTES)
        sock.bind((address, config.port))
        if socket_type == socket.SOCK_STREAM:
            sock.listen(BACKLOG)
        sock.setblocking(False)
    except OSError as error:
        sock.close()
        bind_error = f"(1206): Unable to Bind port '{config.port}' at {address} due to {error.strerror}"
        raise ConfigError(
            [Diagnostic(path="<remote>", line=0, found=bind_error, expected="a free port")]
        ) from error
    return sock


def _enable_tcp_keepalive(sock: socket.socket, options: InternalOptions) -> None:
    """Enable TCP keepalive on a listening socket, so that dead peers are detected.

    All accepted connections inherit the setting.
    """
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, options.remoted_tcp_keepidle_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, options.remoted_tcp_keepintvl_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, options.remoted_tcp_keepcnt)


class AgentPort:
    """The listening sockets of one secure `<remote>` block."""

    def __init__(self, config: RemoteConfig, options: InternalOptions) -> None:
        self._config = config
        self._options = options
        self._server: asyncio.Server | None = None
        self.datagrams: UdpPeers | None = None
        self.is_open = asyncio.Event()

    async def open(self, host: PeerHost) -> None:
        """Open the configured TCP and UDP listening sockets that are not open yet.

        Raises `ConfigError` 1206 if the port is in use.
        """
        loop = asyncio.get_running_loop()
        if "tcp" in self._config.protocols and self._server is None:
            sock = self._open_socket(socket.SOCK_STREAM)
            self._server = await loop.create_server(lambda: TcpPeer(host), sock=sock, backlog=BACKLOG)
        if "udp" in self._config.protocols and self.datagrams is None:
            try:
                sock = self._open_socket(socket.SOCK_DGRAM)
            except ConfigError:
                self.close()
                raise
            self.datagrams = UdpPeers(host, sock)

    def _open_socket(self, socket_type: socket.SocketKind) -> socket.socket:
        return open_listening_socket(self._config, self._options, socket_type)

    def stop_accepting(self) -> None:
        """Stop accepting TCP connections. UDP datagrams are still received."""
        self.is_open.clear()
        if self._server is not None:
            self._server.close()
            self._server = None

    def close(self) -> None:
        """Closes all listening sockets."""
        self.stop_accepting()
        if self.datagrams is not None:
            datagrams, self.datagrams = self.datagrams, None
            datagrams.close()
