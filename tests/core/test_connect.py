"""A silent address of a name does not hide the next one."""

from __future__ import annotations

import asyncio
import socket

import pytest

from garrison.core.connect import connect_to_first_responding_address, open_blocking_socket
from tests.support.ports import free_port


def test_connect_falls_back_to_the_second_address_if_the_first_never_responds() -> None:
    async def play() -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent, socket.create_server(("127.0.0.1", 0)) as good:

            async def verify(opened: socket.socket) -> None:
                if opened.getpeername() == silent.getsockname():
                    await asyncio.Future()

            addresses = [(socket.AF_INET, server.getsockname()) for server in (silent, good)]
            with await connect_to_first_responding_address(addresses, verify=verify) as opened:
                assert opened.getpeername() == good.getsockname()

    asyncio.run(play())


def test_blocking_connect_to_a_closed_port_raises_connection_refused() -> None:
    with pytest.raises(ConnectionRefusedError):
        open_blocking_socket(("127.0.0.1", free_port()), 30)
