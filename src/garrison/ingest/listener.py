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
"""Open files for everything but agents."""

BACKLOG = 4096
"""Connections that the kernel keeps until they are accepted. The reference has 128."""

UDP_RECEIVE_BYTES = 4 * 1024 * 1024
"""The kernel's buffer for peaks of datagrams."""


def max_connections() -> int:
    """Number of connections that the limit of open files allows. Raises the soft limit to the hard one first."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
            soft = hard
    return max(64, soft - RESERVED_FILES)


def max_agents(connections: int) -> int:
    """Number of the connections that agents may use. The rest is kept for unidentified peers."""
    return max(1, connections - max(16, connections // 20))


def open_socket(
    config: RemoteConfig, options: InternalOptions, kind: socket.SocketKind, *, reuse_port: bool = False
) -> socket.socket:
    """A socket on the configured address; `ConfigError` 1206 when the port is taken.

    With `reuse_port` several processes share the port.
    """
    address = config.local_ip or wildcard_address(ipv6=config.ipv6)
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    sock = socket.socket(family, kind)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if reuse_port:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        if kind == socket.SOCK_STREAM:
            _enable_tcp_keepalive(sock, options)
        else:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, UDP_RECEIVE_BYTES)
        sock.bind((address, config.port))
        if kind == socket.SOCK_STREAM:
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
    """Enables TCP keepalive, which all connections inherit, so that the loss of a peer's host is noticed."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, options.remoted_tcp_keepidle_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, options.remoted_tcp_keepintvl_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, options.remoted_tcp_keepcnt)


class AgentPort:
    """The listening sockets of one secure `<remote>` block. With `reuse_port` several processes share its port."""

    def __init__(self, config: RemoteConfig, options: InternalOptions, *, reuse_port: bool) -> None:
        self._config = config
        self._options = options
        self._reuse_port = reuse_port
        self._server: asyncio.Server | None = None
        self.datagrams: UdpPeers | None = None
        self.is_open = asyncio.Event()

    async def open(self, host: PeerHost) -> None:
        """Opens the sockets that are closed; `ConfigError` 1206 when a port is taken."""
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

    def _open_socket(self, kind: socket.SocketKind) -> socket.socket:
        return open_socket(self._config, self._options, kind, reuse_port=self._reuse_port)

    def stop_accepting(self) -> None:
        """Accepts no more connections. Datagrams are still received."""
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
