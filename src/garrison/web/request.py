"""Reads an HTTP request: its headers, the client's address behind proxies, and a body that is limited in size and
time.
"""

from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Mapping, Sequence

from starlette.requests import ClientDisconnect, Request
from starlette.types import Scope

BODY_TIMEOUT_S = 30.0

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class BodyUnread(Exception):
    """The body was not read to its end."""


class TooLong(BodyUnread):
    """The body has more bytes than allowed."""


class TooSlow(BodyUnread):
    """The body did not arrive in time."""


class PeerLeft(BodyUnread):
    """The peer closed the connection."""


def parse_headers(scope: Scope) -> dict[str, str]:
    """Return the request's headers by lower-case name. If a name is repeated, the last value counts."""
    return {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]}


def parse_networks(cidrs: Sequence[str]) -> tuple[Network, ...]:
    """Convert CIDR strings from the configuration to IP network objects. The strings must already be validated."""
    return tuple(ipaddress.ip_network(network, strict=False) for network in cidrs)


def client_address(scope: Scope, headers: Mapping[str, str], trusted_proxies: Sequence[Network]) -> str:
    """The client's address: the TCP peer, or the last `X-Forwarded-For` address that is not a trusted proxy."""
    client = scope.get("client")
    address = str(client[0]) if client else ""
    if not _is_trusted_proxy(address, trusted_proxies):
        return address
    for hop in reversed(headers.get("x-forwarded-for", "").split(",")):
        forwarded_address = hop.strip()
        try:
            ipaddress.ip_address(forwarded_address)
        except ValueError:
            return address
        if not _is_trusted_proxy(forwarded_address, trusted_proxies):
            return forwarded_address
    return address


def _is_trusted_proxy(address: str, proxies: Sequence[Network]) -> bool:
    if not proxies:
        return False
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    return any(parsed in network for network in proxies)


async def read_body(request: Request, headers: Mapping[str, str], max_bytes: int) -> bytes:
    """Read and return the whole request body.

    Raises `TooLong` as soon as it exceeds `max_bytes`, `TooSlow` on a timeout, and `PeerLeft` on a disconnect.
    """
    declared = headers.get("content-length", "0")
    if declared.isdigit() and int(declared) > max_bytes:
        raise TooLong
    body = bytearray()
    try:
        async with asyncio.timeout(BODY_TIMEOUT_S):
            async for chunk in request.stream():
                body += chunk
                if len(body) > max_bytes:
                    raise TooLong
    except TimeoutError as error:
        raise TooSlow from error
    except ClientDisconnect as error:
        raise PeerLeft from error
    return bytes(body)
