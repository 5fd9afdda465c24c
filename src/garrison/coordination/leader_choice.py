"""Chooses the engine member that leads the master's buckets: the nearest one on another host. Pure.

Each write of the master goes through the leader. Behind a slow link, a leader would delay the renewal of the lease.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence

NEAR_S = 0.025
"""A member with a shorter round trip counts as near, and keeps its leadership."""

SAMPLES = 4
"""Recent round trips of a member. The shortest counts, because load only lengthens them."""


class LeaderChoice:
    """The round trips from the master to other members, measured while they lead a bucket."""

    def __init__(self, own_member: str) -> None:
        self._own_member = own_member
        self._round_trips: defaultdict[str, deque[float]] = defaultdict(lambda: deque(maxlen=SAMPLES))

    def record(self, member: str, round_trip_s: float) -> None:
        """Store the duration of a request that this member answered."""
        self._round_trips[member].append(round_trip_s)

    def choose_successor(self, leader: str, followers: Sequence[str]) -> str | None:
        """Return the follower that should take over, or None if `leader` stays. An unmeasured member is tried once."""
        others = [member for member in followers if member != self._own_member]
        nearest = min(others, key=self._distance_s, default=None)
        if nearest is None or leader == self._own_member:
            return nearest
        is_distant = len(self._round_trips[leader]) == SAMPLES and self._distance_s(leader) > NEAR_S
        return nearest if is_distant and self._distance_s(nearest) < self._distance_s(leader) / 2 else None

    def _distance_s(self, member: str) -> float:
        return min(self._round_trips[member], default=0.0)
