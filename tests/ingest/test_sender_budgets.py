"""A sender over its budget waits alone, loses nothing over TCP, and is named."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.cluster.status.losses import RecentLosses
from garrison.config.model import EpsLimit, InternalOptions
from garrison.config.parse import parse_manager_config
from garrison.core.tasks import Stop, start_task
from garrison.ingest.sender_budgets import BURST_S, STATUS_RETENTION_S, make_node_rate_limit
from garrison.ingest.syslog_server import SyslogServer
from garrison.wire import control
from tests.ingest.lab import DB, WEB, Node, running, scene
from tests.ingest.test_syslog_server import Sink, config, datagram, sender
from tests.ingest.test_wal import journal_in, left
from tests.support.clock import FakeClock
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until

LONG = b"1:log:" + b"a" * 50_000
OPTIONS = InternalOptions(garrison_admit_per_s=0, garrison_agent_kb_per_s=100)
BURST = int(BURST_S * (100 << 10) / len(LONG))


async def advance_until(node: Node, count: int) -> float:
    """Return the seconds on the node's clock until it has this many events."""
    began = node.clock.monotonic()

    async def is_done() -> bool:
        await node.clock.advance(1)
        node.write()
        return node.count >= count

    await until(is_done)
    return node.clock.monotonic() - began


def test_agent_sending_long_compressible_lines_is_throttled_without_delaying_others(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, OPTIONS, journal)) as node:
            web, db = [await StockAgent(agent).connect(node.port) for agent in (WEB, DB)]
            assert await web.hello() == await db.hello() == control.ACK
            web.send(*[LONG] * 200)
            await until(lambda: node.server.intake_report().problems)
            db.send(b"1:log:ordinary")
            await until(lambda: node.events[-1].message == b"ordinary")
            assert BURST <= node.count <= BURST + 10
            assert "it slows down agent 001 (web01)" in node.server.intake_report().problems[0]
            await until(lambda: node.write() or journal.unreleased_bytes == 0)
            assert len(left(tmp_path)) == 200 - (node.count - 2), (
                "the waiting lines are kept apart from the others"
            )
            assert await advance_until(node, 202) >= (200 - BURST - 10) * len(LONG) / (100 << 10)
            alerts = [event.message for event in node.events if event.location.endswith(b"->wazuh-remoted")]
            assert alerts == [b"ossec: Sender over budget: 'agent 001 (web01)'."]
            await until(lambda: node.write() or not left(tmp_path))
            await node.clock.advance(STATUS_RETENTION_S + 10)
            assert not node.server.intake_report().problems and node.server.intake_report().waits
            web.close()
            db.close()

    journal = journal_in(tmp_path)
    scene(play())


def test_events_delayed_by_the_rate_limit_are_all_processed_before_the_node_stops(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path, OPTIONS)) as node:
            web = await StockAgent(WEB).connect(node.port)
            await web.hello()
            web.send(*[LONG] * 100)
            await until(lambda: node.server.intake_report().problems)
            web.close()
        assert node.count == 101

    scene(play())


def test_global_eps_limit_of_a_wazuh_config_throttles_all_agents(tmp_path: Path) -> None:
    limits = "<limits><eps><maximum>50</maximum><timeframe>4</timeframe></eps></limits>"
    parsed = parse_manager_config(f"<ossec_config><global>{limits}</global></ossec_config>")
    assert parsed.config.global_.eps == EpsLimit(maximum=50, timeframe_s=4) and not parsed.warnings

    async def play() -> None:
        async with running(
            Node(tmp_path, node_budget=make_node_rate_limit(parsed.config.global_.eps))
        ) as node:
            agents = [await StockAgent(agent).connect(node.port) for agent in (WEB, DB)]
            for agent in agents:
                await agent.hello()
                agent.send(*[b"1:log:line"] * 1000)
            await until(lambda: node.server.intake_report().waits == 2)
            assert node.count <= 200 + 2 * 128 and "<limits><eps>" in node.server.intake_report().problems[0]
            assert await advance_until(node, 2000) >= (2000 - 200 - 2 * 128) / 50
            assert node.count == 2000
            for agent in agents:
                agent.close()

    scene(play())


def test_syslog_above_the_rate_limit_is_delayed_on_tcp_and_dropped_and_counted_on_udp() -> None:
    async def play() -> None:
        clock, sink, settings, stop = FakeClock(), Sink(), config(), Stop()
        server = SyslogServer(settings, InternalOptions(garrison_syslog_eps=1), sink, clock)
        serving = start_task(server.run(stop), name="syslog")
        await server.listening.wait()
        writer = await sender("127.0.0.5", settings.port)
        writer.write(b"<13>line\n" * 40 + b"<13>cut in")
        await until(lambda: len(sink.lines) == 41)
        assert sink.lines[-1] == ("127.0.0.5", b"ossec: Sender over budget: 'syslog sender 127.0.0.5'.")
        writer.write(b" two\n")
        datagram("127.0.0.5", settings.port, b"<13>dropped")
        datagram("127.0.0.6", settings.port, b"<13>other")
        await until(lambda: sink.lines[-1][1].endswith(b"other"))
        await clock.advance(5)
        assert len(sink.lines) == 42 and server.intake_report().dropped["syslog_over_budget"] == 1
        assert (
            RecentLosses()
            .update_and_list_problems(server.intake_report().dropped, 0)[0]
            .startswith("1 syslog messages over UDP")
        )
        await clock.advance(5.5)
        await until(lambda: sink.lines[-1][1].endswith(b"cut in two"))
        writer.close()
        stop.set()
        await serving

    asyncio.run(play())


def test_events_of_short_connections_are_charged_to_their_agent(tmp_path: Path) -> None:
    async def play() -> None:
        options = InternalOptions(garrison_admit_per_s=0, garrison_agent_eps=1000)
        async with running(Node(tmp_path, options)) as node:
            web = await StockAgent(WEB).connect(node.port)
            await web.hello()
            for count in range(1, 11):
                web.send(b"1:log:line")
                await until(lambda count=count: node.count == count)
            web.close()
            await until(lambda: node.lost)
            budgets = node.server.driver.intake.budgets
            wait_s = budgets.seconds_until_within_budget(WEB.id, node.clock.monotonic())
            assert wait_s == pytest.approx(10 / 1000 - BURST_S)

    scene(play())
