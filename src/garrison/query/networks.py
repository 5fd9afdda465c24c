"""Finds the addresses of a network in texts, however they are spelled. Pure.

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
def _as_ipv6(network: str) -> ipaddress.IPv6Network:
    parsed = ipaddress.ip_network(network, strict=False)
    if isinstance(parsed, ipaddress.IPv6Network):
        return parsed
    return ipaddress.IPv6Network(f"{MAPPED_PREFIX}{parsed.network_address}/{96 + parsed.prefixlen}")


def is_network(text: str) -> bool:
    """Return True for a network or an address without a zone."""
    try:
        _as_ipv6(text)
    except ValueError:
        return False
    return "%" not in text


def is_in_network(text: object, network: str) -> bool:
    """Return True when `text` is an address in the network. Raises `ValueError` for an invalid network."""
    wanted = _as_ipv6(network)
    if not isinstance(text, str):
        return False
    try:
        if ":" in text:
            return ipaddress.IPv6Address(text) in wanted
        return wanted.prefixlen >= _MAPPED.prefixlen and ipaddress.IPv6Address(MAPPED_PREFIX + text) in wanted
    except ValueError:
        return False


def network_pattern(network: str) -> str:
    """Return a regular expression for the texts that `is_in_network` accepts, in lower case. RE2 reads it too."""
    wanted = _as_ipv6(network)
    first, last = wanted[0].packed, wanted[-1].packed
    ranges = [
        (int.from_bytes(first[at : at + 2]), int.from_bytes(last[at : at + 2])) for at in range(0, 16, 2)
    ]
    groups = [(_hex_group_pattern(low, high), low == 0) for low, high in ranges]
    dotted = r"\.".join(map(_octet_pattern, first[12:], last[12:]))
    spellings = _ipv6_spelling_patterns(groups, []) + _ipv6_spelling_patterns(groups[:6], [dotted])
    return f"(?:(?:{'|'.join(spellings)}){_ZONE}{f'|{dotted}' if wanted.subnet_of(_MAPPED) else ''})"


def _ipv6_spelling_patterns(groups: Sequence[tuple[str, bool]], tail: list[str]) -> list[str]:
    """Return the full form, and one form for each run of groups that may be zero, which `::` replaces."""
    patterns = [pattern for pattern, _ in groups] + tail
    return [":".join(patterns)] + [
        f"{':'.join(patterns[:begin])}::{':'.join(patterns[end:])}"
        for begin, end in combinations(range(len(groups) + 1), 2)
        if all(may_be_zero for _, may_be_zero in groups[begin:end])
    ]


def _hex_group_pattern(low: int, high: int) -> str:
    """Return the pattern of four hexadecimal digits, of which leading zeros may be missing."""
    if (low, high) == (0, 0xFFFF):
        return "[0-9a-f]{1,4}"
    digits = [
        "[" + "".join(f"{digit:x}" for digit in range(int(lowest, 16), int(highest, 16) + 1)) + "]"
        for lowest, highest in zip(f"{low:04x}", f"{high:04x}", strict=True)
    ]
    return "(?:" + "|".join("".join(digits[-count:]) for count in range(len(f"{low:x}"), 5)) + ")"


def _octet_pattern(low: int, high: int) -> str:
    if (low, high) == (0, 255):
        return "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
    return "(?:" + "|".join(map(str, range(low, high + 1))) + ")"
