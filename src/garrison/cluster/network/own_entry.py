"""Finds the entries of `<nodes>` that are this host, from its interfaces and its names. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from garrison.config.model import EVERYWHERE, ManagerConfig
from garrison.config.sections.checks import is_address, is_loopback


@dataclass(frozen=True, slots=True)
class HostView:
    """The addresses of the host's interfaces, and those of each name of its `<cluster>`; none for an unknown name."""

    interfaces: tuple[str, ...]
    resolved: Mapping[str, tuple[str, ...]]

    def is_local(self, host: str) -> bool:
        """True when `host` has an address of this host."""
        return any(is_loopback(address) or address in self.interfaces for address in self.resolved[host])

    def is_loopback(self, host: str) -> bool:
        """True when `host` has loopback addresses only."""
        return bool(self.resolved[host]) and all(map(is_loopback, self.resolved[host]))

    def are_same(self, host: str, other: str) -> bool:
        """True when both names are equal or share an address."""
        return host == other or not set(self.resolved[host]).isdisjoint(self.resolved[other])


def local_entries(members: Iterable[str], listens_on: str, view: HostView) -> list[str]:
    """Return the entries that lead to a node which listens on `listens_on`.

    Debian resolves a host's own name to 127.0.1.1. Such a name means this host, whatever address the others have for
    it. Nodes that listen on loopback share one host, so only equal addresses count there.
    """
    if listens_on in EVERYWHERE:
        return [entry for entry in members if view.is_local(entry)]
    return [
        entry
        for entry in members
        if view.are_same(entry, listens_on)
        or (not is_address(entry) and view.is_loopback(entry) and not view.is_loopback(listens_on))
    ]


def closed_ipv6_ports(config: ManagerConfig, address: str) -> str:
    """Return "fault: remedy" for a node that announces an IPv6 `address` and takes agents on IPv4 only; else empty."""
    listeners = (config.secure_remote, None if config.auth.disabled else config.auth)
    ports = [str(block.port) for block in listeners if block and not block.ipv6 and not block.local_ip]
    if ":" not in address or not ports:
        return ""
    return (
        f"its address is {address}, but port {', '.join(ports)} listens on IPv4 only: "
        "add <ipv6>yes</ipv6> to <remote> and <auth>, and restart"
    )


def announced_address(config: ManagerConfig, guessed: str, connected_from: str) -> str:
    """Return the address of the connection to the engine, unless agents reach only the `guessed` one.

    A name with addresses of both families may be reached over IPv6 by a node that takes agents on IPv4 only.
    """
    is_guess_open = not is_loopback(guessed) and not closed_ipv6_ports(config, guessed)
    return guessed if is_guess_open and closed_ipv6_ports(config, connected_from) else connected_from
