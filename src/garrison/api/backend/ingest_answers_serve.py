"""Hands the events of `POST /events` to this node's analysis. Source: spec/api.md, POST /events."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from garrison.api.questions import IngestEvents
from garrison.fabric.dispatcher import handler
from garrison.ground.clock import Clock
from garrison.ground.errors import Refused
from garrison.ground.limits.rate import WindowLimit
from garrison.ground.questions import Acknowledged

MAX_UPLOADS_PER_MINUTE = 30
"""For all callers together, as in 4.x. Half refuses its clients; twice takes more of the analysis from the agents."""


class IngestPort(Protocol):
    """The analysis, in this process or in another."""

    def has_room(self) -> bool:
        """True while it takes more events."""
        ...

    def offer_lines(self, sender: str, lines: Sequence[bytes], queue: str) -> bool:
        """Take all lines, with `sender` as their location."""
        ...


class IngestAnswers:
    """Takes uploads while the analysis has room, so that they never pile up in memory."""

    def __init__(self, analysis: IngestPort, clock: Clock) -> None:
        self._analysis = analysis
        self._clock = clock
        self._limit = WindowLimit(MAX_UPLOADS_PER_MINUTE)

    @handler
    async def _ingest(self, asked: IngestEvents) -> Acknowledged:
        if not self._analysis.has_room():
            raise Refused("the analysis takes no events now; send them again later", 6005)
        if wait_s := self._limit.take("", self._clock.monotonic()):
            raise Refused(
                f"a node takes {MAX_UPLOADS_PER_MINUTE} uploads a minute; wait {int(wait_s) + 1} s", 6005
            )
        self._analysis.offer_lines("API-Webhook", [each.encode() for each in asked.events], queue="1")
        return Acknowledged()
