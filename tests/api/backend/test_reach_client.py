"""Ports that are open or closed, and names that do not resolve."""

from __future__ import annotations

import socket

from garrison.api.backend.reach_client import reach
from garrison.core.rpc import plain
from tests.support.played import played


@played
async def test_the_state_of_each_port() -> None:
    with socket.create_server(("127.0.0.1", 0)) as open_one, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        ports = open_one.getsockname()[1], closed.getsockname()[1]
        found = plain(await reach("127.0.0.1", ports))
    assert found == {
        "addresses": ["127.0.0.1"],
        "ports": {str(ports[0]): "open", str(ports[1]): "refused"},
    }


@played
async def test_names_that_stand_for_nothing() -> None:
    for name in ("no.such.name.invalid", "a" * 300, "..", ""):
        assert (await reach(name, ())).ports == {}
