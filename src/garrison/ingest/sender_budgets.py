"""Rate limits (budgets) for each sender and for the whole node, and reports about senders that exceed them. Pure.

Bytes are counted after decompression, because a small message of an agent can hold a line of 64 KiB. Senders over TCP
are slowed down. Senders over UDP cannot be, so their events are dropped and counted. `now` is monotonic seconds.
"""

from __future__ import annotations

import sys
from collections.abc import Callable

from garrison.config.model import EpsLimit
from garrison.core.limits.budget import Budget
from garrison.core.log import join_first

BURST_S = 30.0
"""Burst allowance: a sender that was idle may send this many seconds' worth of data at once."""

MIN_WAIT_S = 0.05
"""Shortest throttling delay. A shorter delay is skipped and added to the next one."""

ALERT_INTERVAL_S = 600.0
"""A sender that stays over its budget gets one alert in this time."""

STATUS_RETENTION_S = 120.0
"""Time after its last throttling for which the node's status lists a sender."""

CLEANUP_INTERVAL_S = 60.0

MAX_NAMED = 5
"""Maximum number of senders that one status message lists by name. It only counts the others."""


def make_node_rate_limit(limit: EpsLimit) -> Budget:
    """Return the node's event rate limit from `<limits><eps>`."""
    return Budget(limit.maximum, 0, limit.timeframe_s)


def _find_share(per_s: int) -> int:
    return max(1, int(per_s * MIN_WAIT_S)) if per_s else sys.maxsize


class SenderBudgets:
    """Rate limits on events and bytes for each sender, plus the event limit of the whole node.

    `sender_type` is `agent`, `syslog` or `shipper`, and selects the option names shown in status messages.
    """

    def __init__(self, sender_type: str, events_per_s: int, kb_per_s: int, node: Budget) -> None:
        self._kind = sender_type
        self._per_sender = Budget(events_per_s, kb_per_s << 10, BURST_S)
        self._node = node
        self.max_unbilled = (
            (1, 1) if node.is_limited else (_find_share(events_per_s), _find_share(kb_per_s << 10))
        )
        """The events and bytes of one sender that may go without a `charge`, because no wait could follow from them."""
        self._over: dict[str, tuple[str, float]] = {}
        """For each recently throttled sender: its display name and the time at which its last delay ends."""
        self._alerted_at: dict[str, float] = {}
        self._node_waits_until = self._forgotten_at = float("-inf")
        self.waits = 0
        """The number of times that a sender was over a budget."""

    def charge(self, sender: str, events: int, size_bytes: int, now: float) -> float:
        """Charge events and bytes to the rate limits of the sender and the node.

        Return the number of seconds that the sender must wait, or 0 if neither limit is exceeded.
        """
        wait_s = self._per_sender.spend(sender, events, size_bytes, now)
        if self._node.is_limited:
            wait_s = max(wait_s, self._node.spend("", events, 0, now))
        return wait_s if wait_s > MIN_WAIT_S else 0.0

    def is_over_budget(self, sender: str, now: float) -> bool:
        """Return True while the sender or the whole node is over its rate limit."""
        return (
            max(self.seconds_until_within_budget(sender, now), self._node.remaining_wait_s("", now))
            > MIN_WAIT_S
        )

    def seconds_until_within_budget(self, sender: str, now: float) -> float:
        """Return the seconds until the sender is within its own rate limit again."""
        return self._per_sender.remaining_wait_s(sender, now)

    def record_rate_limit_exceeded(
        self, sender: str, name: str, now: float, emit_alert: Callable[[str], None]
    ) -> None:
        """Record that a sender is throttled or loses events.

        `emit_alert` gets the text of an alert event, at most once in ALERT_INTERVAL_S.
        """
        self.waits += 1
        if (node_s := self._node.remaining_wait_s("", now)) > MIN_WAIT_S:
            self._node_waits_until = now + node_s
        if (own_s := self.seconds_until_within_budget(sender, now)) > MIN_WAIT_S:
            self._over[sender] = (name, now + own_s)
            if now - self._alerted_at.get(sender, float("-inf")) >= ALERT_INTERVAL_S:
                self._alerted_at[sender] = now
                emit_alert(f"ossec: Sender over budget: '{name}'.")

    def problems(self, now: float) -> list[str]:
        """Return messages for the node's status about senders that were throttled recently."""
        problems = []
        if names := sorted(name for name, until in self._over.values() if now - until < STATUS_RETENTION_S):
            problems.append(
                f"it slows down {join_first(names, MAX_NAMED)} for sending too much: "
                f"find the cause there, or raise garrison.{self._kind}_eps and garrison.{self._kind}_kb_per_s"
            )
        if now - self._node_waits_until < STATUS_RETENTION_S:
            problems.append(
                "it slows down all senders at its limit of events: raise <maximum> in <limits><eps>"
            )
        return problems

    def forget_idle_senders(self, now: float) -> None:
        """Drop the state of senders that are within their rate limits. Call this regularly."""
        if now - self._forgotten_at >= CLEANUP_INTERVAL_S:
            self._forgotten_at = now
            self._per_sender.drop_idle_keys(now)
            self._over = {
                sender: over for sender, over in self._over.items() if now - over[1] < STATUS_RETENTION_S
            }
            self._alerted_at = {
                sender: at for sender, at in self._alerted_at.items() if now - at < ALERT_INTERVAL_S
            }
