"""Copies alerts in batches to clients that watch them live.

While no client watches, the only cost is one comparison for each alert.
"""

from __future__ import annotations

from collections.abc import Callable

from garrison.core.clock import Clock
from garrison.core.tasks import Stop, TaskSet, sleep_or_stop
from garrison.history.search.live import BATCH_INTERVAL_S, AlertBatch, BatchCollector
from garrison.pipeline.events import EventPipeline


class AlertTap:
    """Copies this process's alerts to live viewers. `on_alerts` gets each batch of alerts."""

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
        """Start passing alerts of at least `min_level` to the `on_alerts` callback.

        If `min_level` is None, stop passing alerts.
        """
        if min_level is None:
            self._pipeline.set_alert_listener(None)
            self._closed.set()
            return
        self._min_level = min_level
        self._pipeline.set_alert_listener(self._collect_alert)
        if self._closed.is_set():
            self._closed = Stop()
            self._collector.pop_batch()
            self._task_set.start(self._send_batches_until_closed(self._closed), name="batches")

    def _collect_alert(self, level: int, line: bytes) -> None:
        if level >= self._min_level:
            self._collector.add(level, line)

    async def _send_batches_until_closed(self, closed: Stop) -> None:
        while await sleep_or_stop(self._clock, BATCH_INTERVAL_S, closed):
            if (batch := self._collector.pop_batch()) is not None:
                self._on_alerts(batch)
