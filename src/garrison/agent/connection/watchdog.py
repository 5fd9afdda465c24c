"""Decides when a Garrison node has been quiet for so long that the agent looks for another one. Pure.

    the agent expects a response ─── PING_AFTER_S ──▶ `#ping` ── SEARCH_AFTER_S ──▶ search
                 ▲                                       │                            │
                 └─────────────── any data from the node ┴────────────────────────────┘

A search ends no connection. The agent leaves only when another connection responds first, so a slow or broken link to
all servers moves no agent. Source: docs/decisions/045-failover-of-agents.md.
"""

from __future__ import annotations

PING_AFTER_S = 2.0
"""The time between pings while the agent waits for a receipt or a keepalive acknowledgement."""

CONFIRM_DATAGRAMS_AFTER_S = 0.25
"""The delay between sending events over UDP and pinging the manager.

The manager's pong confirms the events sent before the ping.

After a failover, the events of this last interval are sent again.
"""

SEARCH_AFTER_S = 6.0
"""How long a connected node may be silent before the agent probes for another manager.

A node that is only overloaded still sends three heartbeats in this time.
"""

SEARCH_IN_HANDSHAKE_AFTER_S = 3.0
"""How long a manager may be silent during connection and handshake before the agent probes for another manager."""


class Watchdog:
    """Decides when the agent pings a silent manager, and when it starts probing for another.

    Times are monotonic seconds.
    """

    def __init__(self) -> None:
        self._ping_at: float | None = None
        self._search_at: float | None = None
        self.is_overdue = False
        """True while the manager has been silent for too long, so the agent should probe for another manager."""

    def start_handshake_timer(self, now: float) -> None:
        """Start the timeout after which a silent connection attempt triggers probing for another manager."""
        self.disarm()
        self._search_at = now + SEARCH_IN_HANDSHAKE_AFTER_S

    def start_response_timers(self, now: float, ping_after_s: float = PING_AFTER_S) -> None:
        """Start the ping and probing timers, because the manager owes a response.

        Timers that are already running continue.
        """
        if self._ping_at is None:
            self._ping_at, self._search_at = now + ping_after_s, now + SEARCH_AFTER_S

    def disarm(self) -> None:
        """Cancel the timers, because the manager sent data or the connection ended."""
        self._ping_at = self._search_at = None
        self.is_overdue = False

    def next_deadline(self) -> float | None:
        """Return the monotonic time of the next ping or of the start of probing, or None if no timer is running."""
        return min(
            (deadline for deadline in (self._ping_at, self._search_at) if deadline is not None), default=None
        )

    def run_due_timers(self, now: float) -> bool:
        """Set `is_overdue` if the manager has been silent for too long, and return True if a ping is due."""
        if self._search_at is not None and now >= self._search_at:
            self._search_at, self.is_overdue = None, True
        if self._ping_at is None or now < self._ping_at:
            return False
        self._ping_at = now + PING_AFTER_S
        return True
