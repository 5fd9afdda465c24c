"""A listening socket with real connections: it hands them on with their first byte."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from garrison.core.listener import PortListener
from garrison.core.tasks import start_task
from tests.support.wait import until


class Receiver:
    """Receives the connections of the listener."""

    def __init__(self, max_silent: int, silent_s: float) -> None:
        self.socket = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.socket.setblocking(False)
        self.handed_on: list[tuple[socket.socket, str]] = []
        self.listener = PortListener(self.socket, self.take, max_silent=max_silent, silent_timeout_s=silent_s)

    def take(self, connection: socket.socket, source: str) -> None:
        self.handed_on.append((connection, source))

    async def connect(self, source: str = "127.0.0.1") -> socket.socket:
        connection = socket.socket()
        connection.setblocking(False)
        connection.bind((source, 0))
        await asyncio.get_running_loop().sock_connect(connection, self.socket.getsockname())
        return connection


@asynccontextmanager
async def open_receiver(max_silent: int = 100, silent_s: float = 60.0) -> AsyncIterator[Receiver]:
    receiver = Receiver(max_silent, silent_s)
    running = start_task(receiver.listener.run(), name="listener")
    try:
        yield receiver
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
        receiver.socket.close()
        for connection, _ in receiver.handed_on:
            connection.close()


async def is_closed(connection: socket.socket) -> bool:
    return await asyncio.get_running_loop().sock_recv(connection, 10) == b""


def test_listener_passes_a_connection_to_its_handler_when_data_arrives_and_leaves_data_unread() -> None:
    async def scene() -> None:
        async with open_receiver() as receiver:
            early, late = await receiver.connect(), await receiver.connect("127.0.0.2")
            await until(lambda: receiver.listener.silent_count == 2)
            late.sendall(b"hello")
            await until(lambda: len(receiver.handed_on) == 1)
            connection, source = receiver.handed_on[0]
            assert source == "127.0.0.2" and connection.recv(10) == b"hello"
            assert receiver.listener.silent_count == 1
            early.close()
            await until(lambda: receiver.listener.silent_count == 0)
            assert len(receiver.handed_on) == 1, "a health check is nobody's business"
            late.close()

    asyncio.run(scene())


def test_flood_of_idle_connections_evicts_the_oldest_from_the_flooding_source() -> None:
    async def scene() -> None:
        async with open_receiver(max_silent=20) as receiver:
            other = await receiver.connect("127.0.0.9")
            await until(lambda: receiver.listener.silent_count == 1)
            crowd = [await receiver.connect("127.0.0.2") for _ in range(40)]
            assert await is_closed(crowd[0])
            await until(lambda: receiver.listener.silent_count == 20)
            other.sendall(b"x")
            await until(lambda: len(receiver.handed_on) == 1)
            for connection in (other, *crowd):
                connection.close()

    asyncio.run(scene())


def test_a_silent_connection_is_closed_after_a_timeout() -> None:
    async def scene() -> None:
        async with open_receiver(silent_s=0.0) as receiver:
            connection = await receiver.connect()
            assert await is_closed(connection)
            connection.close()

    asyncio.run(scene())
