"""Recognizes the events that an agent has sent to two nodes, because it moved before it had their receipt. Pure.

The live cluster counts such an event once, by its number. The history has no numbers. So here an event counts as sent
again if another node has the same text from the same source, with about the same time of reading.
"""

from __future__ import annotations

from collections import deque

from garrison.analysis.event import Arrival
from garrison.wire.receipts import MIN_AGE_S

MAX_DIFFERENCE_S = MIN_AGE_S + 1.0
"""Between the times of reading on two nodes. An agent does not tell an age below MIN_AGE_S."""
MAX_KEPT_EVENTS = 2_000
"""The last events of one agent on one node that are kept. An agent has no more events without a receipt."""


class ResentEvents:
    """Keeps the last events of each agent on each node. `count` is the number of recognized events."""

    def __init__(self) -> None:
        self._last_events: dict[bytes, dict[str, deque[tuple[float, int]]]] = {}
        self.count = 0

    def add(self, arrival: Arrival, node: str) -> bool:
        """Return True if the event repeats one of another node. Pass the events of all nodes by their times."""
        if not arrival.location.startswith(b"["):
            return False
        by_node = self._last_events.setdefault(arrival.location.partition(b"]")[0], {})
        read_at, digest = arrival.at - arrival.age_s, hash((arrival.location, arrival.message))
        is_resent = False
        for other_node, events in list(by_node.items()):
            while events and events[0][0] < read_at - MAX_DIFFERENCE_S:
                events.popleft()
            if not events:
                del by_node[other_node]
            elif other_node != node and not is_resent:
                is_resent = _remove_equal_event(events, read_at, digest)
        by_node.setdefault(node, deque(maxlen=MAX_KEPT_EVENTS)).append((read_at, digest))
        self.count += is_resent
        return is_resent


def _remove_equal_event(events: deque[tuple[float, int]], read_at: float, digest: int) -> bool:
    for place, (other_read_at, other_digest) in enumerate(events):
        if other_digest == digest and other_read_at <= read_at + MAX_DIFFERENCE_S:
            del events[place]
            return True
    return False
