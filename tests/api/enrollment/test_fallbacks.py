"""The fallback addresses of agents."""

from __future__ import annotations

import pytest

from garrison.api.enrollment.fallbacks import fallback_addresses, list_nodes_on_other_ports
from garrison.coordination.identity.node_info import NodeInfo


def node(name: str, address: str, agent_port: int = 1514, *, serves_agents: bool = True) -> NodeInfo:
    return NodeInfo(
        name=name,
        type="worker",
        version="4.14.7",
        address=address,
        agent_port=agent_port,
        most_agents=int(serves_agents),
    )


NODES = [
    node("master", "192.0.2.1"),
    node("one", "192.0.2.2"),
    node("two", "Two.Example.org"),
    node("six", "2001:DB8::6"),
    node("elsewhere", "192.0.2.3", 2514),
    node("judge", "192.0.2.4", serves_agents=False),
]


@pytest.mark.parametrize(
    ("first", "others"),
    [
        ("siem.example.org", ("2001:DB8::6", "Two.Example.org", "192.0.2.2", "192.0.2.1")),
        ("192.0.2.2", ("2001:DB8::6", "Two.Example.org", "192.0.2.1")),
        ("two.example.org.", ("2001:DB8::6", "192.0.2.2", "192.0.2.1")),
        ("2001:0db8:0::6", ("Two.Example.org", "192.0.2.2", "192.0.2.1")),
    ],
)
def test_agent_fallback_addresses_list_every_other_node_once_with_the_master_last(
    first: str, others: tuple[str, ...]
) -> None:
    assert fallback_addresses(NODES, first, 1514) == others


def test_nodes_with_another_agent_port_are_excluded_from_fallbacks_and_reported() -> None:
    assert fallback_addresses(NODES, "x", 2514) == ("192.0.2.3",)
    assert list_nodes_on_other_ports(NODES, 1514) == ["elsewhere"]


@pytest.mark.parametrize(
    "address", ["a,b", "a b", "fe80::1%eth0", "$(id)", "'", "</address>", "", "192.0.2.300"]
)
def test_a_node_with_an_invalid_address_is_omitted_from_the_agent_fallback_addresses(address: str) -> None:
    assert fallback_addresses([node("odd", address), node("one", "192.0.2.2")], "x", 1514) == ("192.0.2.2",)


def test_an_address_shared_by_two_nodes_appears_once_in_the_agent_fallback_addresses() -> None:
    assert fallback_addresses([node("a", "192.0.2.2"), node("b", "192.0.2.2")], "x", 1514) == ("192.0.2.2",)
