"""Hands the events of `POST /events` and OTLP to this node's analysis. Source: docs/protocol/http-api.md 2.12."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

from garrison.api.rpc import IngestEvents, IngestLogs
from garrison.coordination.dispatcher import handler
from garrison.core.clock import Clock
from garrison.core.errors import Refused
from garrison.core.limits.rate import WindowLimit
from garrison.core.rpc import Acknowledged
from garrison.pipeline.event_batch import MAX_EVENTS, Event

MAX_UPLOADS_PER_MINUTE = 30
"""For all callers together, as in 4.x."""

WRITTEN_WITHIN_S = 8.0
"""Time for posted events to be written. It is shorter than the timeout of OTLP exporters."""


class IngestPort(Protocol):
    """The analysis, in this process or in another."""

    def has_room(self) -> bool:
        """True while it takes more events."""
        ...

    async def wait_for_room(self) -> None:
        """Return when it takes more events."""

    def offer_agentless(self, events: Sequence[Event]) -> bool:
        """Take all events."""
        ...

    def after_written(self, callback: Callable[[], None]) -> None:
        """Call back when all events so far are written."""


class IngestAnswers:
    """Takes uploads while the analysis has room, so that they never pile up in memory."""

    def __init__(self, analysis: IngestPort, clock: Clock) -> None:
        self._analysis = analysis
        self._clock = clock
        self._limit = WindowLimit(MAX_UPLOADS_PER_MINUTE)
        self._is_stalled = False
        """True until a late upload is written, so that its retries do not pile up."""

    @handler
    async def _ingest(self, request: IngestEvents) -> Acknowledged:
        if wait_s := self._limit.take("", self._clock.monotonic()):
            raise Refused(
                f"a node takes {MAX_UPLOADS_PER_MINUTE} uploads a minute; wait {int(wait_s) + 1} s", 6005
            )
        return await self._ingest_logs(IngestLogs([("API-Webhook", text) for text in request.events]))

    @handler
    async def _ingest_logs(self, request: IngestLogs) -> Acknowledged:
        if self._is_stalled or not self._analysis.has_room():
            raise Refused("the analysis takes no events now; send them again later", 6005)
        try:
            async with asyncio.timeout(WRITTEN_WITHIN_S):
                await self._write(request.logs)
        except TimeoutError:
            self._is_stalled = True
            self._analysis.after_written(self._resume)
            raise Refused(
                "the events are not written yet; send them again later, which may repeat them", 6005
            ) from None
        return Acknowledged()

    async def _write(self, logs: Sequence[tuple[str, str]]) -> None:
        at, written = self._clock.now().timestamp(), asyncio.Event()
        for first in range(0, len(logs), MAX_EVENTS):
            await self._analysis.wait_for_room()
            batch = logs[first : first + MAX_EVENTS]
            self._analysis.offer_agentless(
                [("1", where.encode(), text.encode(), at, b"") for where, text in batch]
            )
            await asyncio.sleep(0)  # agents get their turn
        self._analysis.after_written(written.set)
        await written.wait()

    def _resume(self) -> None:
        self._is_stalled = False
