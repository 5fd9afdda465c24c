"""The own entry and the address of a node, on a host with given interfaces and names."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from garrison.cluster.network import host_addresses
from garrison.cluster.network import placement as placement_load
from garrison.cluster.network.own_entry import choose_announced_address
from garrison.cluster.network.placement import Placement, resolve_placement_locally
from garrison.config.home import Home
from garrison.config.model import AuthConfig, ManagerConfig
from garrison.config.parse import parse_manager_config
from garrison.config.sections.checks import is_ip_address
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import ConfigError, StoreError

NAMES = {"own": ("127.0.1.1",), "a.example.org": ("192.0.2.1",), "public.example.org": ("203.0.113.1",)}
Place = Callable[..., Placement]


@pytest.fixture
def place(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Place:
    monkeypatch.setattr(
        host_addresses, "list_interface_addresses", lambda: ("127.0.0.1", "192.0.2.1", "2001:db8::1")
    )
    monkeypatch.setattr(
        host_addresses,
        "resolve_blocking",
        lambda host: (host,) if is_ip_address(host) else NAMES.get(host, ()),
    )
    monkeypatch.setattr(placement_load, "find_outbound_source_address", lambda towards: "192.0.2.1")

    def placed(nodes: str, **options: str) -> Placement:
        lines = "".join(f"<{name}>{value}</{name}>" for name, value in options.items())
        entries = "".join(f"<node>{node}</node>" for node in nodes.split())
        text = f"<ossec_config><cluster><key>{'k' * 32}</key>\n{lines}\n<nodes>{entries}</nodes></cluster></ossec_config>"
        return resolve_placement_locally(
            parse_manager_config(text, "ossec.conf").config.cluster, Home(tmp_path)
        )

    return placed


@pytest.mark.parametrize(
    ("nodes", "options", "own"),
    [
        ("192.0.2.3 192.0.2.1 192.0.2.2", {}, "192.0.2.1"),
        ("192.0.2.3 own 192.0.2.2", {}, "own"),
        ("192.0.2.3 own 192.0.2.2", {"bind_addr": "192.0.2.1"}, "own"),
        ("a.example.org", {"bind_addr": "192.0.2.1"}, "a.example.org"),
        ("2001:db8::1", {"bind_addr": "::"}, "2001:db8::1"),
        ("localhost", {}, "192.0.2.1"),
        ("localhost", {"advertised_addr": "203.0.113.1"}, "203.0.113.1"),
        ("public.example.org", {"advertised_addr": "203.0.113.1"}, "public.example.org"),
        ("127.0.0.2 127.0.0.3 127.0.0.4", {"bind_addr": "127.0.0.3"}, "127.0.0.3"),
    ],
)
def test_member_finds_its_address_in_the_nodes_list_and_advertises_it(
    place: Place, nodes: str, options: dict[str, str], own: str
) -> None:
    placement = place(nodes, **options)
    assert (placement.own, placement.address, placement.membership_problem) == (own, own, "")


def test_member_behind_nat_connects_to_its_local_nats_server_over_loopback(place: Place) -> None:
    placement = place("203.0.113.1 203.0.113.2 203.0.113.3", advertised_addr="203.0.113.2")
    assert placement.engine_addresses(placement.members) == (
        ("203.0.113.1", "127.0.0.1", "203.0.113.3"),
        "127.0.0.1",
    )


def test_worker_whose_bind_addr_is_the_master_address_is_not_treated_as_a_nats_member(place: Place) -> None:
    placement = place("192.0.2.9", node_type="worker", bind_addr="192.0.2.9")
    assert (placement.own, placement.address, placement.membership_problem) == (None, "192.0.2.1", "")


def test_a_master_missing_from_the_nodes_list_gets_a_warning_with_the_config_line_number(
    place: Place,
) -> None:
    assert "correct line 3 of" in place("192.0.2.9").membership_problem


@pytest.mark.parametrize(
    ("nodes", "options", "message"),
    [
        ("own 192.0.2.1 192.0.2.2", {}, ":3: error: own and 192.0.2.1 under <nodes> are all this host"),
        ("192.0.2.1", {"advertised_addr": "203.0.113.1"}, ":3: error: <advertised_addr> is 203.0.113.1, but"),
        (
            "192.0.2.9",
            {"bind_addr": "192.0.2.9"},
            ":2: error: <bind_addr> 192.0.2.9 is no address of this host",
        ),
        (
            "192.0.2.1",
            {"node_type": "worker"},
            ":3: error: the only entry of <nodes>, 192.0.2.1, is this worker",
        ),
        ("own", {"node_type": "worker"}, ":3: error: the only entry of <nodes>, own, is this worker"),
        ("192.0.2.9", {"node_type": "worker", "advertised_addr": "192.0.2.9"}, "is this worker itself"),
        ("own 192.0.2.2 192.0.2.3", {"bind_addr": "own"}, ":2: error: <bind_addr> own is on loopback"),
        (
            "192.0.2.1",
            {"advertised_addr": "0.0.0.0"},
            ":2: error: invalid value for element 'advertised_addr'",
        ),
    ],
)
def test_contradictory_address_settings_raise_config_error_with_the_line_number(
    place: Place, nodes: str, options: dict[str, str], message: str
) -> None:
    with pytest.raises(ConfigError, match=message):
        place(nodes, **options)


@pytest.mark.parametrize(
    ("takes_ipv6", "guessed", "announced"),
    [
        (False, "192.0.2.2", "192.0.2.2"),
        (True, "192.0.2.2", "2001:db8::2"),
        (False, "127.0.0.1", "2001:db8::2"),
    ],
)
def test_worker_connected_over_ipv6_advertises_an_address_that_accepts_agents(
    takes_ipv6: bool, guessed: str, announced: str
) -> None:
    config = ManagerConfig(auth=AuthConfig(disabled=False, ipv6=takes_ipv6))
    assert choose_announced_address(config, guessed, "2001:db8::2") == announced


def test_a_former_nats_member_missing_from_the_nodes_list_gets_a_warning_with_the_line_number(
    place: Place, tmp_path: Path
) -> None:
    members, engine = "192.0.2.7 192.0.2.8 192.0.2.9", Home(tmp_path).engine
    assert not place(members, node_type="worker").membership_problem
    (engine / "data").mkdir(parents=True)
    (engine / "layout").write_text("replicated")
    assert "correct line 3 of" in place(members, node_type="worker").membership_problem


@pytest.mark.parametrize("content", [b"", b"0123", b"\xff" * 32])
def test_a_damaged_key_of_a_single_node_is_named(tmp_path: Path, content: bytes) -> None:
    home, config = Home(tmp_path), parse_manager_config("<ossec_config/>", "ossec.conf").config
    placement_load.resolve_placement(config, home, SystemEntropy())
    (home.engine / "lone.key").write_bytes(content)
    with pytest.raises(StoreError, match=r"lone\.key"):
        placement_load.resolve_placement(config, home, SystemEntropy())
