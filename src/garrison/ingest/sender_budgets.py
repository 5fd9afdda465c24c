"""The budget of each sender and of the whole node, and the reports about senders that exceed them. Pure.

Bytes count unpacked, because a small message of an agent can hold a line of 64 KiB. Senders over TCP are slowed down.
Senders over UDP cannot be, so their events are dropped and counted. `now` is monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Callable

from garrison.config.model import EpsLimit
from garrison.core.limits.budget import Budget

BURST_S = 30.0
"""A sender that was quiet may send the data of this time at once."""

MIN_WAIT_S = 0.05
"""A smaller debt slows nobody down; it adds to the next one."""

ALERT_EVERY_S = 600.0
"""A sender that stays over its budget gets one alert in this time."""

SHOWN_FOR_S = 120.0
"""The status names a sender for this time after its last wait."""

FORGET_EVERY_S = 60.0

MAX_NAMED = 5
"""Senders that one problem in the status names; it gives the number of the others."""


def node_budget(limit: EpsLimit, shares: int = 1) -> Budget:
    """The budget of `<limits><eps>`, or one of its equal `shares`."""
    return Budget(limit.maximum / shares, 0, limit.timeframe_s)


class SenderBudgets:
    """The budgets of one `kind` of senders: `agent` or `syslog`, as in the names of their options."""

    def __init__(self, kind: str, events_per_s: int, kb_per_s: int, node: Budget) -> None:
        self._kind = kind
        self._own = Budget(events_per_s, kb_per_s << 10, BURST_S)
        self._node = node
        self._over: dict[str, tuple[str, float]] = {}
        """Sender -> its name, and the end of its last wait."""
        self._alerted_at: dict[str, float] = {}
        self._node_waits_until = self._forgotten_at = float("-inf")
        self.waits = 0
        """The number of times that a sender was over a budget."""

    def spend(self, sender: str, events: int, size_bytes: int, now: float) -> float:
        """Count the data, and return the seconds that the sender has to wait now; 0 within both budgets."""
        wait_s = self._own.spend(sender, events, size_bytes, now)
        if self._node.is_limited:
            wait_s = max(wait_s, self._node.spend("", events, 0, now))
        return wait_s if wait_s > MIN_WAIT_S else 0.0

    def is_over(self, sender: str, now: float) -> bool:
        """True while the sender or the node has a debt."""
        return max(self.debt_s(sender, now), self._node.wait_s("", now)) > MIN_WAIT_S

    def debt_s(self, sender: str, now: float) -> float:
        """The seconds until the sender is within its own budget again."""
        return self._own.wait_s(sender, now)

    def record_excess(self, sender: str, name: str, now: float, alert: Callable[[str], None]) -> None:
        """Note that the sender waits or loses events. `alert` gets the text of an event when one is due."""
        self.waits += 1
        if (node_s := self._node.wait_s("", now)) > MIN_WAIT_S:
            self._node_waits_until = now + node_s
        if (own_s := self.debt_s(sender, now)) > MIN_WAIT_S:
            self._over[sender] = (name, now + own_s)
            if now - self._alerted_at.get(sender, float("-inf")) >= ALERT_EVERY_S:
                self._alerted_at[sender] = now
                alert(f"ossec: Sender over budget: '{name}'.")

    def problems(self, now: float) -> list[str]:
        """The texts for the node's status."""
        problems = []
        if names := sorted(name for name, until in self._over.values() if now - until < SHOWN_FOR_S):
            more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
            problems.append(
                f"it slows down {', '.join(names[:MAX_NAMED])}{more} for sending too much: "
                f"find the cause there, or raise garrison.{self._kind}_eps and garrison.{self._kind}_kb_per_s"
            )
        if now - self._node_waits_until < SHOWN_FOR_S:
            problems.append(
                "it slows down all senders at its limit of events: raise <maximum> in <limits><eps>"
            )
        return problems

    def forget_idle(self, now: float) -> None:
        """Forget senders that are within their budgets. Call this regularly."""
        if now - self._forgotten_at >= FORGET_EVERY_S:
            self._forgotten_at = now
            self._own.forget_idle(now)
            self._over = {sender: over for sender, over in self._over.items() if now - over[1] < SHOWN_FOR_S}
            self._alerted_at = {
                sender: at for sender, at in self._alerted_at.items() if now - at < ALERT_EVERY_S
            }
