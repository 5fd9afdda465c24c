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
    """Peers in the order of their arrival, and by source. The caller bounds their number."""

    def __init__(self) -> None:
        self._arrivals: OrderedDict[P, tuple[str, float]] = OrderedDict()
        self._of_source: OrderedDict[str, OrderedDict[P, None]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._arrivals)

    def __contains__(self, peer: P) -> bool:
        return peer in self._arrivals

    def remove(self, peer: P) -> None:
        """Remove `peer`, if it waits."""
        if (arrival := self._arrivals.pop(peer, None)) is not None:
            group = self._of_source[arrival[0]]
            del group[peer]
            if not group:
                del self._of_source[arrival[0]]

    def _append(self, peer: P, source: str, now: float = 0.0) -> OrderedDict[P, None]:
        """Add `peer` and return all peers of its source, oldest first."""
        self._arrivals[peer] = (source, now)
        group = self._of_source.setdefault(source, OrderedDict())
        group[peer] = None
        return group

    def _largest_group(self) -> OrderedDict[P, None]:
        return max(self._of_source.values(), key=len)

    def _pop(self, peer: P) -> P:
        self.remove(peer)
        return peer

    def _pop_next(self) -> P:
        source, group = next(iter(self._of_source.items()))
        self._of_source.move_to_end(source)
        return self._pop(next(iter(group)))

    def _pop_late(self, now: float, timeout_s: float) -> list[P]:
        late = list(takewhile(lambda peer: now - self._arrivals[peer][1] >= timeout_s, self._arrivals))
        return [self._pop(peer) for peer in late]


class SlotQueue(SourceQueue[P]):
    """Peers that wait for one of a limited number of slots."""

    def __init__(self, slots: int) -> None:
        super().__init__()
        self._free = slots

    def take(self, peer: P, source: str) -> bool:
        """Take a slot. Without a free one the peer waits until `give_back` returns it."""
        if self._free:
            self._free -= 1
            return True
        self._append(peer, source)
        return False

    def give_back(self) -> P | None:
        """Pass the slot to the next peer and return it; None when no peer waits."""
        if len(self):
            return self._pop_next()
        self._free += 1
        return None
