"""Tests whether an IP address, in any spelling, belongs to a network. Pure.

An IPv4 address equals its mapped form `::ffff:192.0.2.7`, which Windows and servers with one socket write. A zone, as in
`fe80::1%eth0`, does not count. Source: RFC 4291 2.2 and 2.5.5.2.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from functools import lru_cache
from itertools import combinations

MAPPED_PREFIX = "::ffff:"
_MAPPED = ipaddress.IPv6Network("::ffff:0:0/96")
_ZONE = "(?:%[^%/]+)?"


@lru_cache(maxsize=256)
def _parse_as_ipv6_network(network: str) -> ipaddress.IPv6Network:
    parsed = ipaddress.ip_network(network, strict=False)
    if isinstance(parsed, ipaddress.IPv6Network):
        return parsed
    return ipaddress.IPv6Network(f"{MAPPED_PREFIX}{parsed.network_address}/{96 + parsed.prefixlen}")


def is_network(text: str) -> bool:
    """Return True if the text is an IP network or an IP address, without an IPv6 zone."""
    try:
        _parse_as_ipv6_network(text)
    except ValueError:
        return False
    return "%" not in text


def is_in_network(text: object, network: str) -> bool:
    """Return True when `text` is an address in the network. Raises `ValueError` for an invalid network."""
    parsed_network = _parse_as_ipv6_network(network)
    if not isinstance(text, str):
        return False
    try:
        if ":" in text:
            return ipaddress.IPv6Address(text) in parsed_network
        return (
            parsed_network.prefixlen >= _MAPPED.prefixlen
            and ipaddress.IPv6Address(MAPPED_PREFIX + text) in parsed_network
        )
    except ValueError:
        return False


def build_network_regex(network: str) -> str:
    """Return a regular expression that matches every lower-case spelling of the IP addresses in the network.

    The expression is valid in both Python and RE2.
    """
    parsed_network = _parse_as_ipv6_network(network)
    first, last = parsed_network[0].packed, parsed_network[-1].packed
    ranges = [
        (int.from_bytes(first[offset : offset + 2]), int.from_bytes(last[offset : offset + 2]))
        for offset in range(0, 16, 2)
    ]
    groups = [(_build_hex_group_range_regex(low, high), low == 0) for low, high in ranges]
    dotted = r"\.".join(map(_build_octet_range_regex, first[12:], last[12:]))
    spellings = _build_ipv6_notation_regexes(groups, []) + _build_ipv6_notation_regexes(groups[:6], [dotted])
    return f"(?:(?:{'|'.join(spellings)}){_ZONE}{f'|{dotted}' if parsed_network.subnet_of(_MAPPED) else ''})"


def _build_ipv6_notation_regexes(groups: Sequence[tuple[str, bool]], tail: list[str]) -> list[str]:
    """Return a regular expression for each way to write an IPv6 address: in full, and with each possible `::`
    abbreviation.

    Each of `groups` is a hex group's pattern and whether that group may be zero. The patterns in `tail` are appended.
    """
    patterns = [pattern for pattern, _ in groups] + tail
    return [":".join(patterns)] + [
        f"{':'.join(patterns[:begin])}::{':'.join(patterns[end:])}"
        for begin, end in combinations(range(len(groups) + 1), 2)
        if all(may_be_zero for _, may_be_zero in groups[begin:end])
    ]


def _build_hex_group_range_regex(low: int, high: int) -> str:
    """Return a regular expression for one IPv6 group from `low` to `high`, with optional leading zeros."""
    if (low, high) == (0, 0xFFFF):
        return "[0-9a-f]{1,4}"
    digits = [
        "[" + "".join(f"{digit:x}" for digit in range(int(lowest, 16), int(highest, 16) + 1)) + "]"
        for lowest, highest in zip(f"{low:04x}", f"{high:04x}", strict=True)
    ]
    return "(?:" + "|".join("".join(digits[-count:]) for count in range(len(f"{low:x}"), 5)) + ")"


def _build_octet_range_regex(low: int, high: int) -> str:
    if (low, high) == (0, 255):
        return "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
    return "(?:" + "|".join(map(str, range(low, high + 1))) + ")"
