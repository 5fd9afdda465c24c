"""A slowed stock agent keeps its connection. If it connects again, its backlog arrives or its loss is reported."""

from __future__ import annotations

import itertools
import random
import shutil
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import uvloop

from garrison.cluster.status.losses import RecentLosses
from garrison.config.home import Home
from garrison.config.model import InternalOptions, WalMode
from garrison.core.limits.budget import Budget
from garrison.core.tasks import start_task
from garrison.ingest.admission import REFUSAL_BACKLOG
from garrison.ingest.read_ahead import CAUGHT_UP_S
from garrison.ingest.wal import journal_folder
from garrison.wire import control
from garrison.wire.agent_frame import encode_frame
from tests.ingest.lab import WEB, Node, running
from tests.ingest.test_bundle_transfers import BUNDLE
from tests.ingest.test_wal import journal_in, left
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until

pytestmark = pytest.mark.invariant

LINES = [b"%d %b" % (n, random.Random(n).randbytes(600).hex().encode()) for n in range(1000)]
"""More than one read takes."""


def make_node(folder: Path, mode: int = WalMode.DISK, **options: int) -> Node:
    """Return a node that takes 128 events, and then none for two minutes."""
    internal = InternalOptions(garrison_admit_per_s=0, **options)
    node = Node(folder, internal, journal_in(folder, mode), Budget(1, 0, 1))
    node.server.driver.admission.max_connections = 64  # so that 80 agents need further tables
    return node


async def tick_until(node: Node, condition: Callable[[], object]) -> None:
    async def tick() -> bool:
        await node.clock.advance(1)
        return bool(condition())

    await until(tick)


@asynccontextmanager
async def flooded(node: Node) -> AsyncIterator[StockAgent]:
    async with running(node):
        agent = await StockAgent(WEB).connect(node.port)
        assert await agent.hello() == control.ACK
        tables = node.server.driver.intake.tables
        await until(lambda: tables.count_sockets() or not len(tables))
        agent.send(*[b"1:a:" + line for line in LINES])
        await until(lambda: node.events)
        await node.clock.advance(3)
        yield agent
        agent.writer.transport.abort()


async def read_all_ahead(node: Node, agent: StockAgent) -> None:
    await tick_until(node, agent.is_all_delivered)
    await node.clock.advance(1)


async def reset(agent: StockAgent) -> None:
    """End the connection as a kernel does when a closed socket has unread data."""
    agent.writer.get_extra_info("socket").setsockopt(
        socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
    )
    agent.writer.transport.abort()
    await agent.writer.wait_closed()


async def greet(node: Node) -> tuple[StockAgent, bytes]:
    agent = await StockAgent(WEB).connect(node.port)
    hello = start_task(agent.hello(), name="hello")
    await tick_until(node, hello.done)
    return agent, hello.result()


def list_losses(node: Node) -> list[str]:
    return RecentLosses().update_and_list_problems(node.server.intake_report().dropped, 0)


def test_a_slowed_agent_is_answered_unasked_and_a_copy_of_its_key_is_refused(tmp_path: Path) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path)) as agent:
            for _ in range(7):
                agent.send(b"1:a:more")
                await node.clock.advance(10)
                assert await agent.receive() == control.ACK
            await read_all_ahead(node, agent)
            copy = await StockAgent(WEB).connect(node.port)
            hello = start_task(copy.hello(), name="hello")
            await tick_until(node, lambda: agent.send(b"1:a:more") or hello.done())
            assert hello.result() == b"" and not node.lost

    uvloop.run(play())


@pytest.mark.parametrize("options", [{}, {"garrison_max_agents": 80}, {"remoted_verify_msg_id": 1}], ids=str)
def test_the_backlog_of_a_reset_connection_arrives_before_the_next_connection(
    tmp_path: Path, options: dict[str, int]
) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path, **options)) as old:
            await read_all_ahead(node, old)
            await reset(old)
            await node.server.send_to_agent(WEB.id, control.ACK)
            new, answer = await greet(node)
            assert answer == control.ACK and node.count < len(LINES), "the limit still holds"
            new.send(b"1:a:new")
            node.server.driver.intake.disable_rate_limits()
            await until(lambda: node.count > len(LINES))
            assert [event.message for event in node.events] == [*LINES, b"new"]
            await until(lambda: len(node.server.driver.handover.peers) == 1)
            assert not list_losses(node) and not node.server.driver.intake.read_ahead.size_bytes
            new.close()

    uvloop.run(play())


def test_another_node_may_take_an_agent_whose_backlog_is_still_here(tmp_path: Path) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path)) as old:
            await read_all_ahead(node, old)
            await reset(old)
            await until(lambda: node.server.release_agent(WEB.id))
            assert node.count < len(LINES)
            assert node.server.count_draining_connections() == 1, "the node is not drained yet"
        assert node.count == len(LINES) and not node.server.count_draining_connections()

    uvloop.run(play())


