"""Chooses the fallback manager addresses that an agent tries when its first address is unreachable. Pure.

The fallbacks are the addresses of the running nodes, with the workers before the master. Nodes that currently accept no
agents are included, because an agent keeps its configuration for years.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence

from garrison.config.sections.checks import is_ip_or_host_name
from garrison.coordination.identity.node_info import NodeInfo


def fallback_addresses(nodes: Sequence[NodeInfo], primary_address: str, port: int) -> tuple[str, ...]:
    """Return the addresses of the nodes that serve agents on `port`, except `primary_address`.

    `nodes` lists the master first; the result lists it last.
    """
    addresses = {
        normalize_address(node.address): node.address
        for node in reversed(nodes)
        if _is_usable_as_fallback(node, port)
    }
    addresses.pop(normalize_address(primary_address), None)
    return tuple(addresses.values())


def list_nodes_on_other_ports(nodes: Sequence[NodeInfo], port: int) -> list[str]:
    """Return the names of the nodes that serve agents on a different port.

    They cannot be fallbacks, because agent installers take one port for all nodes.
    """
    return [node.name for node in nodes if node.serves_agents and node.agent_port != port]


def _is_usable_as_fallback(node: NodeInfo, port: int) -> bool:
    """Return True if the node serves agents on `port` at an address that other hosts can use.

    An address with a zone (`%eth0`) works on one host only.
    """
    return (
        node.serves_agents
        and node.agent_port == port
        and is_ip_or_host_name(node.address)
        and "%" not in node.address
    )


def normalize_address(address: str) -> str:
    """Return the canonical form of an IP address or host name, for comparisons."""
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address.lower().removesuffix(".")
