"""Sockets that are read together: fair shares, and no loss or delay when a connection ends between two polls."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path

import pytest

from garrison.ingest import intake, read_poller
from garrison.ingest.read_poller import ReadPoller
from garrison.wire import control
from tests.ingest.lab import WEB, Node, running, scene
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


class Pair:
    """A connection that the poller reads, with the socket of its sender."""

    def __init__(self, poller: ReadPoller[Pair], stack: ExitStack) -> None:
        self.sender, self._receiver = map(stack.enter_context, socket.socketpair())
        self._poller, self.is_closed = poller, False
        self._receiver.setblocking(False)
        poller.add(self._receiver.fileno(), self)

    def close(self) -> None:
        self._poller.remove(self._receiver.fileno())
        self.is_closed = True


def test_flooding_sockets_share_a_poll_with_a_quiet_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read_poller, "MAX_POLLED_BYTES", 40_000)

    async def play() -> None:
        reads: list[tuple[Pair, bytes]] = []
        poller: ReadPoller[Pair] = ReadPoller(reads.extend)
        with ExitStack() as stack:
            stack.callback(poller.close)
            *floods, quiet = [Pair(poller, stack) for _ in range(4)]
            for flood in floods:
                flood.sender.sendall(bytes(50_000))
            quiet.sender.sendall(b"last words")
            quiet.sender.close()
            assert poller.poll() and [len(data) for _, data in reads] == [10_000] * 3 + [10]
            assert poller.poll() and quiet.is_closed and not any(flood.is_closed for flood in floods)

    scene(play())


def test_data_that_arrives_at_a_muted_poller_is_read_when_it_is_unmuted() -> None:
    async def play() -> None:
        reads: list[tuple[Pair, bytes]] = []
        poller: ReadPoller[Pair] = ReadPoller(reads.extend)
        with ExitStack() as stack:
            stack.callback(poller.close)
            pair = Pair(poller, stack)
            poller.set_muted(True)
            pair.sender.sendall(b"early")
            for _ in range(5):
                await asyncio.sleep(0)
            assert reads == []
            poller.set_muted(False)
            await until(lambda: reads == [(pair, b"early")])

    scene(play())


@asynccontextmanager
async def connect_to_muted_node(folder: Path) -> AsyncIterator[tuple[Node, StockAgent]]:
    """Yield a node that reads no socket by itself, as between two batches under load."""
    async with running(Node(folder)) as node:
        agent = await StockAgent(WEB).connect(node.port)
        assert await agent.hello() == control.ACK
        agent.send(b"1:a:first")
        await until(lambda: len(node.events) == 1)
        node.server.driver.intake.poller.set_muted(True)
        yield node, agent


def test_a_connection_that_the_node_closes_between_two_polls_loses_no_event(tmp_path: Path) -> None:
    async def play() -> None:
        async with connect_to_muted_node(tmp_path) as (node, agent):
            agent.send(b"1:a:unread")
            (peer,) = node.server.driver.handover.peers
            peer.close()
            assert [event.message for event in node.events] == [b"first", b"unread"]

    scene(play())


def test_an_agent_that_reconnects_between_two_polls_needs_no_check_of_its_old_connection(
    tmp_path: Path,
) -> None:
    async def play() -> None:
        async with connect_to_muted_node(tmp_path) as (node, agent):
            agent.send(b"1:a:unread")
            agent.close()
            again = await StockAgent(WEB).connect(node.port)
            assert await again.hello() == control.ACK  # a check would wait for the clock, which stands still
            await until(lambda: [event.message for event in node.events] == [b"first", b"unread"])

    scene(play())


def test_a_busy_batch_mutes_the_poller_until_a_quiet_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(intake, "MIN_BUSY_READS", 1)
    states: list[bool] = []
    set_muted = ReadPoller.set_muted
    monkeypatch.setattr(
        ReadPoller, "set_muted", lambda self, is_on: (states.append(is_on), set_muted(self, is_on))
    )

    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            agent = await StockAgent(WEB).connect(node.port)
            assert await agent.hello() == control.ACK
            for count in (1, 2):
                agent.send(b"1:a:event")
                await until(lambda count=count: states == [True, False] * count)
            assert len(node.events) == 2

    scene(play())


@pytest.mark.parametrize(
    ("high_load", "batch_s"), [(-1.0, intake.LOADED_BATCH_S), (1e9, intake.READ_BATCH_S)]
)
def test_a_batch_whose_work_fills_its_time_is_followed_by_a_longer_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, high_load: float, batch_s: float
) -> None:
    monkeypatch.setattr(intake, "MIN_BUSY_READS", 1)
    monkeypatch.setattr(intake, "HIGH_LOAD", high_load)
    lengths_s: list[float] = []
    begin_batch = intake.EventIntake._begin_batch
    monkeypatch.setattr(
        intake.EventIntake,
        "_begin_batch",
        lambda self, left_s: (lengths_s.append(self._batch_s), begin_batch(self, left_s)),
    )

    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            agent = await StockAgent(WEB).connect(node.port)
            assert await agent.hello() == control.ACK
            agent.send(b"1:a:event")
            await until(lambda: lengths_s == [intake.READ_BATCH_S, batch_s])

    scene(play())
