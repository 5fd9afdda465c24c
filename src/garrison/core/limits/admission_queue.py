"""Admits new agent connections at a bounded rate, so that a mass reconnect does not block the connected agents. Pure.

    first data ──admit_or_enqueue──▶ admitted at once, or queued ──pop_admitted──▶ admitted when there is a token

A silent connection needs no token. A handshake that waits for another node or for the engine is unfinished, and the
number of unfinished handshakes is bounded. The queue serves one source address after the other, so that many agents
behind one address delay only each other. The queue is bounded in number and in time.
"""

from __future__ import annotations

from garrison.core.limits.rate import RateLimit
from garrison.core.limits.source_queue import P, SourceQueue

MAX_UNFINISHED = 256
"""Maximum number of admitted handshakes that may wait for the cluster engine at the same time."""

MAX_QUEUED = 8192
"""Maximum number of connections that wait for admission."""

MAX_QUEUE_TIME_S = 60.0
"""Longest wait in the queue. A Wazuh agent waits this long for the response to its startup message."""

BURST_S = 0.2
"""Size of the token bucket, in seconds of the admission rate."""


class AdmissionQueue(SourceQueue[P]):
    """Rate-limited queue of agent connections that wait for admission.

    With `per_s` 0, every connection is admitted at once.
    """

    def __init__(
        self, per_s: float, max_unfinished: int = MAX_UNFINISHED, max_queued: int = MAX_QUEUED
    ) -> None:
        super().__init__()
        self._is_unlimited = per_s <= 0
        self._tokens = RateLimit(burst=per_s * BURST_S, per_s=per_s)
        self._max_unfinished = max_unfinished
        self._max_queued = max_queued
        self.delayed = 0
        """Number of connections that had to wait since the start."""

    def admit_or_enqueue(self, peer: P, source: str, now: float, unfinished_handshakes: int) -> bool:
        """Return True if `peer` is admitted at once. Otherwise queue the peer until `pop_admitted` returns it."""
        if self._is_unlimited:
            return True
        if (
            not len(self)
            and unfinished_handshakes < self._max_unfinished
            and self._tokens.try_acquire("", now)
        ):
            return True
        if peer not in self:
            self._append_and_get_source_peers(peer, source, now)
            self.delayed += 1
        return False

    def pop_admitted(self, now: float, unfinished_handshakes: int) -> list[P]:
        """Remove and return the queued connections that the rate limit admits now."""
        admitted: list[P] = []
        while (
            len(self)
            and unfinished_handshakes + len(admitted) < self._max_unfinished
            and self._tokens.try_acquire("", now)
        ):
            admitted.append(self._pop_next_peer_round_robin())
        return admitted

    def pop_connection_over_queue_limit(self) -> P | None:
        """If the queue is over its limit, remove and return the newest connection of the busiest source address.

        Call it after `admit_or_enqueue`.
        """
        if len(self) <= self._max_queued:
            return None
        return self._pop(next(reversed(self._peers_of_busiest_source())))

    def pop_expired(self, now: float) -> list[P]:
        """Remove and return the connections that waited longer than `MAX_QUEUE_TIME_S`."""
        return self._pop_timed_out(now, MAX_QUEUE_TIME_S)
