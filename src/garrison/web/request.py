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


def headers_of(scope: Scope) -> dict[str, str]:
    """Header -> value, names in lower case. The last one counts when a name is repeated."""
    return {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]}


def networks(words: Sequence[str]) -> tuple[Network, ...]:
    """Parse configured networks, whose format was already checked."""
    return tuple(ipaddress.ip_network(each, strict=False) for each in words)


def address_of(scope: Scope, headers: Mapping[str, str], proxies: Sequence[Network]) -> str:
    """The client's address: the TCP peer, or the last `X-Forwarded-For` address that is not a trusted proxy."""
    client = scope.get("client")
    address = str(client[0]) if client else ""
    if not _is_in(address, proxies):
        return address
    for each in reversed(headers.get("x-forwarded-for", "").split(",")):
        found = each.strip()
        try:
            ipaddress.ip_address(found)
        except ValueError:
            return address
        if not _is_in(found, proxies):
            return found
    return address


def _is_in(address: str, proxies: Sequence[Network]) -> bool:
    if not proxies:
        return False
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    return any(parsed in network for network in proxies)


async def body_of(request: Request, headers: Mapping[str, str], maximum: int) -> bytes:
    """The whole body. `TooLong` as soon as it exceeds `maximum` bytes; `TooSlow`; `PeerLeft`."""
    declared = headers.get("content-length", "0")
    if declared.isdigit() and int(declared) > maximum:
        raise TooLong
    found = bytearray()
    try:
        async with asyncio.timeout(BODY_WITHIN_S):
            async for chunk in request.stream():
                found += chunk
                if len(found) > maximum:
                    raise TooLong
    except TimeoutError as error:
        raise TooSlow from error
    except ClientDisconnect as error:
        raise PeerLeft from error
    return bytes(found)
