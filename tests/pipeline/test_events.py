"""Events become verdicts and alerts, and the channel is told when the outputs are full."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from garrison.alerts.record import Context
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.native import Arrivals
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.source import apply_ruleset_file_changes
from garrison.pipeline.events import EventPipeline
from garrison.ruleset import FOLDER
from tests.support.clock import FakeClock
from tests.support.starter import starter_program

LINE = b"Dec 10 06:55:46 rtr sshd[24200]: Failed password for root from 203.0.113.9 port 4001 ssh2"


def test_a_syslog_line_gets_its_sender_as_location(tmp_path: Path) -> None:
    async def play() -> None:
        clock = FakeClock()
        sink = AlertSink(tmp_path, SinkPlan(), Context(manager_name="gate"), clock)
        analyzer = Analyzer(starter_program(), host_name=b"gate")
        pipeline = EventPipeline(analyzer, sink, lambda: clock.now().timestamp())
        assert pipeline.submit_syslog_lines("192.0.2.7", [LINE, LINE.replace(b".9 ", b".8 ")])
        await sink.flush()
        alerts = [json.loads(line) for line in (tmp_path / "alerts/alerts.json").read_bytes().splitlines()]
        assert [alert["location"] for alert in alerts] == ["192.0.2.7"] * 2
        assert alerts[0]["agent"] == {"id": "000", "name": "gate"}
        assert alerts[0]["predecoder"]["hostname"] == "rtr"
        assert pipeline.received == pipeline.alerts == 2

    asyncio.run(play())


def test_events_that_timed_out_are_logged_once_a_minute(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    slow_rule = rb'<group name="a,"><rule id="100" level="5"><regex type="pcre2">^(a+)+\1$</regex>'
    slow_rule += b"<description>slow</description></rule></group>"
    source = apply_ruleset_file_changes(load_ruleset_from_folder(FOLDER), {"etc/rules/slow.xml": slow_rule})
    slow_line = b"a" * 5_000 + b"!"

    async def play() -> None:
        clock = FakeClock()
        sink = AlertSink(tmp_path, SinkPlan(), Context(manager_name="gate"), clock)
        analyzer = Analyzer(compile_program(source), host_name=b"gate", max_search_s=0)
        pipeline = EventPipeline(analyzer, sink, lambda: clock.now().timestamp())
        for expected in (1, 1, 1):
            pipeline.submit_syslog_lines("192.0.2.7", [slow_line])
            assert caplog.text.count("took too long") == expected
        await clock.advance(61)
        pipeline.submit_syslog_lines("192.0.2.7", [LINE])
        assert "2 events took too long" in caplog.text

    asyncio.run(play())


def test_alerts_keep_the_arrival_order_of_their_events(tmp_path: Path) -> None:
    web = b'203.0.113.%d - - [10/Dec/2026:06:55:46 +0000] "GET /a HTTP/1.1" 404 209 "-" "x"'
    lines = [web % number if number % 2 else LINE + b" %d" % number for number in range(30)]

    async def play() -> None:
        clock = FakeClock()
        sink = AlertSink(tmp_path, SinkPlan(), Context(manager_name="gate"), clock)
        analyzer = Analyzer(starter_program(), host_name=b"gate")
        pipeline = EventPipeline(analyzer, sink, lambda: clock.now().timestamp())
        pipeline.submit_syslog_lines("192.0.2.7", lines)
        await sink.flush()
        alerts = [json.loads(line) for line in (tmp_path / "alerts/alerts.json").read_bytes().splitlines()]
        assert [alert["full_log"].encode() for alert in alerts] == lines

    asyncio.run(play())


def test_undecodable_events_are_logged_with_their_source(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def play() -> None:
        clock = FakeClock()
        sink = AlertSink(tmp_path, SinkPlan(), Context(manager_name="gate"), clock)
        analyzer = Analyzer(starter_program(), host_name=b"gate")
        pipeline = EventPipeline(analyzer, sink, lambda: clock.now().timestamp())
        pipeline.submit_events(Arrivals([Arrival("f", b"[001] (pc\n1) any->EventChannel", b"{}", 1.0)] * 2))
        assert "2 events could not be decoded" in caplog.text
        assert r"(pc\x0a1) any->EventChannel: no Event" in caplog.text

    asyncio.run(play())
