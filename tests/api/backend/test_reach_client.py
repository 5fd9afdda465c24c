"""Ports that are open or closed, and names that do not resolve."""

from __future__ import annotations

import socket

from garrison.api.backend.reach_client import probe_tcp_ports
from garrison.core.rpc import to_json_values
from tests.support.played import played


@played
async def test_ports_are_reported_as_open_or_refused() -> None:
    with socket.create_server(("127.0.0.1", 0)) as open_one, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        ports = open_one.getsockname()[1], closed.getsockname()[1]
        found = to_json_values(await probe_tcp_ports("127.0.0.1", ports))
    assert found == {
        "addresses": ["127.0.0.1"],
        "ports": {str(ports[0]): "open", str(ports[1]): "refused"},
    }


@played
async def test_an_unresolvable_name_has_no_port_results() -> None:
    for name in ("no.such.name.invalid", "a" * 300, "..", ""):
        assert (await probe_tcp_ports(name, ())).ports == {}
