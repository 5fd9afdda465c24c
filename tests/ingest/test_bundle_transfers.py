"""A bundle is pushed once at a time. It is abandoned for a peer that does not read, and does not delay others."""

from __future__ import annotations

import asyncio
import hashlib
from pathlib import Path

import pytest

from garrison.agent.commands import UnpackBundle
from garrison.agent.connection.orders import ManagerMessageHandler
from garrison.agent.requests import RetryRule
from garrison.core.tasks import start_task
from garrison.ingest import bundle_transfers
from garrison.ingest.bundle_transfers import BundleTransfers
from garrison.wire import control
from garrison.wire.merged import encode_bundle
from tests.ingest.lab import WEB, Bundle, Node, running, scene
from tests.support.clock import FakeClock
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until

DATA = encode_bundle("web", [("file", b"0123456789" * 4500)])
BUNDLE = Bundle(DATA)


class Peer:
    """A peer whose send buffer a test controls."""

    def __init__(self, room: int, *, is_udp: bool = False) -> None:
        self.session, self.source, self.number, self.is_udp = self, "10.0.0.9", 1, is_udp
        self.transfer: object | None = None
        self.last_valid_at = 0.0
        self.closed = False
        self.room = room
        self.messages = self
        self.bundle_part: tuple[str, int] | None = None
        self.drained: asyncio.Future[None] = asyncio.Future()
        self.sent: list[bytes] = []

    def has_room(self) -> bool:
        return len(self.sent) < self.room

    def set_pacing(self, *, is_on: bool) -> None: ...

    def congestion_waiter(self) -> asyncio.Future[None] | None:
        return None if self.has_room() else self.drained

    def take(self, count: int) -> None:
        self.room += count
        self.drained.set_result(None)
        self.drained = asyncio.Future()

    def send(self, message: bytes) -> bool:
        assert self.has_room(), "the caller checks first"
        self.sent.append(message)
        return True


def pushed(peer: Peer) -> bytes:
    return b"".join(message for message in peer.sent if not control.is_control_message(message))


def test_a_shared_config_bundle_is_sent_to_the_agent_completely_and_in_order() -> None:
    async def play() -> None:
        peer = Peer(10_000)
        assert await BundleTransfers(FakeClock()).push_bundle(peer, "001", BUNDLE)  # type: ignore[arg-type]
        assert pushed(peer) == DATA and peer.sent[-1] == control.FILE_END and peer.transfer is None

    asyncio.run(play())


def test_slow_transfer_completes_and_is_not_repeated_after_a_late_keepalive() -> None:
    async def play() -> None:
        clock, peer = FakeClock(), Peer(20)
        transfers = BundleTransfers(clock)
        pushing = start_task(transfers.push_bundle(peer, "001", BUNDLE), name="push")  # type: ignore[arg-type]
        for room in (20, 40):
            await until(lambda room=room: len(peer.sent) == room)
            await clock.advance(bundle_transfers.MAX_STALL_S - 1)
            peer.take(20)
        assert await pushing and await transfers.push_bundle(peer, "001", BUNDLE)  # type: ignore[arg-type]
        assert pushed(peer) == DATA

    asyncio.run(play())


def test_slow_transfer_resumes_immediately_if_the_agent_missed_its_last_chunks() -> None:
    async def play() -> None:
        transfers, lost, returned = BundleTransfers(FakeClock()), Peer(20), Peer(10_000)
        pushing = start_task(transfers.push_bundle(lost, "001", BUNDLE), name="push")  # type: ignore[arg-type]
        await until(lambda: len(lost.sent) == 20)
        lost.take(10_000)
        assert await pushing
        returned.session.messages.bundle_part = BUNDLE.md5, 9000
        assert await transfers.push_bundle(returned, "001", BUNDLE)  # type: ignore[arg-type]
        assert pushed(returned) == DATA[9000:]

    asyncio.run(play())


def test_stalled_transfers_are_aborted_and_the_status_reports_the_agent(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def play() -> None:
        clock = FakeClock()
        transfers = BundleTransfers(clock)
        for _ in range(bundle_transfers.MIN_ATTEMPTS_TO_REPORT):
            assert not transfers.problems(clock.monotonic())
            pushing = start_task(transfers.push_bundle(Peer(0), "001", BUNDLE), name="push")  # type: ignore[arg-type]
            await clock.advance(bundle_transfers.MAX_STALL_S + 1)
            assert not await pushing
        assert "(1246)" in caplog.text and "agents 001" in transfers.problems(clock.monotonic())[0]
        transfers.confirm_delivery("001")
        assert not transfers.problems(clock.monotonic())

    asyncio.run(play())


def test_transfer_to_a_garrison_agent_resumes_at_its_offset_after_a_reconnect(tmp_path: Path) -> None:
    async def play() -> None:
        orders = ManagerMessageHandler()
        orders.handle_control_message(control.FileBegin(BUNDLE.md5, "merged.mg"))
        orders.receive_pushed_file_chunk(DATA[:9000])
        async with running(Node(tmp_path)) as node:
            node.bundles[("web",)] = BUNDLE
            agent = await StockAgent(WEB).connect(node.port)
            agent.send(
                control.encode_startup("v4.14.7", bundle_part=orders.transfer.partial_bundle_md5_and_size)
            )
            assert await agent.receive() == control.ACK
            orders.reset_for_new_connection(RetryRule(), is_udp=False)
            agent.keepalive()
            rest = b""
            while (message := await agent.receive()) != control.FILE_END:
                if control.is_control_message(message):
                    orders.handle_control_message(control.decode_from_manager(message))
                else:
                    rest += message
                    orders.receive_pushed_file_chunk(message)
            assert rest == DATA[9000:] and orders.handle_control_message(control.FileEnd()) == [
                UnpackBundle(DATA)
            ]

    scene(play())


def test_keepalive_during_a_transfer_does_not_start_a_second_transfer(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            node.bundles[("web",)] = BUNDLE
            agent = await StockAgent(WEB).connect(node.port)
            await agent.hello()
            for _ in range(3):
                agent.keepalive()
            received: list[bytes] = []
            while control.FILE_END not in received:
                received.append(await agent.receive())
            agent.keepalive(hashlib.md5(DATA, usedforsecurity=False).hexdigest())
            received.append(await agent.receive())
            kinds = [type(control.decode_from_manager(message)) for message in received]
            assert kinds.count(control.FileBegin) == 1 and received.count(control.ACK) == 4
            assert (
                b"".join(message for message in received if not control.is_control_message(message)) == DATA
            )

    scene(play())


def test_many_transfers_do_not_block_the_event_loop() -> None:
    async def play() -> None:
        pushes = BundleTransfers(FakeClock())
        peers = [Peer(10_000) for _ in range(3 * bundle_transfers.MAX_CONCURRENT_BURSTS)]
        tasks = [start_task(pushes.push_bundle(peer, "001", BUNDLE), name="push") for peer in peers]  # type: ignore[arg-type]
        turns, max_in_a_turn, before = 0, 0, 0
        while not all(task.done() for task in tasks):
            await asyncio.sleep(0)
            now = sum(len(peer.sent) for peer in peers)
            max_in_a_turn, before, turns = max(max_in_a_turn, now - before), now, turns + 1
        assert all(pushed(peer) == DATA for peer in peers)
        chunks = bundle_transfers.BURST_CHUNKS * bundle_transfers.MAX_CONCURRENT_BURSTS
        assert max_in_a_turn <= chunks + 2 * len(peers) and turns > 10

    asyncio.run(play())
