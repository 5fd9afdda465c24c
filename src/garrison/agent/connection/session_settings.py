"""Values that the agent's session works with: its settings, and the facts that keepalives report. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field

from garrison.agent.requests import RetryRule
from garrison.config.model import ServerConfig


@dataclass(frozen=True, slots=True, kw_only=True)
class SessionSettings:
    """Settings from ossec.conf and the internal options."""

    servers: tuple[ServerConfig, ...]
    version: str
    local_ip: str | None = None
    """The source address of all connections; None lets the system choose."""
    notify_time_s: float = 20
    time_reconnect_s: float = 60
    force_reconnect_interval_s: float = 0
    """0: never."""
    recv_timeout_s: float = 60
    wants_receipts: bool = False
    """False turns all extensions off: receipts, heartbeats, and the fast failover."""
    keepalive_on_connect: bool = True
    """False works as 4.14.7 does: the timer starts with the process, and a reconnection does not reset it."""
    enrollment_enabled: bool = True
    enrollment_address: str | None = None
    delay_after_enrollment_s: float = 20
    retry_rule: RetryRule = field(default_factory=RetryRule)

    @property
    def silence_s(self) -> float:
        """The longest silence of a manager: `time_reconnect`, or 3 notify times when that is too short."""
        if self.time_reconnect_s <= self.notify_time_s:
            return 3 * self.notify_time_s
        return self.time_reconnect_s

    @property
    def enrollment_addresses(self) -> list[str]:
        """The enrollment services in the order in which they are tried."""
        if self.enrollment_address:
            return [self.enrollment_address]
        return [server.address for server in self.servers]


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentFacts:
    """Content of a keepalive, except the address of the socket."""

    uname: str
    config_sum: str | None = None
    merged_sum: str | None = None
    labels: tuple[str, ...] = ()
    """Whole lines: `"key":value`, hidden ones with `!` in front."""
