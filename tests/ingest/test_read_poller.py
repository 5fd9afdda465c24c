"""Sockets that are read together: fair shares, and no loss or delay when a connection ends between two polls."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pathlib import Path

import pytest

from garrison.analysis.native import Arrivals, Channel, Reader
from garrison.ingest.protocol.agent_key import AgentKey
from garrison.ingest.protocol.message_reader import bind_channel
from garrison.ingest.read_poller import ReadPoller, Round
from garrison.wire import control
from tests.ingest.lab import WEB, Node, running, scene
from tests.ingest.protocol.test_session import Wire
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


class Pair:
    """A connection that the poller reads, with the socket of its sender."""

    def __init__(self, poller: ReadPoller[Pair], stack: ExitStack) -> None:
        self.sender, self._receiver = map(stack.enter_context, socket.socketpair())
        self._receiver.setblocking(False)
        self.channel = Channel()
        bind_channel(self.channel, WEB)
        self.channel.set_opener(AgentKey(WEB.entry).opener)
        poller.add(self._receiver.fileno(), self.channel, self)

    def send(self, *messages: bytes) -> None:
        self.sender.sendall(b"".join(map(Wire(), messages)))


@contextmanager
def open_pairs(
    count: int, on_ready: Callable[[], None] = lambda: None, threads: int = 0
) -> Iterator[tuple[ReadPoller[Pair], list[Pair]]]:
    poller: ReadPoller[Pair] = ReadPoller(Reader((10**6, 10**9), threads), on_ready)
    with ExitStack() as stack:
        stack.callback(poller.close)
        yield poller, [Pair(poller, stack) for _ in range(count)]


def read_texts(poller: ReadPoller[Pair]) -> tuple[Round, list[bytes]]:
    events = Arrivals()
    result = poller.read(0.0, 0.0, events)
    assert result is not None
    return result, [event.message for event in events.to_list()]


@pytest.mark.parametrize("threads", [0, 3])
def test_flooding_sockets_delay_a_quiet_one_only_by_one_turn_of_each(threads: int) -> None:
    async def play() -> None:
        with open_pairs(21, threads=threads) as (poller, (*floods, quiet)):
            for number, flood in enumerate(floods):
                flood.send(*[b"1:a:%d" % number] * 100)
            quiet.send(b"1:a:last words")
            quiet.sender.close()
            first, texts = read_texts(poller)
            assert first.has_more and not first.stopped
            assert texts == [b"%d" % number for number in range(11) for _ in range(100)]
            for flood in floods[:11]:
                flood.send(*[b"1:a:more"] * 100)
            _, texts = read_texts(poller)
            assert len(texts) == 901 and texts[-1] == b"last words" and b"more" not in texts
            ended = [pair for _ in range(2) for pair in poller.find_connections(read_texts(poller)[0].ended)]
            assert set(ended) == {quiet}

    scene(play())


def test_a_round_of_compressible_lines_is_bounded_by_their_opened_size() -> None:
    async def play() -> None:
        with open_pairs(40) as (poller, pairs):
            for pair in pairs:
                pair.send(*[b"1:a:" + b"x" * 60_000] * 10)
            result, texts = read_texts(poller)
            assert sum(map(len, texts)) < 5 << 20 and poller.find_connections(result.stopped) == pairs
            assert len(texts) + sum(len(pair.channel.list_envelopes()) for pair in pairs) == 400

    scene(play())


def test_a_channel_stops_before_a_message_that_needs_its_session() -> None:
    async def play() -> None:
        with open_pairs(2) as (poller, (plain, talking)):
            plain.send(b"1:a:one")
            talking.send(b"1:a:before", control.SHUTDOWN, b"1:a:behind")
            result, texts = read_texts(poller)
            assert texts == [b"one", b"before"] and poller.find_connections(result.stopped) == [talking]
            assert len(talking.channel.list_envelopes()) == 2

    scene(play())


def test_data_that_arrives_at_a_muted_poller_is_announced_when_it_is_unmuted() -> None:
    async def play() -> None:
        texts: list[bytes] = []
        with open_pairs(1, lambda: texts.extend(read_texts(poller)[1])) as (poller, (pair,)):
            poller.set_muted(True)
            pair.send(b"1:a:early")
            for _ in range(5):
                await asyncio.sleep(0)
            assert texts == []
            poller.set_muted(False)
            await until(lambda: texts == [b"early"])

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


def test_frequent_data_mutes_the_poller_until_a_round_finds_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    states: list[bool] = []
    set_muted = ReadPoller.set_muted
    monkeypatch.setattr(
        ReadPoller, "set_muted", lambda self, is_on: (states.append(is_on), set_muted(self, is_on))
    )

    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            agent = await StockAgent(WEB).connect(node.port)
            assert await agent.hello() == control.ACK
            agent.send(b"1:a:first")
            await until(lambda: node.events)
            for count in (1, 2):
                node.server.driver.intake._woken_at = float("inf")  # as if data had come a moment ago
                agent.send(b"1:a:event")
                await until(lambda count=count: states == [True, False] * count)
            assert len(node.events) == 3

    scene(play())
