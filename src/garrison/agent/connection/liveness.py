"""Schedules the agent's keepalives, and detects a manager that has stopped responding. Pure.

    connected ── keepalive every notify_time ──▶ unanswered for SUSPECT_AFTER_S: keep the events in the buffer
                                              ──▶ silent for silence_timeout_s:    connect again
Source: docs/protocol/agent-channel.md 4.3, 4.4.
"""

from __future__ import annotations

from garrison.agent.commands import SendNow
from garrison.agent.connection.session_settings import KeepaliveMetadata, SessionSettings
from garrison.wire import control, keepalive

SUSPECT_AFTER_S = 5.0
"""After a keepalive is unanswered for this long, the manager may be hanging, so the agent holds its events in the
buffer.
"""


class Liveness:
    """Tracks when the agent last sent a keepalive and last heard from the manager, in monotonic seconds.

    The times persist across connections.
    """

    def __init__(self, settings: SessionSettings) -> None:
        self.settings = settings
        self.connected_at = 0.0
        self.last_keepalive_at: float | None = None
        self.last_ack_at: float | None = None
        self._keepalive_at = 0.0
        self._received_at = 0.0
        self._unanswered_since: float | None = None

    def schedule_first_keepalive(self, now: float) -> None:
        """Schedule the first keepalive for `notify_time` after the agent's start."""
        self._keepalive_at = now + self.settings.notify_time_s

    def record_connected(self, now: float) -> None:
        """Record that a manager accepted the handshake."""
        self.connected_at = self._received_at = now
        self.record_keepalive_ack(now)

    def record_data_received(self, now: float) -> None:
        """Record that data arrived from the manager, which restarts the silence timeout."""
        self._received_at = now

    def record_keepalive_ack(self, now: float) -> None:
        """Record that the manager acknowledged a keepalive."""
        self.last_ack_at = now
        self._unanswered_since = None

    @property
    def is_keepalive_unanswered(self) -> bool:
        """True while the manager has not acknowledged a sent keepalive."""
        return self._unanswered_since is not None

    def is_keepalive_ack_overdue(self, now: float) -> bool:
        """Return True if a keepalive has been unanswered for SUSPECT_AFTER_S, so the manager may be hanging."""
        return self._unanswered_since is not None and now - self._unanswered_since >= SUSPECT_AFTER_S

    def is_keepalive_due(self, now: float) -> bool:
        return now >= self._keepalive_at

    def is_manager_silent(self, now: float) -> bool:
        """Return True if the manager has sent nothing for `silence_timeout_s`, so the agent should reconnect."""
        return now >= self._received_at + self.settings.silence_timeout_s

    def is_forced_reconnect_due(self, now: float) -> bool:
        """True when the connection is older than `force_reconnect_interval`."""
        interval_s = self.settings.force_reconnect_interval_s
        return interval_s > 0 and now >= self.connected_at + interval_s

    def next_deadline(self) -> float:
        """Return the earliest monotonic time of the next keepalive, the silence timeout and the forced reconnect."""
        times = [self._keepalive_at, self._received_at + self.settings.silence_timeout_s]
        if self.settings.force_reconnect_interval_s > 0:
            times.append(self.connected_at + self.settings.force_reconnect_interval_s)
        return min(times)

    def build_keepalive(self, metadata: KeepaliveMetadata, local_ip: str | None, now: float) -> SendNow:
        """Return the command that sends a keepalive now, and schedule the next keepalive after `notify_time`."""
        self._keepalive_at = now + self.settings.notify_time_s
        self.last_keepalive_at = now
        if self._unanswered_since is None:
            self._unanswered_since = now
        text = keepalive.encode_keepalive(
            uname=metadata.uname,
            config_sum=metadata.config_sum,
            labels=metadata.labels,
            merged_sum=metadata.merged_sum,
            agent_ip=local_ip,
        )
        return SendNow(control.PREFIX + text.encode("utf-8", "replace"))
