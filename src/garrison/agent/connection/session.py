"""The agent's side of the secure channel as a state machine. Pure: events and the time in, commands out.

    start ─ no key ─▶ ENROLLING ⇄ ENROLL_PAUSE ─▶ SETTLING ─▶ LOADING ─┐
      └──── key ───────────────────────────────────────────────────────┤
                                                                       ▼
    RETRY_PAUSE ◀── failed ── HANDSHAKE ◀── connected ────────── CONNECTING ◀─────────────┐
      │  │                        │ ack                                ▲                   │
      │  └─ tries used up ─▶ ENROLLING (this server), once             │                   │
      └─────────────────────── next server ────────────────────────────┘                   │
                               CONNECTED ── lost, silent, force_reconnect, interval ────────┘

The agent connects again at once after a loss, and starts at the current server. Further behavior depends on its last
manager:

* After a stock manager, it works as stock agents do. It waits `retry_interval` after each failed attempt. After
  `max_retries` attempts it logs warning 4101 and tries the next server.
* After a Garrison node, and before its first connection, it fails over fast. It tries the next server at once, pauses
  only after a whole round, and enrolls only at a server that rejects its key. When a server is quiet (see `watchdog`),
  the driver searches `servers_to_probe`. The agent returns to a node that it left because of an orderly stop.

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
from garrison.agent.connection.orders import ManagerMessageHandler
from garrison.agent.connection.server_rotation import ServerRotation
from garrison.agent.connection.session_settings import KeepaliveMetadata, SessionSettings
from garrison.agent.connection.watchdog import CONFIRM_DATAGRAMS_AFTER_S, Watchdog
from garrison.config.model import ServerConfig
from garrison.core.log import printable
from garrison.wire import control
from garrison.wire.client_keys import KeyEntry
from garrison.wire.receipts import NODE_STOPS, Agreement

SHORT_CONNECTION_S = 1.0
"""After a connection that lasted less than this, the agent pauses for this long before it reconnects."""

ENROLL_PAUSE_STEP_S = 5.0
"""The pause between enrollment rounds grows by this much after each failed round."""

MAX_ENROLL_PAUSE_S = 60.0

FAILBACK_WINDOW_S = 3600.0
"""The agent returns to a gracefully stopped node if that node restarts within this time.

