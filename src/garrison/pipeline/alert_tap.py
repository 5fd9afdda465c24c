"""Copies alerts in batches while a client watches them live. Without a client it costs one comparison for each alert."""

from __future__ import annotations

from collections.abc import Callable

from garrison.core.clock import Clock
from garrison.core.tasks import Stop, TaskSet, pause
from garrison.history.search.live import BATCH_EVERY_S, AlertBatch, BatchCollector
from garrison.pipeline.events import EventPipeline


class AlertTap:
    """The tap of one process. `on_alerts` gets each batch."""

    def __init__(
        self, pipeline: EventPipeline, clock: Clock, on_alerts: Callable[[AlertBatch], None]
    ) -> None:
        self._pipeline = pipeline
        self._clock = clock
        self._on_alerts = on_alerts
        self._collector = BatchCollector()
        self._min_level = 0
        self._task_set = TaskSet("tap")
        self._closed = Stop()
        self._closed.set()

    def watch_alerts(self, min_level: int | None) -> None:
        """Copies alerts of at least this level from now on; None stops."""
        if min_level is None:
            self._pipeline.set_alert_listener(None)
            self._closed.set()
            return
        self._min_level = min_level
        self._pipeline.set_alert_listener(self._collect_alert)
        if self._closed.is_set():
            self._closed = Stop()
            self._collector.take()
            self._task_set.start(self._send_batches(self._closed), name="batches")

    def _collect_alert(self, level: int, line: bytes) -> None:
        if level >= self._min_level:
            self._collector.add(level, line)

    async def _send_batches(self, closed: Stop) -> None:
        while await pause(self._clock, BATCH_EVERY_S, closed):
            if (batch := self._collector.take()) is not None:
                self._on_alerts(batch)
