"""UDP agents: no connection, a new source port at each start, and addresses that can be forged."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.core.tasks import start_task
from garrison.ingest import udp_peer
from garrison.ingest.draining_connections import CLOSE_AFTER_S
from garrison.registry.model import Agent
from garrison.wire import control
from tests.ingest.lab import DB, LATE, WEB, Bundle, Node, UdpAgent, running, scene
from tests.support.peers.stock_agent import UNAME, StockAgent
from tests.support.wait import until

BOTH = frozenset({"tcp", "udp"})
STARTUP = control.encode_startup("v4.14.7")
KEEPALIVE = f"#!-{UNAME}\nx merged.mg\n".encode()


def test_udp_agents_get_pongs_acks_and_requests_like_tcp_agents(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            agent = UdpAgent(WEB, node.port)
            agent.send_raw(b"#ping")
            assert await agent.receive_raw() == b"#pong"
            agent.send_raw(b"!001!#AES:garbage.........")
            agent.send(STARTUP)
            assert await agent.receive() == control.ACK
            agent.send(b"1:a:over udp")
            await until(lambda: [event.message for event in node.events] == [b"over udp"])
            asking = start_task(node.server.send_request("001", "com", b"getconfig"), name="ask")
            question = control.decode_from_manager(await agent.receive())
            assert isinstance(question, control.AgentRequest)
            agent.send(control.encode_agent_response(question.counter, b"ack"))
            agent.send(control.encode_agent_response(question.counter, b"ok x"))
            assert await asking == b"ok x"
            assert control.decode_from_manager(await agent.receive()) == control.RequestAck(question.counter)
            agent.close()

    scene(play())


def test_restarted_agent_is_served_immediately_at_its_new_source_port(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            for _ in range(3):
                agent = UdpAgent(WEB, node.port)
                agent.send(STARTUP)
                assert await agent.receive() == control.ACK
                assert await node.server.send_to_agent("001", control.SYSCHECK_RESTART)
                assert await agent.receive() == control.SYSCHECK_RESTART
                agent.close()
            assert node.server.count_connected_agents() == 1
            assert await node.server.release_agent("001") and node.server.count_connected_agents() == 0

    scene(play())


def test_keepalive_restores_the_session_of_an_agent_after_a_node_restart(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            node.bundles[("web",)] = Bundle(b"#web\n")
            agent = UdpAgent(WEB, node.port)
            agent.send(KEEPALIVE)
            assert await agent.receive() == control.ACK
            assert isinstance(control.decode_from_manager(await agent.receive()), control.FileBegin)
            assert await node.server.send_to_agent("001", control.SYSCHECK_RESTART)
            assert [row[0] for row in node.statuses] == ["keepalive"]
            agent.close()

    scene(play())


def test_a_live_tcp_connection_is_not_taken_over_by_a_datagram(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            first = await StockAgent(WEB).connect(node.port)
            await first.hello()
            other = UdpAgent(WEB, node.port)
            other.send(STARTUP, b"1:a:not this")
            await first.answer()
            first.send(b"1:a:but this")
            await until(lambda: [event.message for event in node.events] == [b"but this"])
            await node.clock.advance(61)
            other.send(STARTUP)
            assert await other.receive() == control.ACK and await first.receive() == b""
            again = await StockAgent(WEB).connect(node.port)
            assert await again.hello() == control.ACK
            other.close()

    scene(play())


def test_agent_connected_to_another_node_is_rejected_and_can_retry(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            node.may = False
            agent = UdpAgent(WEB, node.port)
            agent.send(STARTUP)
            await until(lambda: node.asked == ["001"])
            await node.clock.advance(5)
            await until(lambda: node.server.count_connected_agents() == 0)
            node.may = True
            agent.send(STARTUP)
            assert await agent.receive() == control.ACK
            agent.close()

    scene(play())


def test_only_authenticated_udp_peers_are_tracked_and_they_expire(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            table = node.server._port.datagrams
            assert table is not None
            good = UdpAgent(DB, node.port)
            good.send(STARTUP)
            await good.receive()
            for number in range(200):
                junk = UdpAgent(Agent(id=f"{500 + number}", name="x1", ip="any", key="e" * 64), node.port)
                junk.send(STARTUP)
                junk.send_raw(b"!002!#AES:" + bytes(32))
                junk.send_raw(b"no prefix")
                junk.close()
            good.send(b"1:a:undisturbed")
            await until(lambda: node.events)
            good.send(KEEPALIVE)
            assert await good.receive() == control.ACK
            await node.clock.advance(2)
            assert len(table) == 1
            await node.clock.advance(udp_peer.UDP_IDLE_S + 2)
            assert len(table) == 0 and node.server.count_connected_agents() == 0
            good.close()

    scene(play())


def test_datagrams_of_one_agent_from_several_ports_share_its_session(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            ports = [UdpAgent(LATE, node.port) for _ in range(4)]
            ports[0].send(STARTUP)
            lines = [b"%d" % number for number in range(100)]
            for number, line in enumerate(lines):
                ports[number % 4].send(b"1:a:" + line)
            await until(lambda: [event.message for event in node.events] == lines)
            ports[2].send(KEEPALIVE)
            assert await ports[2].receive() == control.ACK
            assert node.asked == ["777"] and node.lost == []
            assert not any(node.server.intake_report().dropped.values())

    scene(play())


@pytest.mark.parametrize("local_ip", ["0.0.0.0", "::"])
def test_response_is_sent_from_the_address_that_the_agent_sent_to(tmp_path: Path, local_ip: str) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH, local_ip=local_ip)) as node:
            agent = UdpAgent(WEB, node.port, "127.0.0.77")
            agent.send(STARTUP)
            assert await agent.receive() == control.ACK

    scene(play())


def test_proxy_header_of_the_first_datagram_also_applies_to_later_datagrams(tmp_path: Path) -> None:
    async def play() -> None:
        node = Node(tmp_path, protocols=BOTH, proxy_protocol=True, proxy_trusted=("127.0.0.1",))
        node.known["009"] = Agent(id="009", name="far", ip="10.1.2.3", key="9" * 64)
        async with running(node):
            agent = UdpAgent(node.known["009"], node.port)
            agent.send_after(b"PROXY TCP4 10.1.2.3 10.0.0.1 40000 1514\r\n", STARTUP)
            assert await agent.receive() == control.ACK
            agent.send(b"1:a:without a header")
            await until(lambda: node.events)

    scene(play())


def test_proxy_header_is_logged_when_the_proxy_protocol_is_disabled(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            UdpAgent(WEB, node.port).send_after(b"PROXY TCP4 10.1.2.3 10.0.0.1 40000 1514\r\n", STARTUP)
            await until(lambda: "PROXY protocol header of a balancer" in caplog.text)

    scene(play())


def test_draining_node_drops_datagrams_of_new_agents_and_closes_the_port_when_drained(
    tmp_path: Path,
) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, protocols=BOTH)) as node:
            served, refused = UdpAgent(WEB, node.port), UdpAgent(LATE, node.port)
            served.send(STARTUP)
            await served.receive()
            node.server.refuse_new_agents("drained")
            refused.send(STARTUP, *[b"1:a:lost"] * 9)
            await until(lambda: node.server.intake_report().dropped["refused_datagrams"] == 10)
            await node.clock.advance(2)
            served.send(KEEPALIVE)
            assert await served.receive() == control.ACK
            assert node.server.move_agent("001", 0) and await served.receive() == control.FORCE_RECONNECT
            assert await node.server.release_agent("001") and node.sent_away == ["001"]
            await node.clock.advance(CLOSE_AFTER_S + 2)
            with pytest.raises(ConnectionRefusedError):
                served.send(STARTUP)
                await served.receive()

    scene(play())
