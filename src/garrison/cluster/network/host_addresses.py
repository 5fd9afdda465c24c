"""Loads the addresses of this host and of names. All calls may block, and none sends a packet to another node."""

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
"""Addresses that no host has. The route to one shows the address with which this host reaches other networks."""

MAX_AT_ONCE = 64
"""Names or ports that are asked at the same time; the others wait."""

Item = TypeVar("Item")
Result = TypeVar("Result")


def run_in_parallel(call: Callable[[Item], Result], items: Iterable[Item]) -> dict[Item, Result]:
    """Return the result of a blocking `call` for each different item, so that a silent peer delays no other."""
    distinct = list(dict.fromkeys(items))
    with ThreadPoolExecutor(MAX_AT_ONCE) as pool:
        return dict(zip(distinct, pool.map(call, distinct), strict=True))


def load_host_view(names: Iterable[str]) -> HostView:
    """Return this host's interfaces, and the addresses that it has for `names` now."""
    return HostView(interface_addresses(), run_in_parallel(resolve_blocking, names))


def interface_addresses() -> tuple[str, ...]:
    """Return the addresses of all interfaces, IPv4 first. A link-local address has its zone, as in `fe80::1%eth0`."""
    rows = [row for interface in psutil.net_if_addrs().values() for row in interface]
    families = (socket.AF_INET, socket.AF_INET6)
    return tuple(row.address for family in families for row in rows if row.family == family)


def outward_address(towards: Iterable[str] = ()) -> str:
    """Return this host's address on the route to the first of the addresses `towards` that has one.

    Without any route it is the address of the first interface that reaches other hosts, and else 127.0.0.1.
    """
    for target in (*towards, *DISTANT_ADDRESSES):
        try:
            with socket.socket(
                socket.AF_INET6 if ":" in target else socket.AF_INET, socket.SOCK_DGRAM
            ) as probe:
                probe.connect((target, 9))
                return str(probe.getsockname()[0])
        except OSError:
            continue
    return next(filter(_is_routable, interface_addresses()), LOOPBACK)


def _is_routable(address: str) -> bool:
    return not is_loopback(address) and not ipaddress.ip_address(address).is_link_local
