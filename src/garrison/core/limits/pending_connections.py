"""Tracks connections whose agent is not yet identified, and limits their number, age and memory. Pure.

Attackers without a key can only fill this table. When it is full, the oldest connection of the largest source is
closed, so that one source cannot block the agents of others. All connections share one memory limit. Beyond it, a
connection that asks for more is closed, unless it needs no more than the first message of an agent.
Source: security classes T4 and T6. Stock managers have no such limit.
"""

from __future__ import annotations

from garrison.core.limits.source_queue import P, SourceQueue

GUARANTEED_BUFFER_BYTES = 2048
"""Buffer size that every peer may use, even at the memory limit. An agent's first message has about 300 bytes."""


class PendingConnections(SourceQueue[P]):
    """Tracks the unidentified peers of one port, and the bytes buffered for each peer."""

    def __init__(self, *, max_count: int, max_per_source: int, max_bytes: int, timeout_s: float) -> None:
        super().__init__()
        self._max_count = max_count
        self._max_per_source = max_per_source
        self._max_bytes = max_bytes
        self._timeout_s = timeout_s
        self._bytes: dict[P, int] = {}
        self._all_bytes = 0

    def add(self, peer: P, source: str, now: float, *, is_shared: bool = False) -> list[P]:
        """Start tracking a connection whose agent is not yet identified.

        Return the older connections that the caller must close to stay within the limits. `is_shared` exempts a source
        with many hosts, such as a load balancer, from the per-source limit.
        """
        self.remove(peer)
        group = self._append_and_get_source_peers(peer, source, now)
        if len(group) > self._max_per_source and not is_shared:
            return [self._pop(next(iter(group)))]
        if len(self) > self._max_count:
            return [self._pop(next(iter(self._peers_of_busiest_source())))]
        return []

    def try_reserve_bytes(self, peer: P, buffered_bytes: int) -> bool:
        """Record the bytes buffered for `peer`.

        Return False if the peer must be closed because the shared memory limit is exceeded.
        """
        if peer not in self:
            return True
        self._all_bytes += buffered_bytes - self._bytes.get(peer, 0)
        self._bytes[peer] = buffered_bytes
        return buffered_bytes <= GUARANTEED_BUFFER_BYTES or self._all_bytes <= self._max_bytes

    def remove(self, peer: P) -> None:
        """Remove a peer that was identified or closed."""
        super().remove(peer)
        self._all_bytes -= self._bytes.pop(peer, 0)

    def pop_expired(self, now: float) -> list[P]:
        """Remove and return the peers that waited too long."""
        return self._pop_timed_out(now, self._timeout_s)