@pytest.mark.parametrize("missing", [0, 3])
def test_beyond_the_bound_a_connection_is_read_in_silence_and_a_gap_is_counted(
    tmp_path: Path, missing: int, caplog: pytest.LogCaptureFixture
) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path, garrison_read_ahead_mb=0)) as old:
            peer = node.server.driver.connections.get_connection(WEB.id)
            await tick_until(node, lambda: peer.is_muted)
            order = control.encode_active_response(b"{}")
            assert await node.server.send_to_agent(WEB.id, order)
            while (message := await old.receive()) == control.ACK:
                pass
            assert message == order
            await node.clock.advance(70)
            old.keepalive()
            for _ in range(missing):
                old.seal(b"1:a:its send timed out")
            old.writer.write_eof()
            assert (await greet(node))[1] == control.encode_handshake_error(REFUSAL_BACKLOG)
            node.server.driver.intake.disable_rate_limits()
            assert await old.receive() == b""
            await until(lambda: not node.server.driver.handover.peers)
            assert [event.message for event in node.events] == LINES
            assert [text[:9] for text in list_losses(node)] == (["1 connect", "3 message"] if missing else [])
            assert ("up to 3 messages are lost" in caplog.text) == bool(missing)
            new, answer = await greet(node)
            assert answer == control.ACK
            new.close()

    uvloop.run(play())


def test_a_backlog_that_ends_inside_a_message_is_reported(tmp_path: Path) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path)) as agent:
            agent.send_raw(encode_frame(agent.seal(b"1:a:cut"))[:-5])
            await read_all_ahead(node, agent)
        assert node.count == len(LINES) and list_losses(node)[0].startswith("1 connections of slowed agents")

    uvloop.run(play())


def test_the_backlog_of_a_removed_agent_is_not_processed(tmp_path: Path) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path)) as old:
            await read_all_ahead(node, old)
            await reset(old)
            await until(lambda: node.server.release_agent(WEB.id))
            node.server.on_agent_changed(replace(WEB, removed=True))
            count = node.count
        assert node.count == count < len(LINES) and list_losses(node)

    uvloop.run(play())


@pytest.mark.long
def test_a_node_that_stops_on_a_hanging_disk_leaves_the_backlog_to_its_next_start(tmp_path: Path) -> None:
    async def play() -> None:
        node = make_node(tmp_path)
        node.free.clear()
        async with flooded(node) as agent:
            await read_all_ahead(node, agent)
        assert node.count < len(LINES) == len(set(left(tmp_path))) and not list_losses(node)

    uvloop.run(play())


@pytest.mark.parametrize("is_writable", [False, True])
def test_a_backlog_is_saved_on_the_disk_beside_a_log_in_memory_or_counts_as_unsaved(
    tmp_path: Path, is_writable: bool
) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path, WalMode.MEMORY)) as agent:
            await read_all_ahead(node, agent)
            if not is_writable:
                Home(tmp_path).queue.mkdir(exist_ok=True)
                Home(tmp_path).event_journal.touch()
            node.server.driver.intake.save_read_ahead()
            assert (
                bool(left(tmp_path)) == is_writable != node.server.driver.intake.read_ahead.has_unsaved_data
            )

    try:
        uvloop.run(play())
    finally:
        shutil.rmtree(journal_folder(Home(tmp_path), WalMode.MEMORY), ignore_errors=True)


def test_a_muted_connection_is_answered_again_after_it_has_caught_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def play() -> None:
        async with flooded(node := make_node(tmp_path, garrison_read_ahead_mb=0)):
            intake, peer = node.server.driver.intake, node.server.driver.connections.get_connection(WEB.id)
            await tick_until(node, lambda: peer.is_muted)
            began, ticks = node.clock.monotonic(), itertools.count()
            with monkeypatch.context() as patch:  # a real clock advances during a read
                patch.setattr(node.server.driver, "now", lambda: began + next(ticks) / 64)
                intake.read_ahead.read_connection(peer)
            intake.disable_rate_limits()
            await until(lambda: node.count == len(LINES))
            for delay_s in (CAUGHT_UP_S, CAUGHT_UP_S + 1):
                intake.read_ahead.visit_connections([], began + delay_s, has_progress=True)
            assert not peer.is_muted and peer not in intake.read_ahead

    uvloop.run(play())


@pytest.mark.parametrize("is_muted", [False, True])
def test_the_old_keepalives_of_a_slowed_agent_repeat_no_transfer_of_group_files(
    tmp_path: Path, is_muted: bool
) -> None:
    async def play() -> None:
        async with flooded(
            node := make_node(tmp_path, garrison_read_ahead_mb=0 if is_muted else 64)
        ) as agent:
            driver, node.bundles[("web",)] = node.server.driver, BUNDLE
            peer = driver.connections.get_connection(WEB.id)
            await tick_until(node, lambda: peer in driver.intake.read_ahead and peer.is_muted == is_muted)
            driver.intake.disable_rate_limits()
            for count in range(1, 7):
                agent.keepalive()
                agent.send(b"1:a:more")
                await until(lambda count=count: node.count == len(LINES) + count and peer.transfer is None)
            assert not driver.reports.pushes.problems(node.clock.monotonic())
            await tick_until(node, lambda: peer not in driver.intake.read_ahead)
            agent.keepalive()
            while await agent.receive() not in (control.FILE_END, b""):
                pass
            assert peer.is_open

    uvloop.run(play())
