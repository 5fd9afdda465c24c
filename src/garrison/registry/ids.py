"""Chooses the ids of new agents on this node. Pure.

The engine alone decides who gets an id, because a record is created only when it is absent. This module avoids that
concurrent enrollments try the same id and repeat their writes.

* In one node, each enrollment gets a number of its own. A number that was not used goes to the next enrollment, so
that there is no gap. * Between nodes: after a collision, each node uses its own share of the numbers, until no
enrollment came for `TURNS_FOR_S`. A mass enrollment at several nodes leaves some gaps at its end, and costs the
engine half as many writes.
"""

from __future__ import annotations

import heapq

TURNS_FOR_S = 2.0
"""Time without an enrollment after which nodes stop taking ids in turns."""


class IdAllocator:
    """The numbers in use by this node's enrollments, and the unused ones."""

    def __init__(self) -> None:
        self._last = 0
        self._step = 1
        self._ordered_at = float("-inf")
        self._unused: list[int] = []

    def take(self, highest: int, now: float) -> int:
        """A number above `highest` that no other enrollment of this node has. `highest` is the highest known id.

        `now` is monotonic seconds. Call `give_back` when no agent was created.
        """
        if now - self._ordered_at > TURNS_FOR_S:
            self._step = 1
        self._ordered_at = now
        return self._next_free_number(highest)

    def allocate_after_conflict(self, number: int, highest: int, place: int, nodes: int) -> int:
        """Another number for an enrollment whose id was taken. `place` is this node's place among `nodes` nodes, from
        0.

        The number may be below `highest`, because only this node uses the numbers of its share.
        """
        highest = max(highest, number)
        if self._step == 1 and nodes > 1:
            first = max(self._last, highest) + 1
            self._last, self._step = first + (place - first) % nodes - nodes, nodes
        return self._next_free_number(highest)

    def _next_free_number(self, highest: int) -> int:
        while self._unused:
            if (number := heapq.heappop(self._unused)) > highest:
                return number
        if self._step == 1:
            self._last = max(self._last, highest)
        self._last += self._step
        return self._last

    def give_back(self, number: int) -> None:
        """Returns a number that no agent got."""
        heapq.heappush(self._unused, number)
