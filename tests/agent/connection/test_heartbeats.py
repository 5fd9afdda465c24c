"""Pings, heartbeats and the search, between our agent and our server on real sockets."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from garrison.agent.connection import client, watchdog
from garrison.config.model import InternalOptions, ServerConfig
from garrison.core.clock import SystemClock
from garrison.ingest.intake import HEARTBEAT_INTERVAL_S
from garrison.wire import control
from garrison.wire.agent_frame import encode_frame
from garrison.wire.agent_message import PING, PONG
from garrison.wire.receipts import NODE_STOPS, Agreement
from tests.agent.test_against_manager import agent_running, append, lay_out, texts
from tests.ingest.lab import DB, WEB, Node, running, scene
from tests.ingest.test_wal import journal_in
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until

HELLO = control.encode_startup("v4.14.7", wants_receipts=True, wants_heartbeats=True)


def test_a_node_with_paused_intake_still_sends_heartbeats_and_announces_its_shutdown(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, journal=journal_in(tmp_path))) as node:
            agent = await StockAgent(WEB).connect(node.port)
            agent.send(HELLO)
            assert await agent.receive() == Agreement.BOTH.value
            node.free.clear()
            agent.send(b"1:log:line")
            await until(lambda: node.server.driver.intake.paused)
            await node.clock.advance(HEARTBEAT_INTERVAL_S)
            assert await agent.receive() == PONG
            node.free.set()
        assert await agent.receive() == NODE_STOPS
        agent.close()

    scene(play())


def test_a_ping_is_answered_while_other_agents_wait_in_the_connection_admission_queue(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, InternalOptions(garrison_admit_per_s=1))) as node:
            crowd = [await StockAgent(WEB).connect(node.port) for _ in range(20)]
            for agent in crowd:
                agent.send(HELLO)
            await until(node.server.admission_queue_length)
            late = await StockAgent(DB).connect(node.port)
            late.send_raw(encode_frame(PING))
            assert await late.receive() == PONG
            for agent in (*crowd, late):
                agent.close()

    scene(play())


@pytest.mark.parametrize("protocol", ["tcp", "udp"])
def test_a_log_line_sent_to_a_stalled_node_is_resent_to_the_next_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, protocol: str
) -> None:
    monkeypatch.setattr(watchdog, "SEARCH_AFTER_S", 0.3)
    monkeypatch.setattr(client, "PROBE_STAGGER_S", 0.05)
    home, log = tmp_path / "agent", tmp_path / "app.log"
    log.touch()

    async def play() -> None:
        first, second = (
            Node(tmp_path / name, journal=journal_in(tmp_path / name), protocols=frozenset({protocol}))
            for name in ("m1", "m2")
        )
        async with running(first), running(second):
            lay_out(home, WEB, [first.port, second.port], log)
            conf = home / "etc/ossec.conf"
            conf.write_text(conf.read_text().replace("<protocol>tcp<", f"<protocol>{protocol}<"))
            async with agent_running(home):
                await until(lambda: first.events)
                if (datagrams := first.server._port.datagrams) is not None:
                    monkeypatch.setattr(datagrams, "send", lambda *_: True)
                else:
                    first.server._port.stop_accepting()
                    for peer in first.server.driver.handover.peers:
                        peer._transport.pause_reading()  # type: ignore[union-attr]
                append(log, "written during the fault")
                await until(lambda: second.write() or texts(second) == ["written during the fault"])
                await until(lambda: second.write() or not second.unwritten)
            for peer in list(first.server.driver.handover.peers):
                peer.abort()

    scene(play())


def test_find_server_skips_a_server_that_accepts_connections_but_never_responds(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "PROBE_STAGGER_S", 0.05)

    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            with socket.create_server(("127.0.0.1", 0)) as frozen:
                servers = [
                    ServerConfig(address="127.0.0.1", port=port)
                    for port in (frozen.getsockname()[1], node.port)
                ]
                server, opened = await client.find_reachable_server(servers, None, SystemClock())
                opened.close()
            assert server.port == node.port and not node.statuses

    scene(play())
