"""Batches keep their order, whichever thread finishes first."""

from __future__ import annotations

import asyncio
import threading
from pathlib import Path
from unittest.mock import Mock

import pytest

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context
from garrison.alerts.sink import AlertSink
from garrison.analysis.event import Arrival
from garrison.analysis.native import Arrivals
from garrison.analysis.run import Analyzer
from garrison.pipeline import batch_queue
from garrison.pipeline.batch_queue import MIN_THREAD_EVENTS, BatchQueue, ThreadLimit
from garrison.pipeline.events import EventPipeline
from tests.support.clock import FakeClock
from tests.support.starter import starter_program
from tests.support.wait import until

LOGIN = b"Dec 10 10:00:00 h sshd[1]: Failed password for root from 203.0.113.%d port 22 ssh2"


def make_batch(count: int) -> Arrivals:
    return Arrivals([Arrival("1", b"[001] (h) any->log", LOGIN % (n % 3), 1e9) for n in range(count)])


def test_a_batch_waits_for_a_slower_one_before_it() -> None:
    async def play() -> None:
        turns, second_is_done, may_end = list[int](), threading.Event(), threading.Event()
        queue = BatchQueue(lambda position, _: turns.append(position), ThreadLimit(2, is_fixed=True))
        queue.submit(0, make_batch(2), lambda _: may_end.wait(60))
        queue.submit(2, make_batch(3), lambda _: second_is_done.set())
        await until(second_is_done.is_set)
        assert (turns, queue.size, queue.get_oldest_position(5)) == ([], 5, 0)
        may_end.set()
        await until(lambda: turns == [0, 2])
        assert (queue.size, queue.get_oldest_position(5)) == (0, 5)

    asyncio.run(play())


def test_a_batch_that_fails_does_not_hold_up_the_later_ones(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(batch_queue, "LOAD_PERIOD_S", 0.0)
    monkeypatch.setattr(batch_queue, "HIGH_LOAD", 0.0)

    async def play() -> None:
        turns = list[int]()
        queue = BatchQueue(lambda position, _: turns.append(position), ThreadLimit(1))
        queue.submit(0, make_batch(1), lambda _: None)
        queue.submit(1, make_batch(100), Mock(side_effect=RuntimeError("a bug")))
        queue.submit(101, make_batch(1), lambda _: None)
        await until(lambda: turns == [0, 101], within_s=10)

    asyncio.run(play())
    assert "a bug" in caplog.text


def test_a_full_queue_makes_the_sender_wait() -> None:
    async def play() -> None:
        queue = BatchQueue(lambda *_: None, ThreadLimit(1, is_fixed=True))
        for position in range(0, 10_000, 500):
            queue.submit(position, make_batch(500), lambda _: None)
            assert 0 < queue.size <= 3 * batch_queue.MAX_QUEUED_EVENTS_PER_THREAD + 500

    asyncio.run(play())


@pytest.mark.parametrize(("high_load", "threaded"), [(0.0, [MIN_THREAD_EVENTS]), (2.0, [])])
def test_threads_get_only_large_batches_of_a_busy_node(
    monkeypatch: pytest.MonkeyPatch, high_load: float, threaded: list[int]
) -> None:
    monkeypatch.setattr(batch_queue, "LOAD_PERIOD_S", 0.0)
    monkeypatch.setattr(batch_queue, "HIGH_LOAD", high_load)

    async def play() -> None:
        turns, sizes = list[int](), list[int]()
        queue = BatchQueue(lambda position, _: turns.append(position), ThreadLimit(2))
        for position, count in enumerate([100, MIN_THREAD_EVENTS, 1]):
            queue.submit(position, make_batch(count), lambda batch: sizes.append(len(batch)))
        queue.drain()
        assert (turns, sizes) == ([0, 1, 2], threaded)

    asyncio.run(play())


def test_the_event_loop_judges_a_batch_itself_while_the_threads_are_behind(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(batch_queue, "LOAD_PERIOD_S", 0.0)
    monkeypatch.setattr(batch_queue, "HIGH_LOAD", 0.0)
    size = batch_queue.MAX_QUEUED_EVENTS_PER_THREAD

    async def play() -> None:
        turns, may_end = list[int](), threading.Event()
        work_ahead = Mock(side_effect=lambda _: may_end.wait(60))
        queue = BatchQueue(lambda position, _: turns.append(position), ThreadLimit(1))
        for position, count in enumerate([1, size, size, size]):
            queue.submit(position, make_batch(count), work_ahead)
        may_end.set()
        queue.drain()
        assert (turns, work_ahead.call_count) == ([0, 1, 2, 3], 2)

    asyncio.run(play())


def test_threads_change_no_byte_of_the_alerts_and_delay_the_receipts(tmp_path: Path) -> None:
    async def play(threads: int) -> bytes:
        logs, written = tmp_path / str(threads), list[int]()
        sink = AlertSink(logs, SinkPlan(), Context(manager_name="m"), FakeClock())
        analyzer, limit = Analyzer(starter_program(), host_name=b"m"), ThreadLimit(threads, is_fixed=True)
        pipeline = EventPipeline(analyzer, sink, lambda: 1e9, on_written=written.append, threads=limit)
        for _ in range(10):
            pipeline.submit_events(make_batch(30))
        assert not written and pipeline.backlog == (300 if threads else 0)
        await pipeline.wait_for_backlog()
        await sink.flush()
        assert written == [300]
        return (logs / "alerts/alerts.json").read_bytes()

    assert asyncio.run(play(3)) == asyncio.run(play(0)) != b""
