"""Queues that are fair to source addresses. Pure.

One peer of an address is served, then one of the next address. Many peers of one address delay only each other.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Hashable
from itertools import takewhile
from typing import Generic, TypeVar

P = TypeVar("P", bound=Hashable)


class SourceQueue(Generic[P]):
    """Queue of peers in arrival order, also grouped by source address. The caller limits its length."""

    def __init__(self) -> None:
        self._arrivals: OrderedDict[P, tuple[str, float]] = OrderedDict()
        self._peers_by_source: OrderedDict[str, OrderedDict[P, None]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._arrivals)

    def __contains__(self, peer: P) -> bool:
        return peer in self._arrivals

    def remove(self, peer: P) -> None:
        """Remove `peer` from the queue, if it is queued."""
        if (arrival := self._arrivals.pop(peer, None)) is not None:
            group = self._peers_by_source[arrival[0]]
            del group[peer]
            if not group:
                del self._peers_by_source[arrival[0]]

    def _append_and_get_source_peers(self, peer: P, source: str, now: float = 0.0) -> OrderedDict[P, None]:
        """Append `peer` to the queue, and return all queued peers from the same source address, oldest first."""
        self._arrivals[peer] = (source, now)
        group = self._peers_by_source.setdefault(source, OrderedDict())
        group[peer] = None
        return group

    def _peers_of_busiest_source(self) -> OrderedDict[P, None]:
        return max(self._peers_by_source.values(), key=len)

    def _pop(self, peer: P) -> P:
        self.remove(peer)
        return peer

    def _pop_next_peer_round_robin(self) -> P:
        source, group = next(iter(self._peers_by_source.items()))
        self._peers_by_source.move_to_end(source)
        return self._pop(next(iter(group)))

    def _pop_timed_out(self, now: float, timeout_s: float) -> list[P]:
        late = list(takewhile(lambda peer: now - self._arrivals[peer][1] >= timeout_s, self._arrivals))
        return [self._pop(peer) for peer in late]


class SlotQueue(SourceQueue[P]):
    """A limited number of slots, with a queue of the peers that wait for one. Source addresses are served round-robin."""

    def __init__(self, slots: int) -> None:
        super().__init__()
        self._free = slots

    def acquire_or_enqueue(self, peer: P, source: str) -> bool:
        """Give `peer` a free slot and return True.

        If no slot is free, queue the peer and return False. A later `release_slot` returns the peer when its turn comes.
        """
        if self._free:
            self._free -= 1
            return True
        self._append_and_get_source_peers(peer, source)
        return False

    def release_slot(self) -> P | None:
        """Release a slot. Return the waiting peer that gets the slot, or None if no peer waits."""
        if len(self):
            return self._pop_next_peer_round_robin()
        self._free += 1
        return None
