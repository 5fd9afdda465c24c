"""Addresses of agents: registered ones (`any`, an address, a network) and source addresses of connections. Pure.

The normal form of IPv4 is dotted. IPv6 has eight groups of four digits in upper case, and IPv4-mapped addresses become
IPv4. Source: docs/protocol/agent-channel.md 2.3, 2.7, 3.3.
"""

from __future__ import annotations

import ipaddress
from functools import lru_cache

from garrison.core.addresses import parse_ip_address
from garrison.core.errors import PeerError

ANY = "any"

_Network = ipaddress.IPv4Network | ipaddress.IPv6Network


def normalize_source_address(address: str) -> str:
    """Return a source IP address in normal form, for comparison with registered addresses.

    Invalid text is returned unchanged.
    """
    if (parsed := parse_ip_address(address)) is None:
        return address
    return parsed.exploded.upper()


def host_identifying_ip_prefix(source: str) -> str:
    """Return the part of a normalized IP address that identifies one host: all of IPv4, but only the first 64 bits of
    IPv6.
    """
    return source[:19] if ":" in source else source


def parse_registered_address(ip: str) -> str:
    """Return an agent's registered address in normal form: `any`, an IP address, or `address/bits`.

    Raises `PeerError` for other text.
    """
    if ip == ANY:
        return ANY
    if len(ip) > 80:
        raise PeerError("address is too long")
    address, slash, mask = ip.partition("/")
    try:
        if not slash:
            ipaddress.ip_address(address)
            return normalize_source_address(address)
        network = ipaddress.ip_network(f"{address}/{mask}", strict=False)
        ipaddress.ip_address(address)
    except ValueError as error:
        raise PeerError("the text is not an address") from error
    return f"{normalize_source_address(address)}/{network.prefixlen}"


def is_single_host(ip: str) -> bool:
    """Return True if a registered address is the IP address of one host, not `any` or a network."""
    return ip != ANY and "/" not in ip


def is_single_ipv4(ip: str) -> bool:
    """Return True if a registered address is the IPv4 address of one host.

    Only agents with such an address leave out the `!id!` prefix in their messages.
    """
    return is_single_host(ip) and ":" not in ip


def is_source_address_allowed(registered: str, source: str) -> bool:
    """Return True if an agent with the registered address `registered` may connect from the normalized IP address
    `source`.
    """
    if registered == ANY:
        return True
    if "/" not in registered:
        return normalize_source_address(registered) == source
    network = _parse_network(registered)
    if network is None:
        return False
    try:
        address = ipaddress.ip_address(source)
    except ValueError:
        return False
    return address.version == network.version and address in network


@lru_cache(maxsize=4096)
def _parse_network(registered: str) -> _Network | None:
    try:
        return ipaddress.ip_network(registered, strict=False)
    except ValueError:
        return None
