"""Copies alerts in batches while a client watches them live. Without a client it costs one comparison for each alert."""

from __future__ import annotations

from collections.abc import Callable

from garrison.core.clock import Clock
from garrison.core.tasks import Stop, TaskSet, pause
from garrison.history.search.live import BATCH_EVERY_S, AlertBatch, BatchCollector
from garrison.pipeline.events import EventPipeline


class AlertTap:
    """The tap of one process. `hand` gets each batch."""

    def __init__(self, pipeline: EventPipeline, clock: Clock, hand: Callable[[AlertBatch], None]) -> None:
        self._pipeline = pipeline
        self._clock = clock
        self._hand = hand
        self._outflow = BatchCollector()
        self._min_level = 0
        self._task_set = TaskSet("tap")
        self._shut = Stop()
        self._shut.set()

    def turn(self, min_level: int | None) -> None:
        """Copies alerts of at least this level from now on; None stops."""
        if min_level is None:
            self._pipeline.heard_by = None
            self._shut.set()
            return
        self._min_level = min_level
        self._pipeline.heard_by = self._hear
        if self._shut.is_set():
            self._shut = Stop()
            self._outflow.take()
            self._task_set.start(self._flow(self._shut), name="flow")

    def _hear(self, level: int, line: bytes) -> None:
        if level >= self._min_level:
            self._outflow.add(level, line)

    async def _flow(self, shut: Stop) -> None:
        """Passes on the collected alerts until the tap is closed."""
        while await pause(self._clock, BATCH_EVERY_S, shut):
            if (batch := self._outflow.take()) is not None:
                self._hand(batch)
