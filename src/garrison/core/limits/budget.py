"""Budgets of events and bytes, for senders that are slowed down instead of refused. Pure; `now` is monotonic seconds."""

from __future__ import annotations


class Budget:
    """Each key may spend `events_per_s` and `bytes_per_s`, and may save them for `burst_s`. A rate of 0 is no limit.

    A key can overspend, because its data has arrived already. It then waits until the debt is paid.
    """

    def __init__(self, events_per_s: float = 0, bytes_per_s: float = 0, burst_s: float = 0) -> None:
        self._event_s = 1 / events_per_s if events_per_s else 0.0
        self._byte_s = 1 / bytes_per_s if bytes_per_s else 0.0
        self._burst_s = burst_s
        self._paid_until: dict[str, float] = {}
        self.is_limited = bool(events_per_s or bytes_per_s)

    def spend(self, key: str, events: int, size_bytes: int, now: float) -> float:
        """Count the data, and return the seconds that the key has to wait now; 0 or less within its budget."""
        earliest = now - self._burst_s
        cost_s = max(events * self._event_s, size_bytes * self._byte_s)
        paid_until = self._paid_until[key] = max(self._paid_until.get(key, earliest), earliest) + cost_s
        return paid_until - now

    def wait_s(self, key: str, now: float) -> float:
        """The seconds that the key has to wait; 0 or less within its budget."""
        return self._paid_until.get(key, now) - now

    def forget_idle(self, now: float) -> None:
        """Forget the keys that have their whole burst again."""
        earliest = now - self._burst_s
        self._paid_until = {key: until for key, until in self._paid_until.items() if until > earliest}
