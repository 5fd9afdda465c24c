"""A nats-py transport that tries all IP addresses of a server's host name."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from urllib.parse import ParseResult

from nats.aio.transport import TcpTransport

from garrison.core.connect import connect_to_first_responding_address, resolve_host

IGNORED_LINE = "returning true from eof_received() has no effect when using ssl"
"""A harmless warning of asyncio at the end of each connection that nats-py has upgraded to TLS."""

_connections: Counter[str] = Counter()

logging.getLogger("asyncio").addFilter(lambda record: record.msg != IGNORED_LINE)


class AllAddressesTransport(TcpTransport):
    """TCP transport that tries all addresses of a host name.

    Each new connection starts with the next address, because a frozen server still accepts connections.
    """

    def __init__(self) -> None:
        super().__init__()  # type: ignore[no-untyped-call]

    def __bool__(self) -> bool:
        """Return True always. nats-py replaces a transport that is falsy, and the base class is falsy until it is
        connected.
        """
        return True

    async def connect(self, uri: ParseResult, buffer_size: int, connect_timeout: int) -> None:
        assert uri.hostname and uri.port
        async with asyncio.timeout(connect_timeout):
            addresses = await resolve_host(uri.hostname, uri.port)
            first = _connections[uri.netloc] % len(addresses)
            _connections[uri.netloc] += 1
            opened = await connect_to_first_responding_address(addresses[first:] + addresses[:first])
            reader, writer = await asyncio.open_connection(sock=opened, limit=buffer_size)
        self._bare_io_reader = self._io_reader = reader
        self._bare_io_writer = self._io_writer = writer
