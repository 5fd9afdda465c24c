"""The tap on a real pipeline: it copies the written alerts while it is open, and nothing while it is closed."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.alerts.record import Context
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.run import Analyzer
from garrison.history.search.live import AlertBatch
from garrison.pipeline.alert_tap import AlertTap
from garrison.pipeline.events import EventPipeline
from tests.support.clock import FakeClock
from tests.support.starter import starter_program

FAILED = b"Dec 10 06:55:46 rtr sudo: eve : user NOT in sudoers ; PWD=/ ; USER=root ; COMMAND=/usr/bin/id"
QUIET = b"Dec 10 06:55:46 rtr nothing[1]: nothing that a rule knows"


def test_written_alerts_are_copied_to_the_live_stream_only_while_it_has_a_subscriber(tmp_path: Path) -> None:
    async def play() -> None:
        clock, handed = FakeClock(), list[AlertBatch]()
        sink = AlertSink(tmp_path, SinkPlan(), Context(manager_name="gate"), clock)
        analyzer = Analyzer(starter_program(), host_name=b"gate")
        pipeline = EventPipeline(analyzer, sink, lambda: clock.now().timestamp())
        tap = AlertTap(pipeline, clock, handed.append)

        async def offer(*lines: bytes) -> list[AlertBatch]:
            handed.clear()
            pipeline.submit_syslog_lines("192.0.2.7", lines)
            await clock.advance(1)
            return list(handed)

        assert await offer(FAILED) == [] and pipeline._on_alert is None
        tap.watch_alerts(0)
        tap.watch_alerts(1)
        (batch,) = await offer(FAILED, QUIET, FAILED)
        await sink.flush()
        written = (tmp_path / "alerts/alerts.json").read_bytes().splitlines()
        assert (batch.first, batch.count) == (0, 2)
        assert list(batch.lines) == written[1:]
        tap.watch_alerts(16)
        assert await offer(FAILED) == []
        tap.watch_alerts(None)
        assert await offer(FAILED) == [] and pipeline._on_alert is None
        tap.watch_alerts(0)
        (batch,) = await offer(FAILED)
        assert (batch.first, batch.count) == (2, 1)

    asyncio.run(play())
