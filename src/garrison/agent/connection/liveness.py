"""Keepalives, and the silence after which a manager counts as lost. Pure.

    connected ── keepalive every notify_time ──▶ unanswered for SUSPECT_S: keep the events in the buffer
                                              ──▶ silent for silence_s:    connect again
Source: docs/protocol/agent-channel.md 4.3, 4.4.
"""

from __future__ import annotations

from garrison.agent.commands import SendNow
from garrison.agent.connection.session_settings import AgentFacts, SessionSettings
from garrison.wire import control, keepalive

SUSPECT_S = 5.0
"""A manager that does not answer a keepalive for this time may hang, so the agent keeps its events."""


class Liveness:
    """Times of the last signs of life, in monotonic seconds. They outlast a connection."""

    def __init__(self, settings: SessionSettings) -> None:
        self.settings = settings
        self.connected_at = 0.0
        self.last_keepalive_at: float | None = None
        self.last_ack_at: float | None = None
        self._keepalive_at = 0.0
        self._received_at = 0.0
        self._unanswered_since: float | None = None

    def start(self, now: float) -> None:
        """The process begins."""
        self._keepalive_at = now + self.settings.notify_time_s

    def connected(self, now: float) -> None:
        """A manager accepted the handshake."""
        self.connected_at = self._received_at = now
        self.acknowledged(now)

    def received(self, now: float) -> None:
        """The manager sent something."""
        self._received_at = now

    def acknowledged(self, now: float) -> None:
        """The manager answered a keepalive."""
        self.last_ack_at = now
        self._unanswered_since = None

    @property
    def is_unanswered(self) -> bool:
        """True while a keepalive has no answer."""
        return self._unanswered_since is not None

    def is_suspect(self, now: float) -> bool:
        """True when a keepalive was not answered for SUSPECT_S."""
        return self._unanswered_since is not None and now - self._unanswered_since >= SUSPECT_S

    def is_keepalive_due(self, now: float) -> bool:
        return now >= self._keepalive_at

    def is_silent(self, now: float) -> bool:
        """True when the manager sent nothing for too long."""
        return now >= self._received_at + self.settings.silence_s

    def is_interval_over(self, now: float) -> bool:
        """True when the connection is older than `force_reconnect_interval`."""
        interval_s = self.settings.force_reconnect_interval_s
        return interval_s > 0 and now >= self.connected_at + interval_s

    def next_deadline(self) -> float:
        """The next time at which one of the conditions above may become true on an open connection."""
        times = [self._keepalive_at, self._received_at + self.settings.silence_s]
        if self.settings.force_reconnect_interval_s > 0:
            times.append(self.connected_at + self.settings.force_reconnect_interval_s)
        return min(times)

    def keepalive(self, facts: AgentFacts, local_ip: str | None, now: float) -> SendNow:
        """The keepalive to send now; the next one is due after `notify_time`."""
        self._keepalive_at = now + self.settings.notify_time_s
        self.last_keepalive_at = now
        if self._unanswered_since is None:
            self._unanswered_since = now
        text = keepalive.encode_keepalive(
            uname=facts.uname,
            config_sum=facts.config_sum,
            labels=facts.labels,
            merged_sum=facts.merged_sum,
            agent_ip=local_ip,
        )
        return SendNow(control.PREFIX + text.encode("utf-8", "replace"))
