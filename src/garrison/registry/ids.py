"""Chooses the ids of new agents on this node. Pure.

The cluster engine alone decides who gets an id, because a record is created only when it is absent. This module keeps
concurrent enrollments from trying the same id, which would make them repeat their writes.

* In one node, each enrollment gets a number of its own. A number that was not used goes to the next enrollment, so
that there is no gap. * Between nodes: after a collision, each node uses its own share of the numbers, until no
enrollment came for `INTERLEAVE_TIMEOUT_S`. A mass enrollment at several nodes leaves some gaps at its end, and costs
the cluster engine half as many writes.
"""

from __future__ import annotations

import heapq

INTERLEAVE_TIMEOUT_S = 2.0
"""Seconds without an enrollment after which a node stops interleaving its agent ids with those of other nodes."""


class IdAllocator:
    """Allocates candidate agent ids to this node's concurrent enrollments, and reuses the ids that were not needed."""

    def __init__(self) -> None:
        self._last = 0
        self._step = 1
        self._last_allocated_at = float("-inf")
        self._unused: list[int] = []

    def allocate(self, highest_id: int, now: float) -> int:
        """Return a candidate agent id above `highest_id` that no other enrollment on this node is using.

        `now` is monotonic seconds. Call `release` with the id if the enrollment creates no agent.
        """
        if now - self._last_allocated_at > INTERLEAVE_TIMEOUT_S:
            self._step = 1
        self._last_allocated_at = now
        return self._next_candidate_id(highest_id)

    def allocate_after_conflict(
        self, conflicting_id: int, highest_id: int, node_index: int, node_count: int
    ) -> int:
        """Return another candidate agent id for an enrollment whose id was already taken.

        `node_index` is this node's zero-based index among the nodes.

        The result may be below `highest_id`: after a conflict, each node uses only every `node_count`-th id, so lower
        ids can still be free.
        """
        highest_id = max(highest_id, conflicting_id)
        if self._step == 1 and node_count > 1:
            first = max(self._last, highest_id) + 1
            self._last, self._step = first + (node_index - first) % node_count - node_count, node_count
        return self._next_candidate_id(highest_id)

    def _next_candidate_id(self, highest_id: int) -> int:
        while self._unused:
            if (number := heapq.heappop(self._unused)) > highest_id:
                return number
        if self._step == 1:
            self._last = max(self._last, highest_id)
        self._last += self._step
        return self._last

    def release(self, candidate_id: int) -> None:
        """Release an unused candidate id, so that the next enrollment can use it."""
        heapq.heappush(self._unused, candidate_id)
