"""Chooses the engine member that leads the master's buckets: the nearest one on another host. Pure.

Each write of the master goes through the leader. Behind a slow link, a leader would delay the renewal of the lease.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence

NEAR_S = 0.025
"""A member with a shorter round trip counts as near, and keeps its leadership."""

SAMPLES = 4
"""The number of recent round-trip times that are stored per member.

Only the shortest is used, because load can only lengthen a round trip.
"""


class LeaderChoice:
    """Chooses the cluster engine member that should be the JetStream leader of the master's buckets.

    It prefers the member on another host with the shortest measured round trip.
    """

    def __init__(self, own_member: str) -> None:
        self._own_member = own_member
        self._round_trips: defaultdict[str, deque[float]] = defaultdict(lambda: deque(maxlen=SAMPLES))

    def record_round_trip(self, member: str, round_trip_s: float) -> None:
        """Record the round-trip time of one request to a cluster engine member."""
        self._round_trips[member].append(round_trip_s)

    def choose_successor(self, leader: str, followers: Sequence[str]) -> str | None:
        """Return the follower that should become the bucket's JetStream leader, or None to keep the current `leader`.

        A member without a measured round-trip time counts as the nearest, so that it gets a turn as leader.
        """
        others = [member for member in followers if member != self._own_member]
        nearest = min(others, key=self._shortest_round_trip_s, default=None)
        if nearest is None or leader == self._own_member:
            return nearest
        is_distant = (
            len(self._round_trips[leader]) == SAMPLES and self._shortest_round_trip_s(leader) > NEAR_S
        )
        return (
            nearest
            if is_distant and self._shortest_round_trip_s(nearest) < self._shortest_round_trip_s(leader) / 2
            else None
        )

    def _shortest_round_trip_s(self, member: str) -> float:
        return min(self._round_trips[member], default=0.0)
