"""Sends syslog messages: as datagrams, as lines over TCP (RFC 6587), or with their length over TLS (RFC 5425).

Syslog has no acknowledgement. A batch counts as delivered when the server's host has acknowledged its bytes (TCP, TLS),
or has not reported a closed port (UDP).
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import os
import socket
import termios
from collections.abc import Sequence
from contextlib import suppress

from garrison.config.outputs.stock import SyslogOutputConfig
from garrison.core.connect import connect_to_first_responding_address, open_stream, resolve_host
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import BatchReceipt, Destination, DestinationUnavailable, OutputContext
from garrison.outputs.destinations.syslog.formats import format_syslog_message
from garrison.outputs.destinations.tls import load_client_tls

REJECTION_WAIT_S = 0.2
"""Time to wait after connecting, in case the server rejects the new connection by closing it."""

SOCKET_CHECK_DELAY_S = 0.01
"""Delay after sending before the socket is checked for errors and unacknowledged data."""


def _syslog_host_name(config: SyslogOutputConfig, context: OutputContext) -> str:
    return context.host_name if config.use_fqdn else context.host_name.partition(".")[0]


class SyslogUdpDestination(Destination):
    """Sends alerts as syslog datagrams over UDP.

    Its batches are small, so that they fit into the default receive buffer of Linux.
    """

    max_batch = 50

    def __init__(self, config: SyslogOutputConfig, context: OutputContext) -> None:
        self._config = config
        self._host = _syslog_host_name(config, context)
        self._socket: socket.socket | None = None
        self._starts = 0

    async def start(self) -> None:
        """Connect the UDP socket.

        Each call uses the next IP address of the server's host name. With UDP, a wrong address shows only when a later
        send is refused.
        """
        addresses = await resolve_host(self._config.server, self._config.port)
        addresses.sort(key=lambda address: address[0])  # IPv4 first, as in 4.x
        address = addresses[self._starts % len(addresses)]
        self._starts += 1
        self._socket = await connect_to_first_responding_address([address], socket.SOCK_DGRAM)

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        assert self._socket is not None
        loop, refused = asyncio.get_running_loop(), {}
        for index, alert in enumerate(batch):
            try:
                await loop.sock_sendall(
                    self._socket, format_syslog_message(alert, self._config.format, self._host)
                )
            except OSError as error:
                if error.errno != errno.EMSGSIZE:
                    raise
                refused[index] = "the alert does not fit into a datagram; use <protocol>tcp</protocol>"
        await asyncio.sleep(SOCKET_CHECK_DELAY_S)
        if number := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise DestinationUnavailable(os.strerror(number))
        return BatchReceipt(len(batch), refused)

    async def close(self) -> None:
        if self._socket is not None:
            self._socket.close()


class SyslogTcpDestination(Destination):
    """Sends alerts as syslog messages over a TCP or TLS connection."""

    def __init__(self, config: SyslogOutputConfig, context: OutputContext) -> None:
        self._config = config
        self._home = context.home.root
        self._host = _syslog_host_name(config, context)
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def start(self) -> None:
        config = self._config
        tls = await load_client_tls(config.tls, self._home) if config.protocol == "tls" else None
        self._streams = await open_stream(config.server, config.port, tls)
        await _raise_if_server_replies_or_closes(self._streams[0], REJECTION_WAIT_S)

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        assert self._streams is not None
        if self._streams[0].at_eof() or self._streams[1].is_closing():  # servers close idle connections
            await self.close()
            await self.start()
        reader, writer = self._streams
        messages = [format_syslog_message(alert, self._config.format, self._host) for alert in batch]
        is_counted = self._config.protocol == "tls"
        writer.write(
            b"".join(
                b"%d %b" % (len(message), message) if is_counted else message + b"\n" for message in messages
            )
        )
        empty_checks = 0
        while empty_checks < 2:  # after one check, the loop may still hold bytes for the socket
            await _raise_if_server_replies_or_closes(reader, SOCKET_CHECK_DELAY_S)
            queued = fcntl.ioctl(writer.get_extra_info("socket").fileno(), termios.TIOCOUTQ, bytes(4))
            empty_checks = 0 if any(queued) or writer.transport.get_write_buffer_size() else empty_checks + 1
        return BatchReceipt(len(batch))

    async def close(self) -> None:
        if self._streams is not None:
            self._streams[1].close()
            self._streams[1].transport.abort()
            self._streams = None


async def _raise_if_server_replies_or_closes(reader: asyncio.StreamReader, seconds: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            data = await reader.read(1)
        raise DestinationUnavailable(
            "the server answers, so it is no syslog server" if data else "the server closed the connection"
        )
