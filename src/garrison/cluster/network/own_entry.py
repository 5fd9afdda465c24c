"""Finds the entries of `<nodes>` that refer to this host, from its interface addresses and resolved names. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from garrison.config.model import WILDCARD_ADDRESSES, ManagerConfig
from garrison.config.sections.checks import is_ip_address, is_loopback


@dataclass(frozen=True, slots=True)
class HostView:
    """This host's interface addresses, and the resolved addresses of each host name in `<cluster>`.

    An unresolvable name has no addresses.
    """

    interfaces: tuple[str, ...]
    resolved: Mapping[str, tuple[str, ...]]

    def is_local(self, host: str) -> bool:
        """Return True if `host` resolves to a loopback or interface address of this machine."""
        return any(is_loopback(address) or address in self.interfaces for address in self.resolved[host])

    def is_loopback(self, host: str) -> bool:
        """Return True if `host` resolves only to loopback addresses."""
        return bool(self.resolved[host]) and all(map(is_loopback, self.resolved[host]))

    def is_same_host(self, host: str, other: str) -> bool:
        """Return True if two host names are equal or resolve to a common address."""
        return host == other or not set(self.resolved[host]).isdisjoint(self.resolved[other])


def find_node_entries_of_this_host(
    members: Iterable[str], bind_address: str, host_view: HostView
) -> list[str]:
    """Return the `<nodes>` entries that refer to this host, for a node that listens on `bind_address`.

    Debian resolves a host's own name to 127.0.1.1. A name that resolves to loopback therefore counts as this host. If
    the node itself listens on loopback, several nodes share the host, so only an entry with the same address matches.
    """
    if bind_address in WILDCARD_ADDRESSES:
        return [entry for entry in members if host_view.is_local(entry)]
    return [
        entry
        for entry in members
        if host_view.is_same_host(entry, bind_address)
        or (
            not is_ip_address(entry)
            and host_view.is_loopback(entry)
            and not host_view.is_loopback(bind_address)
        )
    ]


def describe_ipv6_port_problem(config: ManagerConfig, address: str) -> str:
    """Return a "problem: remedy" text if the node announces an IPv6 `address` but listens for agents only on IPv4;
    otherwise an empty string.
    """
    listeners = (config.secure_remote, None if config.auth.disabled else config.auth)
    ports = [str(block.port) for block in listeners if block and not block.ipv6 and not block.local_ip]
    if ":" not in address or not ports:
        return ""
    return (
        f"its address is {address}, but port {', '.join(ports)} listens on IPv4 only: "
        "add <ipv6>yes</ipv6> to <remote> and <auth>, and restart"
    )


def choose_announced_address(config: ManagerConfig, guessed_address: str, source_address: str) -> str:
    """Return the address that this node advertises to the cluster.

    This is normally `source_address`, the local address of its NATS connection. It is `guessed_address` if agents can
    reach the node at that address but not at `source_address`.

    That happens when the NATS connection uses IPv6 but the node listens for agents only on IPv4.
    """
    is_guess_open = not is_loopback(guessed_address) and not describe_ipv6_port_problem(
        config, guessed_address
    )
    return (
        guessed_address
        if is_guess_open and describe_ipv6_port_problem(config, source_address)
        else source_address
    )
