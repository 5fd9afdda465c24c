"""The PROXY protocol header, which a balancer sends at the start of a connection. Pure.

The library `proxy-protocol` decodes versions 1 and 2. This module limits the size of the header and finds its end, so
that the data of the agent behind it stays unchanged.
"""

from __future__ import annotations

import ipaddress
import struct
from collections.abc import Sequence

from proxyprotocol import ProxyProtocolChecksumError, ProxyProtocolIncompleteError, ProxyProtocolSyntaxError
from proxyprotocol.detect import ProxyProtocolDetect

from garrison.core.errors import PeerError
from garrison.wire.address import normalize_source_address

PROXY_BEGINS = (b"P", b"\r")
"""The possible first bytes of a PROXY protocol header: `P` in version 1, and CR in version 2."""

MIN_V1_BYTES = len("PROXY UNKNOWN\r\n")
MAX_V1_BYTES = 107
"""Maximum length of a version 1 header, as the PROXY protocol defines it."""
MAX_V2_BYTES = 16 + 1024
"""Maximum length of a version 2 header with its extensions."""

_V1 = b"PROXY "
_V2 = b"\r\n\r\n\x00\r\nQUIT\n"
_READER = ProxyProtocolDetect()
_UNREADABLE = (
    ProxyProtocolSyntaxError,
    ProxyProtocolChecksumError,
    ProxyProtocolIncompleteError,
    ValueError,
    struct.error,  # version 2 with fewer bytes than its addresses take
)


class HeaderReader:
    """Buffers the first bytes of a connection until the PROXY protocol header is complete."""

    __slots__ = ("_data",)

    def __init__(self) -> None:
        self._data = b""

    @property
    def missing_bytes(self) -> int:
        """The minimum number of bytes that the header still lacks.

        Read no more than this, so that the agent's data stays in the socket.
        """
        size = len(self._data)
        if not self._data.startswith(b"\r"):
            return max(1, MIN_V1_BYTES - size)
        return 16 - size if size < 16 else 16 + int.from_bytes(self._data[14:16], "big") - size

    def feed(self, data: bytes, source: str) -> tuple[str, bytes] | None:
        """Add received bytes. Return the client's real address and the bytes after the PROXY header, or None while the
        header is incomplete.

        `source` is the load balancer's own address. It is returned as the client's address if the header names no
        client, as in health checks.
        """
        self._data += data
        end = find_header_end(self._data)
        if end is None:
            return None
        header, rest = self._data[:end], self._data[end:]
        try:
            client_address = _READER.unpack(header).source
        except _UNREADABLE as error:
            raise PeerError("damaged PROXY protocol header") from error
        if isinstance(client_address, tuple):
            return normalize_source_address(str(client_address[0])), rest
        return source, rest


def starts_with_proxy_signature(data: bytes) -> bool:
    """Return True if the data begins with the complete signature of a PROXY protocol header."""
    return data.startswith((_V1, _V2))


def find_header_end(data: bytes) -> int | None:
    """Return the offset at which the PROXY protocol header ends; None while it is incomplete.

    Raises `PeerError` for an invalid header.
    """
    if data.startswith(_V1[: len(data)]):
        end = data.find(b"\r\n", 0, MAX_V1_BYTES)
        if end >= 0:
            return end + 2
        if len(data) >= MAX_V1_BYTES:
            raise PeerError("PROXY protocol header is too long")
        return None
    if data.startswith(_V2[: len(data)]) or data.startswith(_V2):
        if len(data) < 16:
            return None
        end = 16 + int.from_bytes(data[14:16], "big")
        if end > MAX_V2_BYTES:
            raise PeerError("PROXY protocol header is too long")
        return end if len(data) >= end else None
    raise PeerError("no PROXY protocol header")


def is_trusted_proxy(source: str, trusted_networks: Sequence[str]) -> bool:
    """Return True if the address `source` is in one of the networks of trusted load balancers."""
    try:
        address = ipaddress.ip_address(source)
    except ValueError:
        return False
    networks = [ipaddress.ip_network(text, strict=False) for text in trusted_networks]
    return any(address.version == network.version and address in network for network in networks)
