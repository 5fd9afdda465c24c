"""The nodes that an agent tries when its first address does not answer. Pure.

These are the addresses of the running nodes, the workers' before the master's. Nodes that take no agents now are
included, because an agent keeps its configuration for years.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence

from garrison.config.sections.checks import is_host
from garrison.coordination.identity.node_info import NodeInfo


def fallback_addresses(nodes: Sequence[NodeInfo], first: str, port: int) -> tuple[str, ...]:
    """The addresses of the nodes that serve agents on `port`, without `first`. `nodes` has the master in front."""
    addresses = {
        normalize_address(node.address): node.address for node in reversed(nodes) if _is_usable(node, port)
    }
    addresses.pop(normalize_address(first), None)
    return tuple(addresses.values())


def on_other_ports(nodes: Sequence[NodeInfo], port: int) -> list[str]:
    """Names of the nodes that serve agents on other ports, because an agent's package takes one port for all nodes."""
    return [node.name for node in nodes if node.serves_agents and node.agent_port != port]


def _is_usable(node: NodeInfo, port: int) -> bool:
    """True when other hosts can use the node's address. An address with a zone (`%eth0`) works on one host only."""
    return (
        node.serves_agents and node.agent_port == port and is_host(node.address) and "%" not in node.address
    )


def normalize_address(address: str) -> str:
    """One spelling for each address or name."""
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address.lower().removesuffix(".")