Otherwise the agent stays on its new node until `garrison cluster rebalance` moves it.
"""

_AGREEMENTS = {agreement.value: agreement for agreement in Agreement}


class SessionPhase(Enum):
    """A state of the agent's connection state machine; the module docstring shows the transitions."""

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
    """The state machine for an agent's enrollment, handshake, keepalives and failover.

    Its handlers return commands for the I/O driver.
    """

    def __init__(
        self, settings: SessionSettings, metadata: KeepaliveMetadata, key_entry: KeyEntry | None
    ) -> None:
        self.settings = settings
        self.keepalive_metadata = metadata
        self.entry = key_entry
        self.phase = SessionPhase.NEW
        self.servers = ServerRotation(settings.servers)
        self.liveness = Liveness(settings)
        self.watchdog = Watchdog()
        self.agreement: Agreement | None = None
        """The protocol extensions negotiated with the last manager that accepted the agent; None before the first
        handshake.
        """
        self._has_pong = False
        """True if the server of the current connection attempt has responded to a ping."""
        self._has_sent_hello = False
        self._failback_server: ServerConfig | None = None
        """The node that stopped gracefully. The agent returns to it if it restarts before `_failback_deadline`."""
        self._failback_deadline = 0.0
        self._is_failback_server_up = False
        self._orders = ManagerMessageHandler()
        self._wake_at: float | None = None
        self._local_ip: str | None = None
        self._enroll_index = 0
        self._enroll_pause_s = 0.0
        self._has_requested_new_key = False
        """True after the current server was asked for a new key because no connection to it succeeded."""
        self._next_metadata_report_at = 0.0
        self._was_connected = False
        self._was_lost = False
        self._reported_start = False

    @property
    def status(self) -> Status:
        if self.phase is SessionPhase.CONNECTED:
            return Status.CONNECTED
        return Status.DISCONNECTED if self._was_connected else Status.PENDING

    @property
    def servers_to_probe(self) -> tuple[ServerConfig, ...]:
        """The managers that the driver should now ping, each over a new connection, to find one to switch to.

        The driver reports a response with `decide_failover_to_reachable_server`.
        """
        if self.watchdog.is_overdue:
            return self.servers.servers_from_current
        if (
            self.phase is SessionPhase.CONNECTED
            and self._failback_server is not None
            and not self._is_failback_server_up
        ):
            return (self._failback_server,)
        return ()

    @property
    def _uses_fast_failover(self) -> bool:
        return self.settings.wants_receipts and self.agreement is not Agreement.NONE

    def is_reconnection_due(self, now: float) -> bool:
        """Return True if a working connection should be replaced, because the agent's former node is back or
        `force_reconnect_interval` has passed.
        """
        return self._is_failback_server_up or self.liveness.is_forced_reconnect_due(now)

    def can_send_events(self, now: float) -> bool:
        """Return True if the agent is connected and no keepalive acknowledgement is overdue."""
        return self.phase is SessionPhase.CONNECTED and not self.liveness.is_keepalive_ack_overdue(now)

    @property
    def reads_during_outage(self) -> bool:
        """True if the agent reads its logs without a manager, so that each event has its true time of reading.

        It does so unless its last manager took no ages.
        """
        return self.settings.wants_receipts and (self.agreement is None or self.agreement.has_ages)

    def next_deadline(self) -> float | None:
        """Return the monotonic time at which the session's next timer fires, or None if no timer is running."""
        times = [self._wake_at]
        if self.phase is SessionPhase.CONNECTED:
            times += [self.liveness.next_deadline(), self._orders.next_deadline()]
        return min((deadline for deadline in times if deadline is not None), default=None)

    # Events

    def start(self, now: float) -> list[Command]:
        """Return the agent's first commands: connect if it has a key, otherwise enroll, or exit if enrollment is
        disabled.
        """
        self.liveness.schedule_first_keepalive(now)
        if self.entry is not None:
            return self._connect(now)
        if not self.settings.enrollment_enabled:
            self.phase = SessionPhase.ENDED
            return [
                AgentLogLine("CRITICAL", "(1751): File client.keys not found or empty."),
                AgentLogLine("ERROR", "(4109): Unable to start without auth keys. Exiting."),
                EndAgent(1),
            ]
        return self._enroll_at_next_address()

    def begin_handshake(self, local_ip: str | None, now: float) -> list[Command]:
        """Begin the handshake on a newly opened connection. `local_ip` is the agent's address on that connection."""
        if self.phase is not SessionPhase.CONNECTING:
            return [CloseConnection()]
        self.phase = SessionPhase.HANDSHAKE
        self._local_ip = local_ip
        self._wake_at = now + self.settings.recv_timeout_s
        self._has_sent_hello = False
        if self._uses_fast_failover and self.agreement is not None and not self._has_pong:
            return [
                SendPing()
            ]  # a frozen node would read a hello much later, and register the agent as connected to it
        return self._send_startup_message()

    def _send_startup_message(self) -> list[Command]:
        self._has_sent_hello = True
        wants_extensions = self.settings.wants_receipts
        is_tcp = self.servers.current_server.protocol != "udp"
        return [
            SendNow(
                control.encode_startup(
                    self.settings.version,
                    wants_receipts=wants_extensions and is_tcp,
                    wants_heartbeats=wants_extensions,
                    wants_ages=wants_extensions,
                    wants_batches=wants_extensions and is_tcp,
                    bundle_part=self._orders.transfer.partial_bundle_md5_and_size
                    if wants_extensions and is_tcp
                    else None,
                )
            )
        ]

    def reset_silence_watchdog(self) -> None:
        """Reset the watchdog, because data arrived from the manager."""
        self.watchdog.disarm()

    def continue_handshake_after_pong(self) -> list[Command]:
        """Handle a pong or heartbeat from the manager. If the handshake was waiting for it, send the startup message."""
        self._has_pong = True
        return (
            self._send_startup_message()
            if self.phase is SessionPhase.HANDSHAKE and not self._has_sent_hello
            else []
        )

    def run_watchdog(self, now: float, *, has_unconfirmed_events: bool) -> list[Command]:
        """Start the timer that detects a silent manager, if events or a keepalive await confirmation.

        Returns a ping command if one is due.

        Call this after sending messages to the manager.
        """
        if self.phase is SessionPhase.CONNECTED and self._uses_fast_failover:
            if has_unconfirmed_events and self.agreement is not None and not self.agreement.has_receipts:
                self.watchdog.start_response_timers(now, CONFIRM_DATAGRAMS_AFTER_S)
            elif has_unconfirmed_events or self.liveness.is_keepalive_unanswered:
                self.watchdog.start_response_timers(now)
        return [SendPing()] if self.watchdog.run_due_timers(now) else []

    def decide_failover_to_reachable_server(self, server: ServerConfig, now: float) -> list[Command]:
        """Decide whether to switch to `server`, which has just responded to a ping on a new connection.

        Returns the commands for the switch, or an empty list if the agent stays.

        After a switch, the driver must call `begin_handshake`.
        """
        if server not in self.servers_to_probe:
            return []
        if not self.watchdog.is_overdue:
            self._is_failback_server_up = True
            return []
        is_connected = self.phase is SessionPhase.CONNECTED
        self.watchdog.disarm()
        silent = self.servers.current_server_label
        self.servers.select_server(server)
        self._was_lost = self._was_lost or is_connected
        self.phase, self._wake_at, self._has_pong = SessionPhase.CONNECTING, None, True
        return [
            AgentLogLine("WARNING", f"Server unavailable: {silent} is silent, and a new connection answers."),
            CloseConnection(),
            AgentLogLine("INFO", f"Trying to connect to server ({self.servers.current_server_label})."),
        ]

    def schedule_retry_after_connect_error(self, reason: str, now: float) -> list[Command]:
        """Log that the connection could not be opened, and schedule a retry or a new enrollment."""
        if self.phase is not SessionPhase.CONNECTING:
            return []
        text = f"(1216): Unable to connect to '{self.servers.current_server_label}': '{printable(reason)}'."
        return [AgentLogLine("ERROR", text), *self._retry_or_reenroll_after_failed_attempt(now)]

    def reconnect_after_connection_loss(self, now: float) -> list[Command]:
        """Handle a closed or broken connection: count a failed handshake, or reconnect if the session was established."""
        if self.phase is SessionPhase.HANDSHAKE:
            is_rejected = self._has_sent_hello and self.servers.current_server.protocol != "udp"
            return self._retry_or_reenroll_after_failed_attempt(now, is_rejected=is_rejected)
        if self.phase is not SessionPhase.CONNECTED:
            return []
        return [
            AgentLogLine("ERROR", "(1137): Lost connection with manager. Setting lock."),
            *self._reconnect(True, now),
        ]

    def disconnect_after_oversized_frame(self, now: float) -> list[Command]:
        """Drop the connection, because the manager announced a frame above the size limit."""
        return [
            AgentLogLine("ERROR", "Corrupt payload (exceeding size) received."),
            *self.reconnect_after_connection_loss(now),
        ]

    def report_decryption_failure(self, now: float) -> list[Command]:
        """Log a frame that could not be decrypted.

        This fails a handshake, but does not close an established connection.
        """
        address = self.servers.current_server.address
        problem: list[Command] = [
            AgentLogLine("WARNING", f"(1214): Problem receiving message from '{address}'.")
        ]
        if self.phase is not SessionPhase.HANDSHAKE:
            return problem
        return problem + self._retry_or_reenroll_after_failed_attempt(now, is_rejected=True)

    def process_manager_message(self, message: bytes, now: float) -> list[Command]:
        """Handle a decrypted message from the manager, and return the resulting commands."""
        if self.phase is SessionPhase.HANDSHAKE:
            return self._finish_handshake(message, now)
        if self.phase is not SessionPhase.CONNECTED:
            return []
        if not control.is_control_message(message):
            if self._orders.is_receiving_file:
                self.liveness.record_data_received(now)
            return self._orders.receive_pushed_file_chunk(message)
        self.liveness.record_data_received(now)
        control_message = control.decode_from_manager(message)
        if isinstance(control_message, control.Ack):
            self.liveness.record_keepalive_ack(now)
        elif isinstance(control_message, control.ForceReconnect):
            self._remember_failback_server(message, now)
            text = "Wazuh Agent will be reconnected because a reconnect message was received"
            return [AgentLogLine("INFO", text), *self._reconnect(False, now)]
        return self._orders.handle_control_message(control_message)

    def send_module_response_to_manager(
        self, request_id: str, response_body: bytes, now: float
    ) -> list[Command]:
        """Return the command that sends an agent module's response to the manager's request, if still connected."""
        return (
            self._orders.send_response_if_pending(request_id, response_body, now)
            if self.phase is SessionPhase.CONNECTED
            else []
        )

    def update_keepalive_metadata(self, metadata: KeepaliveMetadata, now: float) -> list[Command]:
        """Store the new checksums or labels, and report them in an immediate keepalive.

        This happens at most once per `notify_time`, because a manager may respond to each keepalive with a new bundle.
        """
        self.keepalive_metadata = metadata
        if self.phase is not SessionPhase.CONNECTED or now < self._next_metadata_report_at:
            return []
        self._next_metadata_report_at = now + self.settings.notify_time_s
        return [self.liveness.build_keepalive(metadata, self._local_ip, now)]

    def schedule_connect_or_enrollment_retry(self, key_entry: KeyEntry | None, now: float) -> list[Command]:
        """Schedule the connection after a successful enrollment, or a retry after a failed one.

        `key_entry` is the new, already stored key, or None after a failure.
        """
        if self.phase is not SessionPhase.ENROLLING:
            return []
        if key_entry is not None:
            self._enroll_pause_s = 0
            self.phase = SessionPhase.SETTLING
            delay_s = self.settings.delay_after_enrollment_s
            self._wake_at = now + delay_s
            return [AgentLogLine("INFO", f"Waiting {delay_s:g} seconds before server connection")]
        if self._has_requested_new_key:
            self.phase = SessionPhase.RETRY_PAUSE
            self._wake_at = now + self.servers.current_server.retry_interval_s
            return []
        self._enroll_index += 1
        if self._enroll_index < len(self.settings.enrollment_addresses):
            return self._enroll_at_next_address()
        self._enroll_index = 0
        self._enroll_pause_s = min(self._enroll_pause_s + ENROLL_PAUSE_STEP_S, MAX_ENROLL_PAUSE_S)
        self.phase = SessionPhase.ENROLL_PAUSE
        self._wake_at = now + self._enroll_pause_s
        return []

    def connect_with_loaded_key(self, key_entry: KeyEntry | None, now: float) -> list[Command]:
        """Connect with the key that was just read from client.keys, or enroll again if the file has no key."""
        if self.phase is not SessionPhase.LOADING:
            return []
        self.entry = key_entry
        if key_entry is None:
            self._has_requested_new_key = False
            return self._enroll_at_next_address()
        return self._connect(now)

    def run_due_timers(self, now: float) -> list[Command]:
        """Fire the timers that are due (keepalive, handshake timeout, retry pause), and return the resulting commands."""
        if self.phase is SessionPhase.CONNECTED:
            return self._run_timers_while_connected(now)
        if self._wake_at is None or now < self._wake_at:
            return []
        self._wake_at = None
        if self.phase is SessionPhase.HANDSHAKE:
            return self._retry_or_reenroll_after_failed_attempt(now, is_rejected=self._has_pong)
        if self.phase is SessionPhase.RETRY_PAUSE:
            return (
                self._retry_with_fast_failover(now)
                if self._uses_fast_failover
                else self._retry_like_wazuh_agent(now)
            )
        if self.phase is SessionPhase.ENROLL_PAUSE:
            return self._enroll_at_next_address()
        if self.phase is SessionPhase.SETTLING:
            self.phase = SessionPhase.LOADING
            return [LoadKey()]
        return []

    def reconfigure(self, settings: SessionSettings, now: float) -> list[Command]:
        """Apply new session settings. The agent reconnects immediately if its current server was removed."""
        self.settings = self.liveness.settings = settings
        if self._failback_server not in settings.servers:
            self._forget_failback_server()
        if self.servers.reconfigure(settings.servers) or self.phase is not SessionPhase.CONNECTED:
            return []
        return self._reconnect(False, now)

    def stop(self) -> list[Command]:
        """End the session: notify the manager of the shutdown if a connection is open, then close the connection."""
        open_phases = (SessionPhase.HANDSHAKE, SessionPhase.CONNECTED)
        goodbye: list[Command] = [SendNow(control.SHUTDOWN)] if self.phase in open_phases else []
        self.phase = SessionPhase.ENDED
        self.watchdog.disarm()
        return [*goodbye, CloseConnection()]

    # Transitions

    def _remember_failback_server(self, reconnect_message: bytes, now: float) -> None:
        """If the manager's reconnect message says that the node is shutting down, remember the node so that the agent
        can return to it later.
        """
        if reconnect_message != NODE_STOPS:
            self._forget_failback_server()
        elif self._failback_server is None:
            self._failback_server, self._failback_deadline = (
                self.servers.current_server,
                now + FAILBACK_WINDOW_S,
            )

    def _forget_failback_server(self) -> None:
        self._failback_server, self._is_failback_server_up = None, False

    def _connect(self, now: float) -> list[Command]:
        self.phase = SessionPhase.CONNECTING
        self._wake_at = None
        self._has_pong = False
        if self._uses_fast_failover:
            self.watchdog.start_handshake_timer(now)
        self.servers.tries += 1
        return [
            CloseConnection(),
            AgentLogLine("INFO", f"Trying to connect to server ({self.servers.current_server_label})."),
            Connect(self.servers.current_server),
        ]

    def _reconnect(
        self, was_connection_lost: bool, now: float, server: ServerConfig | None = None
    ) -> list[Command]:
        """Close the connection, and connect to `server` or to the current one."""
        self._was_lost = self._was_lost or was_connection_lost
        self._has_requested_new_key = self._is_failback_server_up = False
        self.watchdog.disarm()
        closing = AgentLogLine("INFO", f"Closing connection to server ({self.servers.current_server_label}).")
        if server is not None:
            self.servers.select_server(server)
        if now - self.liveness.connected_at >= SHORT_CONNECTION_S:
            return [closing, *self._connect(now)]
        self.phase = SessionPhase.RETRY_PAUSE
        self._wake_at = now + SHORT_CONNECTION_S
        return [closing, CloseConnection()]

    def _retry_or_reenroll_after_failed_attempt(
        self, now: float, *, is_rejected: bool = False
    ) -> list[Command]:
        """Count a failed connection attempt, then schedule a retry or enroll again.

        `is_rejected` means that the server is up but refused the handshake, so a new key may help.
        """
        closing: list[Command] = []
        if self.phase is SessionPhase.HANDSHAKE:
            text = f"Closing connection to server ({self.servers.current_server_label})."
            closing = [AgentLogLine("INFO", text), CloseConnection()]
        self.watchdog.disarm()
        self.servers.failures += 1
        if self._uses_fast_failover:
            needs_key, pause_s = is_rejected and self.servers.record_key_rejection(), self.servers.backoff_s
        else:
            needs_key, pause_s = (
                self.servers.has_reached_max_retries,
                self.servers.current_server.retry_interval_s,
            )
        if needs_key and self.settings.enrollment_enabled and not self._has_requested_new_key:
            self._has_requested_new_key = True
            self.phase = SessionPhase.ENROLLING
            self._wake_at = None
            return [*closing, Enroll(self.servers.current_server.address)]
        self.phase = SessionPhase.RETRY_PAUSE
        self._wake_at = now + pause_s
        return closing

    def _retry_with_fast_failover(self, now: float) -> list[Command]:
        """Start the next connection attempt, moving to the next manager after every failure."""
        if not self.servers.failures:
            return self._connect(now)
        lines: list[Command] = []
        if self.servers.have_all_reached_max_retries:
            lines = [
                self._build_no_server_reply_log_line(),
                AgentLogLine("WARNING", "Unable to connect to any server."),
            ]
        failed, self._has_requested_new_key = self.servers.current_server, False
        self.servers.select_next_server()
        if self.servers.current_server != failed:
            lines.append(self._build_trying_next_server_log_line())
        return lines + self._connect(now)

    def _retry_like_wazuh_agent(self, now: float) -> list[Command]:
        """Start the next connection attempt as Wazuh agents do: retry the same manager `max_retries` times, then move
        to the next.
        """
        if not self.servers.has_reached_max_retries:
            return self._connect(now)
        no_reply, self._has_requested_new_key = self._build_no_server_reply_log_line(), False
        if self.servers.select_next_server():
            return [no_reply, self._build_trying_next_server_log_line(), *self._connect(now)]
        return [no_reply, AgentLogLine("WARNING", "Unable to connect to any server."), *self._connect(now)]

    def _build_trying_next_server_log_line(self) -> AgentLogLine:
        return AgentLogLine(
            "INFO", f"Trying next server ip in the line: '{self.servers.current_server.address}'."
        )

    def _build_no_server_reply_log_line(self) -> AgentLogLine:
        waiting = (
            f"(4101): Waiting for server reply (not started). Tried: '{self.servers.current_server.address}'. "
            f"Ensure that the manager version is '{self.settings.version}' or higher."
        )
        return AgentLogLine("WARNING", waiting)

    def _finish_handshake(self, message: bytes, now: float) -> list[Command]:
        control_message = (
            control.decode_from_manager(message) if control.is_control_message(message) else None
        )
        if self.servers.current_server == self._failback_server:
            self._forget_failback_server()
        if isinstance(control_message, control.ManagerRefusal):
            address = self.servers.current_server.address
            text = f"Couldn't connect to server '{address}': '{printable(control_message.message)}'"
            return [AgentLogLine("WARNING", text), *self._retry_or_reenroll_after_failed_attempt(now)]
        if message not in _AGREEMENTS:
            return self._retry_or_reenroll_after_failed_attempt(now)
        self.agreement = _AGREEMENTS[message]
        self.watchdog.disarm()
        self.phase = SessionPhase.CONNECTED
        self._was_connected = True
        self._wake_at = None
        self.servers.reset()
        self._has_requested_new_key = False
        self.liveness.record_connected(now)
        self._orders.reset_for_new_connection(
            self.settings.retry_rule, is_udp=self.servers.current_server.protocol == "udp"
        )
        commands: list[Command] = [
            AgentLogLine("INFO", f"(4102): Connected to the server ({self.servers.current_server_label}).")
        ]
        if self._was_lost:
            self._was_lost = False
            commands.append(AgentLogLine("INFO", "Server responded. Releasing lock."))
        if not self._reported_start and self.entry is not None:
            self._reported_start = True
            commands.append(SendNow(encode_agent_started_event(self.entry)))
        if self.liveness.is_keepalive_due(now) or self.settings.keepalive_on_connect:
            commands.append(self.liveness.build_keepalive(self.keepalive_metadata, self._local_ip, now))
        return commands

    def _run_timers_while_connected(self, now: float) -> list[Command]:
        if self.liveness.is_manager_silent(now):
            following = self.servers.servers_from_current[1:] if self._uses_fast_failover else ()
            unavailable = AgentLogLine("WARNING", "Server unavailable. Setting lock.")
            return [unavailable, *self._reconnect(True, now, next(iter(following), None))]
        if self._is_failback_server_up:
            home = self._failback_server
            self._forget_failback_server()
            text = "Wazuh Agent will be reconnected because its former server runs again"
            return [AgentLogLine("INFO", text), *self._reconnect(False, now, home)]
        if now >= self._failback_deadline:
            self._forget_failback_server()
        if self.liveness.is_forced_reconnect_due(now):
            text = "Wazuh Agent will be reconnected because the force_reconnect_interval has passed"
            return [AgentLogLine("INFO", text), *self._reconnect(False, now)]
        commands: list[Command] = []
        if self.liveness.is_keepalive_due(now):
            commands.append(self.liveness.build_keepalive(self.keepalive_metadata, self._local_ip, now))
        return commands + self._orders.resend_overdue_responses(now)

    def _enroll_at_next_address(self) -> list[Command]:
        self.phase = SessionPhase.ENROLLING
        self._wake_at = None
        addresses = self.settings.enrollment_addresses
        self._enroll_index = min(self._enroll_index, len(addresses) - 1)
        return [Enroll(addresses[self._enroll_index])]


def encode_agent_started_event(entry: KeyEntry) -> bytes:
    """Encode the "Agent started" event, which the agent sends after its first handshake."""
    return f"1:wazuh-agent:ossec: Agent started: '{entry.name}->{entry.ip}'.".encode()
