"""Connections without an identified agent, with limits for their number, time and memory. Pure.

Attackers without a key can only fill this table. When it is full, the oldest connection of the largest source is
closed, so that one source cannot block the agents of others. All connections share one memory limit. Beyond it, a
connection that asks for more is closed, unless it needs no more than the first message of an agent.
Source: security classes T4 and T6. Stock managers have no such limit.
"""

from __future__ import annotations

from garrison.core.limits.source_queue import P, SourceQueue

SMALL_BYTES = 2048
"""Bytes that every peer may hold. The first message of an agent has some 300."""


class PendingConnections(SourceQueue[P]):
    """The unidentified peers of one port, and the bytes that they hold."""

    def __init__(self, *, max_count: int, max_of_source: int, max_bytes: int, timeout_s: float) -> None:
        super().__init__()
        self._max_count = max_count
        self._max_of_source = max_of_source
        self._max_bytes = max_bytes
        self._timeout_s = timeout_s
        self._bytes: dict[P, int] = {}
        self._all_bytes = 0

    def add(self, peer: P, source: str, now: float, *, is_shared: bool = False) -> list[P]:
        """Add `peer` and return the peers to close. `is_shared` marks a source with many hosts, such as a balancer."""
        self.remove(peer)
        group = self._append(peer, source, now)
        if len(group) > self._max_of_source and not is_shared:
            return [self._pop(next(iter(group)))]
        if len(self) > self._max_count:
            return [self._pop(next(iter(self._largest_group())))]
        return []

    def may_hold(self, peer: P, held_bytes: int) -> bool:
        """False when `peer` must be closed, because it holds `held_bytes` and the memory limit is reached."""
        if peer not in self:
            return True
        self._all_bytes += held_bytes - self._bytes.get(peer, 0)
        self._bytes[peer] = held_bytes
        return held_bytes <= SMALL_BYTES or self._all_bytes <= self._max_bytes

    def remove(self, peer: P) -> None:
        """Remove a peer that was identified or closed."""
        super().remove(peer)
        self._all_bytes -= self._bytes.pop(peer, 0)

    def expire(self, now: float) -> list[P]:
        """Remove and return the peers that waited too long."""
        return self._pop_late(now, self._timeout_s)
