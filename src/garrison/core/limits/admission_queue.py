"""New agents are admitted at a bounded rate, so that a fleet that returns at once does not block the others. Pure.

    first data of a connection ──enter──▶ admitted at once, or queued ──due──▶ admitted when there is a token

A silent connection needs no token. A handshake that waits for another node or for the engine is unfinished, and the
number of unfinished handshakes is bounded. The queue serves one source address after the other, so that many agents
behind one address delay only each other. The queue is bounded in number and in time.
"""

from __future__ import annotations

from garrison.core.limits.rate import RateLimit
from garrison.core.limits.source_queue import P, SourceQueue

MAX_UNFINISHED = 256
"""Admissions that wait for the engine at the same time."""

MAX_IN_LINE = 8192
"""Connections that wait for their admission."""

STAY_S = 60.0
"""A stock agent waits this long for the answer to its hello."""

BURST_S = 0.2
"""Tokens are kept for this time while no agent connects."""


class AdmissionQueue(SourceQueue[P]):
    """Connections that wait for admission. With `per_s` 0 each is admitted at once."""

    def __init__(
        self, per_s: float, max_unfinished: int = MAX_UNFINISHED, max_in_line: int = MAX_IN_LINE
    ) -> None:
        super().__init__()
        self._is_open = per_s <= 0
        self._tokens = RateLimit(burst=per_s * BURST_S, per_s=per_s)
        self._max_unfinished = max_unfinished
        self._max_in_line = max_in_line
        self.delayed = 0
        """Number of connections that had to wait since the start."""

    def enter(self, peer: P, source: str, now: float, unfinished: int) -> bool:
        """True when `peer` is admitted at once; otherwise it waits until `due` returns it."""
        if self._is_open:
            return True
        if not len(self) and unfinished < self._max_unfinished and self._tokens.allows("", now):
            return True
        if peer not in self:
            self._append(peer, source, now)
            self.delayed += 1
        return False

    def due(self, now: float, unfinished: int) -> list[P]:
        """Removes and returns the connections that are admitted now."""
        admitted: list[P] = []
        while (
            len(self) and unfinished + len(admitted) < self._max_unfinished and self._tokens.allows("", now)
        ):
            admitted.append(self._pop_next())
        return admitted

    def excess(self) -> P | None:
        """Removes and returns the newest connection of the busiest source when the queue is too long.

        Call it after `enter`.
        """
        if len(self) <= self._max_in_line:
            return None
        return self._pop(next(reversed(self._largest_group())))

    def expire(self, now: float) -> list[P]:
        """Removes and returns the connections that waited longer than `STAY_S`."""
        return self._pop_late(now, STAY_S)
