"""Decides when a Garrison node has been quiet for so long that the agent looks for another one. Pure.

    the agent waits for an answer ── PING_AFTER_S ──▶ `#ping` ── SEARCH_AFTER_S ──▶ search
                 ▲                                       │                            │
                 └─────────────── any data from the node ┴────────────────────────────┘

A search ends no connection. The agent leaves only when another connection answers first, so a slow or broken link to
all servers moves no agent. Source: docs/decisions/045-failover-of-agents.md.
"""

from __future__ import annotations

PING_AFTER_S = 2.0
"""The time between pings while the agent waits for a receipt or for the answer to a keepalive."""

CONFIRM_DATAGRAMS_AFTER_S = 0.25
"""The time until the first ping over UDP, whose answer confirms events. A failover repeats the events of this time."""

SEARCH_AFTER_S = 6.0
"""The silence of a connected node until the search begins. A node that applies backpressure sends three heartbeats in
this time."""

SEARCH_IN_HANDSHAKE_AFTER_S = 3.0
"""The silence of a server that the agent connects to, until the search begins."""


class Watchdog:
    """The agent's wait for a sign of life on one connection. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._ping_at: float | None = None
        self._search_at: float | None = None
        self.is_overdue = False
        """True while the agent should search."""

    def expect_greeting(self, now: float) -> None:
        """The agent begins to connect."""
        self.clear()
        self._search_at = now + SEARCH_IN_HANDSHAKE_AFTER_S

    def expect_answer(self, now: float, ping_after_s: float = PING_AFTER_S) -> None:
        """The node owes an answer. An earlier wait goes on."""
        if self._ping_at is None:
            self._ping_at, self._search_at = now + ping_after_s, now + SEARCH_AFTER_S

    def clear(self) -> None:
        """The node sent something, or the connection ended."""
        self._ping_at = self._search_at = None
        self.is_overdue = False

    def next_deadline(self) -> float | None:
        """The next time at which `expire` has something to do."""
        return min((at for at in (self._ping_at, self._search_at) if at is not None), default=None)

    def expire(self, now: float) -> bool:
        """Update `is_overdue`, and return True when a ping is due."""
        if self._search_at is not None and now >= self._search_at:
            self._search_at, self.is_overdue = None, True
        if self._ping_at is None or now < self._ping_at:
            return False
        self._ping_at = now + PING_AFTER_S
        return True
