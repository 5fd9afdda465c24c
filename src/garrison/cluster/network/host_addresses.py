"""Looks up this host's interface addresses and resolves host names.

All calls may block, and none sends a packet to another node.
"""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

import psutil

from garrison.cluster.network.own_entry import HostView
from garrison.config.sections.checks import is_loopback
from garrison.core.connect import resolve_blocking

LOOPBACK = "127.0.0.1"
DISTANT_ADDRESSES = ("198.51.100.1", "2001:db8:ffff::1")
"""Reserved addresses that no host has. Looking up the route to one reveals this host's outward source address."""

MAX_PARALLEL_CALLS = 64
"""Maximum number of name lookups or port probes that run in parallel."""

Item = TypeVar("Item")
Result = TypeVar("Result")


def run_in_parallel(call: Callable[[Item], Result], items: Iterable[Item]) -> dict[Item, Result]:
    """Run the blocking `call` for each distinct item in a thread pool, and return the results by item.

    One unresponsive host therefore does not delay the calls for the other hosts.
    """
    distinct = list(dict.fromkeys(items))
    with ThreadPoolExecutor(MAX_PARALLEL_CALLS) as pool:
        return dict(zip(distinct, pool.map(call, distinct), strict=True))


def resolve_interfaces_and_host_names(names: Iterable[str]) -> HostView:
    """Return this host's interface addresses, and the addresses that the given host names currently resolve to."""
    return HostView(list_interface_addresses(), run_in_parallel(resolve_blocking, names))


def list_interface_addresses() -> tuple[str, ...]:
    """Return the addresses of all interfaces, IPv4 first. A link-local address has its zone, as in `fe80::1%eth0`."""
    rows = [row for interface in psutil.net_if_addrs().values() for row in interface]
    families = (socket.AF_INET, socket.AF_INET6)
    return tuple(row.address for family in families for row in rows if row.family == family)


def find_outbound_source_address(destinations: Iterable[str] = ()) -> str:
    """Return this host's source IP address for the first destination that has a route.

    If no destination has a route, return the source address that this host uses to reach other networks.

    Without any route, return the first interface address that is neither loopback nor link-local. The last resort is
    127.0.0.1.
    """
    for target in (*destinations, *DISTANT_ADDRESSES):
        try:
            with socket.socket(
                socket.AF_INET6 if ":" in target else socket.AF_INET, socket.SOCK_DGRAM
            ) as probe:
                probe.connect((target, 9))
                return str(probe.getsockname()[0])
        except OSError:
            continue
    return next(filter(_is_routable, list_interface_addresses()), LOOPBACK)


def _is_routable(address: str) -> bool:
    return not is_loopback(address) and not ipaddress.ip_address(address).is_link_local
