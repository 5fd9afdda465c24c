"""The messages of this node's agents that wait for the cluster's log. Pure; `now` is monotonic seconds.

The queue never slows the agents down, because their alerts must not wait for their inventory. It drops the
messages beyond an agent's share. When it fills up, it drops rows before checks. The next check repairs the loss.
"""

from __future__ import annotations

from collections import deque

from garrison.core.errors import PeerError
from garrison.hosts.store.batch import MAX_BATCH_BYTES, MAX_MESSAGE_BYTES, AgentMessage

MAX_WAITING_BYTES = 64 << 20
"""Changes that wait for the engine during an outage."""
MAX_SHARE_BYTES = 6 << 20
"""An agent's part of the queue."""
MAX_HOURLY_BYTES = 192 << 20
"""Messages of one agent."""
_OVERHEAD_BYTES = 200
_HOUR = 3600


class HostIntake:
    """The queue. `dropped` counts the messages that found it full."""

    def __init__(self) -> None:
        self._waiting: deque[tuple[float, AgentMessage]] = deque()
        self._shares: dict[int, int] = {}
        self._hourly: dict[int, int] = {}
        self._hour = 0.0
        self.size_bytes = 0
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, message: AgentMessage, at: float, now: float) -> None:
        """Queue a message that arrived at `at`, in Unix seconds. `PeerError` beyond the limits of its agent."""
        agent, _, text = message
        if len(text) > MAX_MESSAGE_BYTES:
            raise PeerError(f"it has more than {MAX_MESSAGE_BYTES} bytes")
        if now // _HOUR != self._hour:
            self._hour, self._hourly = now // _HOUR, {}
        size = len(text) + _OVERHEAD_BYTES
        sent = self._hourly[agent] = self._hourly.get(agent, 0) + size
        if sent > MAX_HOURLY_BYTES:
            raise PeerError(f"it has sent {MAX_HOURLY_BYTES >> 20} MB in this hour")
        share = self._shares.get(agent, 0) + size
        is_surplus_row = self.size_bytes > MAX_WAITING_BYTES * 7 // 8 and b'"integrity_' not in text
        if share > MAX_SHARE_BYTES or is_surplus_row or self.size_bytes > MAX_WAITING_BYTES:
            self.dropped += 1
            return
        self._shares[agent] = share
        self.size_bytes += size
        self._waiting.append((at, message))

    def take(self) -> tuple[float, list[AgentMessage]]:
        """Return the oldest messages, and the arrival of the last one. They span one second at most."""
        waiting, messages, last = self._waiting, list[AgentMessage](), 0.0
        until, rest = waiting[0][0] + 1 if waiting else 0, self.size_bytes - MAX_BATCH_BYTES
        while waiting and waiting[0][0] <= until and self.size_bytes > rest:
            at, message = waiting.popleft()
            size, last = len(message[2]) + _OVERHEAD_BYTES, max(last, at)
            self.size_bytes -= size
            self._shares[message[0]] -= size
            messages.append(message)
        if not waiting:
            self._shares.clear()
        return last, messages
