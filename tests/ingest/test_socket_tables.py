"""An agent whose socket is in a further table of descriptors is served like any other."""

from __future__ import annotations

import os
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from garrison.config.model import InternalOptions
from garrison.ingest.socket_tables import SocketTables
from garrison.wire import control
from tests.ingest.lab import DB, WEB, Bundle, Node, running, scene
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


@asynccontextmanager
async def connect_through_tables(folder: Path) -> AsyncIterator[tuple[Node, StockAgent, StockAgent]]:
    node = Node(folder, InternalOptions(garrison_max_agents=80, garrison_admit_per_s=0))
    node.server.driver.admission.max_connections = 64
    async with running(node):
        web, db = [await StockAgent(agent).connect(node.port) for agent in (WEB, DB)]
        assert await web.hello() == await db.hello() == control.ACK
        await until(lambda: node.server.driver.intake.tables.count_sockets() == 2)
        assert node.server.max_agents() == 80
        yield node, web, db
        web.close()
        db.close()


def test_events_keepalives_and_the_end_of_a_connection_arrive(tmp_path: Path) -> None:
    async def play() -> None:
        async with connect_through_tables(tmp_path) as (node, web, db):
            lines = [b"%d" % number for number in range(1_000)]
            for _ in range(2):
                db.keepalive()
                assert await db.receive() == control.ACK
            web.send(*[b"1:a:" + line for line in lines])
            web.close()
            await until(lambda: node.lost == [WEB.id])
            assert [event.message for event in node.events] == lines
            await until(lambda: node.server.driver.intake.tables.count_sockets() == 1)

    scene(play())


def test_a_large_bundle_waits_for_an_agent_that_reads_late(tmp_path: Path) -> None:
    async def play() -> None:
        async with connect_through_tables(tmp_path) as (node, web, db):
            node.bundles[WEB.groups] = bundle = Bundle(random.Random(1).randbytes(1_000_000))
            web.keepalive()
            db.keepalive()
            assert await db.receive() == await web.receive() == control.ACK
            assert isinstance(control.decode_from_manager(await web.receive()), control.FileBegin)
            parts = []
            while (part := await web.receive()) != control.FILE_END:
                parts.append(part)
            assert b"".join(parts) == bundle.data

    scene(play())


def test_an_agent_that_is_handed_over_sees_the_end_of_the_stream_and_is_still_read(tmp_path: Path) -> None:
    async def play() -> None:
        async with connect_through_tables(tmp_path) as (node, web, _):
            node.server.hand_over_all_agents("a test")
            assert await web.receive() == control.FORCE_RECONNECT
            assert not await web.receive()
            web.send(b"1:a:late")
            await until(lambda: [event.message for event in node.events] == [b"late"])

    scene(play())


def test_a_table_keeps_no_file_of_the_process_open(tmp_path: Path) -> None:
    async def play() -> None:
        reading, writing = os.pipe2(os.O_NONBLOCK)
        async with connect_through_tables(tmp_path):
            os.close(writing)
            assert os.read(reading, 1) == b""
        os.close(reading)

    scene(play())


def test_a_kernel_that_refuses_the_tables_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    tables = SocketTables(Mock(add_table=Mock(side_effect=OSError(38, "Function not implemented"))))
    tables.start(3, Mock())
    assert not len(tables) and "Function not implemented" in tables.problem and "LimitNOFILE" in caplog.text


def test_a_connection_that_the_node_closes_gives_its_unread_events(tmp_path: Path) -> None:
    async def play() -> None:
        async with connect_through_tables(tmp_path) as (node, web, _):
            lines = [b"%d" % number for number in range(300)]
            web.send(*[b"1:a:" + line for line in lines])
            node.server.driver.handover.disconnect_if_removed_or_rekeyed(replace(WEB, key="e" * 64))
            assert await web.ended()
            await until(lambda: [event.message for event in node.events] == lines)

    scene(play())
