"""The agent's side of the secure channel as a state machine. Pure: events and the time in, commands out.

    start ─ no key ─▶ ENROLLING ⇄ ENROLL_PAUSE ─▶ SETTLING ─▶ LOADING ─┐
      └──── key ───────────────────────────────────────────────────────┤
                                                                       ▼
    RETRY_PAUSE ◀── failed ── HANDSHAKE ◀── connected ────────── CONNECTING ◀─────────────┐
      │  │                        │ ack                                ▲                   │
      │  └─ tries used up ─▶ ENROLLING (this server), once             │                   │
      └─────────────────────── next server ────────────────────────────┘                   │
                               CONNECTED ── lost, silent, force_reconnect, interval ────────┘

The agent connects again at once after a loss, and starts at the current server. The rest depends on its last manager:

* After a stock manager, it works as stock agents do. It waits `retry_interval` after each failed attempt. After
  `max_retries` attempts it logs warning 4101 and tries the next server.
* After a Garrison node, and before its first connection, it fails over fast. It tries the next server at once, pauses
  only after a whole round, and enrolls only at a server that rejects its key. When a server is quiet (see `watchdog`),
  the driver searches `wanted_servers`. The agent returns to a node that it left because of an orderly stop.

Two things differ from agents of 4.14.7. A keepalive follows every handshake at once, as it did up to 4.14.6, so that the
agent becomes active on its new node without delay. And events stay in the buffer while a keepalive is unanswered for
some seconds, so that a manager that hangs loses seconds of them and not a minute.
Source: docs/protocol/agent-channel.md 4.
"""

from __future__ import annotations

from enum import Enum

from garrison.agent.commands import (
    AgentLogLine,
    CloseConnection,
    Command,
    Connect,
    EndAgent,
    Enroll,
    LoadKey,
    SendNow,
    SendPing,
    Status,
)
from garrison.agent.connection.liveness import Liveness
from garrison.agent.connection.orders import ManagerOrders
from garrison.agent.connection.server_rotation import ServerRotation
from garrison.agent.connection.session_settings import AgentFacts, SessionSettings
from garrison.agent.connection.watchdog import CONFIRM_DATAGRAMS_AFTER_S, Watchdog
from garrison.config.model import ServerConfig
from garrison.core.log import printable
from garrison.wire import control
from garrison.wire.client_keys import KeyEntry
from garrison.wire.receipts import NODE_STOPS, Agreement

SHORT_CONNECTION_S = 1.0
"""A connection that ended sooner is followed by a pause of this length."""

ENROLL_PAUSE_STEP_S = 5.0
"""The pause between enrollment rounds grows by this."""

MAX_ENROLL_PAUSE_S = 60.0

RETURN_WITHIN_S = 3600.0
"""The agent returns to a node that stopped in order when the node runs again within this time. Later it stays where it
is, until `garrison cluster rebalance` moves it."""

_AGREEMENTS = {agreement.value: agreement for agreement in Agreement}


class SessionPhase(Enum):
    """A state of the machine; the module's docstring shows the transitions."""

    NEW = "new"
    ENROLLING = "enrolling"
    ENROLL_PAUSE = "enroll pause"
    SETTLING = "settling"
    LOADING = "loading"
    CONNECTING = "connecting"
    HANDSHAKE = "handshake"
    RETRY_PAUSE = "retry pause"
    CONNECTED = "connected"
    ENDED = "ended"


