"""IP addresses in their usual form. Pure."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address, ip_address


def parse_ip_address(text: str) -> IPv4Address | IPv6Address | None:
    """Return an address without its zone, and a mapped one as IPv4. Return None for other texts."""
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return address.ipv4_mapped or address if isinstance(address, IPv6Address) else address
