"""A request as the peer sent it: the client's address behind proxies, and a body limited in size and time."""

from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Mapping, Sequence

from starlette.requests import ClientDisconnect, Request
from starlette.types import Scope

BODY_WITHIN_S = 30.0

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
    """Header -> value, names in lower case. The last one counts when a name is repeated."""
    return {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]}


def parse_networks(words: Sequence[str]) -> tuple[Network, ...]:
    """Parse configured networks, whose format was already checked."""
    return tuple(ipaddress.ip_network(network, strict=False) for network in words)


def client_address(scope: Scope, headers: Mapping[str, str], proxies: Sequence[Network]) -> str:
    """The client's address: the TCP peer, or the last `X-Forwarded-For` address that is not a trusted proxy."""
    client = scope.get("client")
    address = str(client[0]) if client else ""
    if not _is_trusted_proxy(address, proxies):
        return address
    for hop in reversed(headers.get("x-forwarded-for", "").split(",")):
        forwarded_address = hop.strip()
        try:
            ipaddress.ip_address(forwarded_address)
        except ValueError:
            return address
        if not _is_trusted_proxy(forwarded_address, proxies):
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


async def read_body(request: Request, headers: Mapping[str, str], maximum: int) -> bytes:
    """The whole body. `TooLong` as soon as it exceeds `maximum` bytes; `TooSlow`; `PeerLeft`."""
    declared = headers.get("content-length", "0")
    if declared.isdigit() and int(declared) > maximum:
        raise TooLong
    body = bytearray()
    try:
        async with asyncio.timeout(BODY_WITHIN_S):
            async for chunk in request.stream():
                body += chunk
                if len(body) > maximum:
                    raise TooLong
    except TimeoutError as error:
        raise TooSlow from error
    except ClientDisconnect as error:
        raise PeerLeft from error
    return bytes(body)