class AgentSession:
    """The connections of one agent process to its managers, one after the other."""

    def __init__(self, settings: SessionSettings, facts: AgentFacts, entry: KeyEntry | None) -> None:
        self.settings = settings
        self.facts = facts
        self.entry = entry
        self.phase = SessionPhase.NEW
        self.servers = ServerRotation(settings.servers)
        self.liveness = Liveness(settings)
        self.watchdog = Watchdog()
        self.agreement: Agreement | None = None
        """The extensions of the last manager that accepted the agent; None before the first one."""
        self._has_pong = False
        """True when the server of this attempt has answered a ping."""
        self._has_sent_hello = False
        self._home: ServerConfig | None = None
        """The node that stopped in order, and to which the agent returns until `_return_until`."""
        self._return_until = 0.0
        self._is_home_back = False
        self._orders = ManagerOrders()
        self._wake_at: float | None = None
        self._local_ip: str | None = None
        self._enroll_index = 0
        self._enroll_pause_s = 0.0
        self._asked_again = False
        """True after the current server was asked for a new key because no connection to it succeeded."""
        self._facts_after = 0.0
        self._was_connected = False
        self._was_lost = False
        self._reported_start = False

    @property
    def status(self) -> Status:
        if self.phase is SessionPhase.CONNECTED:
            return Status.CONNECTED
        return Status.DISCONNECTED if self._was_connected else Status.PENDING

    @property
    def wanted_servers(self) -> tuple[ServerConfig, ...]:
        """The servers that the driver must ping on new connections now; it reports with `server_answered`."""
        if self.watchdog.is_overdue:
            return self.servers.from_current
        if self.phase is SessionPhase.CONNECTED and self._home is not None and not self._is_home_back:
            return (self._home,)
        return ()

    @property
    def _fails_over_fast(self) -> bool:
        return self.settings.wants_receipts and self.agreement is not Agreement.NONE

    def is_reconnection_due(self, now: float) -> bool:
        """True when the agent wants to end a connection that works."""
        return self._is_home_back or self.liveness.is_interval_over(now)

    def may_send_events(self, now: float) -> bool:
        """True while the events of the buffer may be sent."""
        return self.phase is SessionPhase.CONNECTED and not self.liveness.is_suspect(now)

    def next_deadline(self) -> float | None:
        """The next time at which `expire` has something to do; None when no timer runs."""
        times = [self._wake_at]
        if self.phase is SessionPhase.CONNECTED:
            times += [self.liveness.next_deadline(), self._orders.next_deadline()]
        return min((at for at in times if at is not None), default=None)

    # Events

    def start(self, now: float) -> list[Command]:
        """The process begins."""
        self.liveness.start(now)
        if self.entry is not None:
            return self._connect(now)
        if not self.settings.enrollment_enabled:
            self.phase = SessionPhase.ENDED
            return [
                AgentLogLine("CRITICAL", "(1751): File client.keys not found or empty."),
                AgentLogLine("ERROR", "(4109): Unable to start without auth keys. Exiting."),
                EndAgent(1),
            ]
        return self._enroll_next()

    def connected(self, local_ip: str | None, now: float) -> list[Command]:
        """The connection is open; `local_ip` is the agent's address on it."""
        if self.phase is not SessionPhase.CONNECTING:
            return [CloseConnection()]
        self.phase = SessionPhase.HANDSHAKE
        self._local_ip = local_ip
        self._wake_at = now + self.settings.recv_timeout_s
        self._has_sent_hello = False
        if self._fails_over_fast and self.agreement is not None and not self._has_pong:
            return [SendPing()]  # a frozen node would read a hello much later, and take the agent for its own
        return self._send_hello()

    def _send_hello(self) -> list[Command]:
        self._has_sent_hello = True
        asks = self.settings.wants_receipts
        is_tcp = self.servers.current.protocol != "udp"
        return [
            SendNow(
                control.encode_startup(
                    self.settings.version,
                    wants_receipts=asks and is_tcp,
                    wants_heartbeats=asks,
                    bundle_part=self._orders.transfer.bundle_part if asks and is_tcp else None,
                )
            )
        ]

    def heard(self) -> None:
        """Data arrived on the connection."""
        self.watchdog.clear()

    def ponged(self) -> list[Command]:
        """The server answered a ping, or sent a heartbeat."""
        self._has_pong = True
        return self._send_hello() if self.phase is SessionPhase.HANDSHAKE and not self._has_sent_hello else []

    def watch(self, now: float, *, has_unconfirmed: bool) -> list[Command]:
        """Run the watchdog; call this after sending. `has_unconfirmed`: events wait for the node's confirmation."""
        if self.phase is SessionPhase.CONNECTED and self._fails_over_fast:
            if has_unconfirmed and self.agreement is Agreement.HEARTBEATS:
                self.watchdog.expect_answer(now, CONFIRM_DATAGRAMS_AFTER_S)
            elif has_unconfirmed or self.liveness.is_unanswered:
                self.watchdog.expect_answer(now)
        return [SendPing()] if self.watchdog.expire(now) else []

    def server_answered(self, server: ServerConfig, now: float) -> list[Command]:
        """One of `wanted_servers` answered. Without commands, the agent stays; else the driver reports `connected`."""
        if server not in self.wanted_servers:
            return []
        if not self.watchdog.is_overdue:
            self._is_home_back = True
            return []
        is_connected = self.phase is SessionPhase.CONNECTED
        self.watchdog.clear()
        if is_connected and server == self.servers.current and self.agreement is Agreement.RECEIPTS:
            return []  # a node of 0.3.0 has no heartbeats: this is its sign of backpressure
        silent = self.servers.shown
        self.servers.select(server)
        self._was_lost = self._was_lost or is_connected
        self.phase, self._wake_at, self._has_pong = SessionPhase.CONNECTING, None, True
        return [
            AgentLogLine("WARNING", f"Server unavailable: {silent} is silent, and a new connection answers."),
            CloseConnection(),
            AgentLogLine("INFO", f"Trying to connect to server ({self.servers.shown})."),
        ]

    def connect_failed(self, reason: str, now: float) -> list[Command]:
        """The connection could not be opened."""
        if self.phase is not SessionPhase.CONNECTING:
            return []
        text = f"(1216): Unable to connect to '{self.servers.shown}': '{printable(reason)}'."
        return [AgentLogLine("ERROR", text), *self._attempt_failed(now)]

    def lost(self, now: float) -> list[Command]:
        """The connection was closed or broke."""
        if self.phase is SessionPhase.HANDSHAKE:
            is_rejected = self._has_sent_hello and self.servers.current.protocol != "udp"
            return self._attempt_failed(now, is_rejected=is_rejected)
        if self.phase is not SessionPhase.CONNECTED:
            return []
        return [
            AgentLogLine("ERROR", "(1137): Lost connection with manager. Setting lock."),
            *self._reconnect(True, now),
        ]

    def oversize(self, now: float) -> list[Command]:
        """The manager announced a frame above the limit, so the connection cannot be used any more."""
        return [AgentLogLine("ERROR", "Corrupt payload (exceeding size) received."), *self.lost(now)]

    def undecryptable(self, now: float) -> list[Command]:
        """A frame could not be decrypted. This ends a handshake, but not an established connection."""
        address = self.servers.current.address
        problem: list[Command] = [
            AgentLogLine("WARNING", f"(1214): Problem receiving message from '{address}'.")
        ]
        if self.phase is not SessionPhase.HANDSHAKE:
            return problem
        return problem + self._attempt_failed(now, is_rejected=True)

    def received(self, message: bytes, now: float) -> list[Command]:
        """The manager sent `message`, which is decrypted and checked."""
        if self.phase is SessionPhase.HANDSHAKE:
            return self._finish_handshake(message, now)
        if self.phase is not SessionPhase.CONNECTED:
            return []
        if not control.is_control(message):
            if self._orders.is_receiving_file:
                self.liveness.received(now)
            return self._orders.receive_chunk(message)
        self.liveness.received(now)
        order = control.decode_from_manager(message)
        if isinstance(order, control.Ack):
            self.liveness.acknowledged(now)
        elif isinstance(order, control.ForceReconnect):
            self._remember_home_node(message, now)
            text = "Wazuh Agent will be reconnected because a reconnect message was received"
            return [AgentLogLine("INFO", text), *self._reconnect(False, now)]
        return self._orders.receive(order)

    def answered(self, counter: str, body: bytes, now: float) -> list[Command]:
        """The answer to a request of `AskAgentModule` is ready."""
        return self._orders.answered(counter, body, now) if self.phase is SessionPhase.CONNECTED else []

    def facts_changed(self, facts: AgentFacts, now: float) -> list[Command]:
        """Report new checksums or labels at once, but only once in `notify_time`, because a manager may answer each
        keepalive with a new bundle."""
        self.facts = facts
        if self.phase is not SessionPhase.CONNECTED or now < self._facts_after:
            return []
        self._facts_after = now + self.settings.notify_time_s
        return [self.liveness.keepalive(facts, self._local_ip, now)]

    def enrolled(self, entry: KeyEntry | None, now: float) -> list[Command]:
        """The enrollment ended. `entry` is stored already; it is None after a failure, whose reason was logged."""
        if self.phase is not SessionPhase.ENROLLING:
            return []
        if entry is not None:
            self._enroll_pause_s = 0
            self.phase = SessionPhase.SETTLING
            delay_s = self.settings.delay_after_enrollment_s
            self._wake_at = now + delay_s
            return [AgentLogLine("INFO", f"Waiting {delay_s:g} seconds before server connection")]
        if self._asked_again:
            self.phase = SessionPhase.RETRY_PAUSE
            self._wake_at = now + self.servers.current.retry_interval_s
            return []
        self._enroll_index += 1
        if self._enroll_index < len(self.settings.enrollment_addresses):
            return self._enroll_next()
        self._enroll_index = 0
        self._enroll_pause_s = min(self._enroll_pause_s + ENROLL_PAUSE_STEP_S, MAX_ENROLL_PAUSE_S)
        self.phase = SessionPhase.ENROLL_PAUSE
        self._wake_at = now + self._enroll_pause_s
        return []

    def key_loaded(self, entry: KeyEntry | None, now: float) -> list[Command]:
        """client.keys was read again."""
        if self.phase is not SessionPhase.LOADING:
            return []
        self.entry = entry
        if entry is None:
            self._asked_again = False
            return self._enroll_next()
        return self._connect(now)

    def expire(self, now: float) -> list[Command]:
        """Return the commands that are due at `now`."""
        if self.phase is SessionPhase.CONNECTED:
            return self._expire_connected(now)
        if self._wake_at is None or now < self._wake_at:
            return []
        self._wake_at = None
        if self.phase is SessionPhase.HANDSHAKE:
            return self._attempt_failed(now, is_rejected=self._has_pong)
        if self.phase is SessionPhase.RETRY_PAUSE:
            return self._try_next(now) if self._fails_over_fast else self._try_again(now)
        if self.phase is SessionPhase.ENROLL_PAUSE:
            return self._enroll_next()
        if self.phase is SessionPhase.SETTLING:
            self.phase = SessionPhase.LOADING
            return [LoadKey()]
        return []

    def reconfigure(self, settings: SessionSettings, now: float) -> list[Command]:
        """Use other settings. The agent connects again at once when its current server was removed."""
        self.settings = self.liveness.settings = settings
        if self._home not in settings.servers:
            self._forget_home()
        if self.servers.reconfigure(settings.servers) or self.phase is not SessionPhase.CONNECTED:
            return []
        return self._reconnect(False, now)

    def stop(self) -> list[Command]:
        """The process ends: tell the manager, if a connection is open."""
        open_phases = (SessionPhase.HANDSHAKE, SessionPhase.CONNECTED)
        goodbye: list[Command] = [SendNow(control.SHUTDOWN)] if self.phase in open_phases else []
        self.phase = SessionPhase.ENDED
        self.watchdog.clear()
        return [*goodbye, CloseConnection()]

    # Transitions

    def _remember_home_node(self, order: bytes, now: float) -> None:
        """Remember a node that stops. A node of 0.3.0 gives no reason, so it counts as stopping unless it refuses."""
        if order != NODE_STOPS and self.agreement is not Agreement.RECEIPTS:
            self._forget_home()
        elif self._home is None:
            self._home, self._return_until = self.servers.current, now + RETURN_WITHIN_S

    def _forget_home(self) -> None:
        self._home, self._is_home_back = None, False

    def _connect(self, now: float) -> list[Command]:
        self.phase = SessionPhase.CONNECTING
        self._wake_at = None
        self._has_pong = False
        if self._fails_over_fast:
            self.watchdog.expect_greeting(now)
        self.servers.tries += 1
        return [
            CloseConnection(),
            AgentLogLine("INFO", f"Trying to connect to server ({self.servers.shown})."),
            Connect(self.servers.current),
        ]

    def _reconnect(self, is_loss: bool, now: float, server: ServerConfig | None = None) -> list[Command]:
        """Close the connection, and connect to `server` or to the current one."""
        self._was_lost = self._was_lost or is_loss
        self._asked_again = self._is_home_back = False
        self.watchdog.clear()
        closing = AgentLogLine("INFO", f"Closing connection to server ({self.servers.shown}).")
        if server is not None:
            self.servers.select(server)
        if now - self.liveness.connected_at >= SHORT_CONNECTION_S:
            return [closing, *self._connect(now)]
        self.phase = SessionPhase.RETRY_PAUSE
        self._wake_at = now + SHORT_CONNECTION_S
        return [closing, CloseConnection()]

    def _attempt_failed(self, now: float, *, is_rejected: bool = False) -> list[Command]:
        """`is_rejected`: the server lives and did not accept the hello, so a new key may help."""
        closing: list[Command] = []
        if self.phase is SessionPhase.HANDSHAKE:
            text = f"Closing connection to server ({self.servers.shown})."
            closing = [AgentLogLine("INFO", text), CloseConnection()]
        self.watchdog.clear()
        self.servers.failures += 1
        if self._fails_over_fast:
            needs_key, pause_s = is_rejected and self.servers.count_rejection(), self.servers.round_pause_s
        else:
            needs_key, pause_s = self.servers.is_exhausted, self.servers.current.retry_interval_s
        if needs_key and self.settings.enrollment_enabled and not self._asked_again:
            self._asked_again = True
            self.phase = SessionPhase.ENROLLING
            self._wake_at = None
            return [*closing, Enroll(self.servers.current.address)]
        self.phase = SessionPhase.RETRY_PAUSE
        self._wake_at = now + pause_s
        return closing

    def _try_next(self, now: float) -> list[Command]:
        """The next attempt of a fast failover."""
        if not self.servers.failures:
            return self._connect(now)
        lines: list[Command] = []
        if self.servers.are_all_exhausted:
            lines = [self._no_reply_log_line(), AgentLogLine("WARNING", "Unable to connect to any server.")]
        failed, self._asked_again = self.servers.current, False
        self.servers.advance()
        if self.servers.current != failed:
            lines.append(self._next_server_log_line())
        return lines + self._connect(now)

    def _try_again(self, now: float) -> list[Command]:
        """The next attempt in the order of stock agents."""
        if not self.servers.is_exhausted:
            return self._connect(now)
        no_reply, self._asked_again = self._no_reply_log_line(), False
        if self.servers.advance():
            return [no_reply, self._next_server_log_line(), *self._connect(now)]
        return [no_reply, AgentLogLine("WARNING", "Unable to connect to any server."), *self._connect(now)]

    def _next_server_log_line(self) -> AgentLogLine:
        return AgentLogLine("INFO", f"Trying next server ip in the line: '{self.servers.current.address}'.")

    def _no_reply_log_line(self) -> AgentLogLine:
        waiting = (
            f"(4101): Waiting for server reply (not started). Tried: '{self.servers.current.address}'. "
            f"Ensure that the manager version is '{self.settings.version}' or higher."
        )
        return AgentLogLine("WARNING", waiting)

    def _finish_handshake(self, message: bytes, now: float) -> list[Command]:
        order = control.decode_from_manager(message) if control.is_control(message) else None
        if self.servers.current == self._home:
            self._forget_home()
        if isinstance(order, control.ManagerRefusal):
            address = self.servers.current.address
            text = f"Couldn't connect to server '{address}': '{printable(order.message)}'"
            return [AgentLogLine("WARNING", text), *self._attempt_failed(now)]
        if message not in _AGREEMENTS:
            return self._attempt_failed(now)
        self.agreement = _AGREEMENTS[message]
        self.watchdog.clear()
        self.phase = SessionPhase.CONNECTED
        self._was_connected = True
        self._wake_at = None
        self.servers.reset()
        self._asked_again = False
        self.liveness.connected(now)
        self._orders.begin(self.settings.retry_rule, is_udp=self.servers.current.protocol == "udp")
        commands: list[Command] = [
            AgentLogLine("INFO", f"(4102): Connected to the server ({self.servers.shown}).")
        ]
        if self._was_lost:
            self._was_lost = False
            commands.append(AgentLogLine("INFO", "Server responded. Releasing lock."))
        if not self._reported_start and self.entry is not None:
            self._reported_start = True
            commands.append(SendNow(started_event(self.entry)))
        if self.liveness.is_keepalive_due(now) or self.settings.keepalive_on_connect:
            commands.append(self.liveness.keepalive(self.facts, self._local_ip, now))
        return commands

    def _expire_connected(self, now: float) -> list[Command]:
        if self.liveness.is_silent(now):
            following = self.servers.from_current[1:] if self._fails_over_fast else ()
            unavailable = AgentLogLine("WARNING", "Server unavailable. Setting lock.")
            return [unavailable, *self._reconnect(True, now, next(iter(following), None))]
        if self._is_home_back:
            home = self._home
            self._forget_home()
            text = "Wazuh Agent will be reconnected because its former server runs again"
            return [AgentLogLine("INFO", text), *self._reconnect(False, now, home)]
        if now >= self._return_until:
            self._forget_home()
        if self.liveness.is_interval_over(now):
            text = "Wazuh Agent will be reconnected because the force_reconnect_interval has passed"
            return [AgentLogLine("INFO", text), *self._reconnect(False, now)]
        commands: list[Command] = []
        if self.liveness.is_keepalive_due(now):
            commands.append(self.liveness.keepalive(self.facts, self._local_ip, now))
        return commands + self._orders.expire(now)

    def _enroll_next(self) -> list[Command]:
        self.phase = SessionPhase.ENROLLING
        self._wake_at = None
        addresses = self.settings.enrollment_addresses
        self._enroll_index = min(self._enroll_index, len(addresses) - 1)
        return [Enroll(addresses[self._enroll_index])]


def started_event(entry: KeyEntry) -> bytes:
    """The event that follows the first handshake of a process."""
    return f"1:wazuh-agent:ossec: Agent started: '{entry.name}->{entry.ip}'.".encode()
