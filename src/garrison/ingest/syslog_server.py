"""Receives syslog from senders without an agent: one `<remote>` block with `<connection>syslog`.

The address of a sender is the location of its events, after the id and name of its source if it has one.
Only configured addresses and networks may send. TCP senders are
not read while there is no room for events, or while they are over their budget. UDP senders cannot be slowed down, so
lost datagrams are counted and logged.
Source: docs/protocol/agent-channel.md 8.6; docs/protocol/alerts.md 7.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import ssl
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Protocol, cast

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.addresses import parse_ip_address
from garrison.core.clock import Clock
from garrison.core.errors import ConfigError
from garrison.core.limits.budget import Budget
from garrison.core.limits.rate import RateLimit
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import Stop, TaskSet, sleep_or_stop
from garrison.ingest.listener import open_listening_socket
from garrison.ingest.peer_log_limit import PeerLogLimit
from garrison.ingest.ports import IntakeReport
from garrison.ingest.sender_budgets import SenderBudgets
from garrison.ingest.syslog_tls import TlsStream
from garrison.ingest.tcp_peer import count_dropped_datagrams
from garrison.wire.syslog_frame import MAX_MESSAGE_BYTES, Framing, SyslogStream, parse_datagram

MAX_CONNECTIONS = 4_096

MAX_CONNECTIONS_PER_SOURCE = 256
"""Maximum number of TCP connections from one address."""

HANDSHAKE_TIMEOUT_S = 10.0
"""A TLS connection is closed if its handshake takes longer."""

HANDSHAKES_PER_S = 20.0
"""TLS connections that one address may open in a second, after MAX_CONNECTIONS_PER_SOURCE at once."""

MAX_UNSENT_TLS_BYTES = 1 << 17
"""A TLS connection is closed if its sender asks for more answers than this, and does not read them."""

MAX_DATAGRAMS = 128
"""Maximum number of datagrams that are read in one iteration of the event loop."""

SHUTDOWN_POLL_S = 0.01
MAX_SHUTDOWN_POLLS = 100
"""Maximum number of polls for the senders' remaining data during shutdown."""

REPORT_INTERVAL_S = 10.0

SILENCE_S = 1.0
"""Idle time after which a TCP message without a delimiter counts as complete."""

MAX_KNOWN_FRAMINGS = 10_000
"""Senders whose framing is remembered, so that it is logged once."""

NOBODY_ALLOWED = (
    "No IP or network allowed in the access list for syslog. Port %d is not opened: add <allowed-ips>."
)

log = ProgramAdapter(__name__, "wazuh-remoted")

_Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class LineSink(Protocol):
    """Receives the syslog lines of senders in order, and signals backpressure."""

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """Accept a sender's lines.

        Return False if the sink is now full; the caller then stops reading until `wait_for_room` returns.
        """
        ...

    async def wait_for_room(self) -> None:
        """Wait until the sink has room for more lines."""
        ...


class SyslogAccessList:
    """The networks that are allowed or denied to send syslog. A denial takes precedence."""

    def __init__(self, config: RemoteConfig) -> None:
        self._denied = [ipaddress.ip_network(text, strict=False) for text in config.denied_ips]
        self._allowed = [ipaddress.ip_network(text, strict=False) for text in config.allowed_ips]

    @property
    def is_empty(self) -> bool:
        """True if no network is allowed to send syslog."""
        return not self._allowed

    def allows(self, address: str) -> bool:
        """Return True if the address is in an allowed network and is not in a denied network."""
        parsed_address = ipaddress.ip_address(address)
        return _is_in_networks(self._allowed, parsed_address) and not _is_in_networks(
            self._denied, parsed_address
        )


def _is_in_networks(
    networks: Sequence[_Network], address: ipaddress.IPv4Address | ipaddress.IPv6Address
) -> bool:
    return any(network.version == address.version and address in network for network in networks)


def normalize_address(text: str) -> str:
    """Return an IP address as events show it: without an IPv6 zone, and an IPv4-mapped address as plain IPv4."""
    if (address := parse_ip_address(text)) is None:
        raise ValueError("not an IP address")
    return str(address)


class SyslogServer:
    """Receives syslog over TCP and UDP for one `<remote>` block."""

    def __init__(
        self,
        config: RemoteConfig,
        options: InternalOptions,
        sink: LineSink,
        clock: Clock,
        node_budget: Budget | None = None,
        *,
        route: Callable[[str, Sequence[str] | None], str] = lambda address, names: "",
        open_tls: Callable[[], ssl.SSLContext] | None = None,
    ) -> None:
        """`route` is `SourceRouter.route_syslog`. A port with `<tls>` needs `open_tls`."""
        self._route = route
        self._open_tls = open_tls
        self._tls_context: ssl.SSLContext | None = None
        self._handshakes = RateLimit(burst=MAX_CONNECTIONS_PER_SOURCE, per_s=HANDSHAKES_PER_S)
        self._budgets = SenderBudgets(
            "syslog", options.garrison_syslog_eps, options.garrison_syslog_kb_per_s, node_budget or Budget()
        )
        self._is_ending = False
        self._unopened: set[str] = set()
        self._config = config
        self._options = options
        self._sink = sink
        self._clock = clock
        self._access = SyslogAccessList(config)
        self._peer_log_limit = PeerLogLimit()
        self._task_set = TaskSet("syslog")
        self._peers: set[_SyslogConnection] = set()
        self._of_source: Counter[str] = Counter()
        self._datagrams: socket.socket | None = None
        self._is_full = False
        self.lost_datagrams = 0
        self.cut_messages = 0
        self._over_budget = self._refused = 0
        self._reported_lost, self._reported_cut = 0, 0
        self._framings: set[tuple[str, Framing]] = set()
        self.listening = asyncio.Event()

    @property
    def will_listen(self) -> bool:
        """True if at least one sender is allowed; otherwise the port stays closed."""
        return not self._access.is_empty

    # -- life

    async def run(self, stop: Stop) -> None:
        """Receive syslog messages until `stop` is set. Raises `ConfigError` 1206 if the port is in use."""
        if self._access.is_empty:
            log.error(NOBODY_ALLOWED, self._config.port)
            await stop.wait()
            return
        if self._config.tls:
            assert self._open_tls is not None
            self._tls_context = self._open_tls()
        loop = asyncio.get_running_loop()
        server: asyncio.Server | None = None
        try:
            if (sock := self._open_protocol_socket("tcp", socket.SOCK_STREAM)) is not None:
                server = await loop.create_server(lambda: _SyslogConnection(self), sock=sock)
            self._datagrams = self._open_protocol_socket("udp", socket.SOCK_DGRAM)
            if self._datagrams is not None:
                loop.add_reader(self._datagrams.fileno(), self._read_datagrams)
            words = ",".join(word.upper() for word in sorted(self._config.protocols - self._unopened))
            log.info("Listening on port %d/%s (syslog).", self._config.port, words)
            self.listening.set()
            while await sleep_or_stop(self._clock, REPORT_INTERVAL_S, stop):
                self._log_lost_and_truncated_messages()
        finally:
            self._log_lost_and_truncated_messages()
            self.listening.clear()
            if server is not None:
                server.close()
            await self._drain_senders()
            if self._datagrams is not None:
                loop.remove_reader(self._datagrams.fileno())
                self._datagrams.close()
            for peer in list(self._peers):
                peer.close()
            await self._task_set.cancel_all()

    def _open_protocol_socket(self, protocol: str, socket_type: socket.SocketKind) -> socket.socket | None:
        """Open and return the listening socket for TCP or UDP. Return None if that protocol is not configured.

        If the configuration names no protocol, a port conflict is tolerated as long as the other protocol works; the
        result is then None too.
        """
        if protocol not in self._config.protocols:
            return None
        try:
            return open_listening_socket(self._config, self._options, socket_type)
        except ConfigError as error:
            self._unopened.add(protocol)
            if not self._config.has_default_protocols or self._unopened == self._config.protocols:
                raise
            log.error("Syslog is not read over %s: %s", protocol.upper(), error)
            return None

    async def _drain_senders(self) -> None:
        """Read the senders' remaining data during shutdown.

        Give up after `MAX_SHUTDOWN_POLLS` polls if a sender keeps sending.
        """
        self._is_ending = True
        for peer in list(self._peers):
            peer.end_rate_limit_pause()
            peer.half_close()
        for _ in range(MAX_SHUTDOWN_POLLS):
            if self._read_datagrams() and not self._peers:
                return
            await asyncio.sleep(SHUTDOWN_POLL_S)

    def _log_lost_and_truncated_messages(self) -> None:
        """Log how many datagrams were lost and how many messages were truncated since the last call."""
        self._update_lost_datagram_count()
        self._budgets.forget_idle_senders(self._clock.monotonic())
        if lost := self.lost_datagrams - self._reported_lost:
            log.warning(
                "%d datagrams of syslog senders were lost on port %d: they came faster than they were analyzed.",
                lost,
                self._config.port,
            )
        if cut := self.cut_messages - self._reported_cut:
            log.warning(
                "%d messages of syslog senders on port %d were longer than %d bytes and were cut.",
                cut,
                self._config.port,
                MAX_MESSAGE_BYTES,
            )
        self._reported_lost, self._reported_cut = self.lost_datagrams, self.cut_messages
        for text in self._peer_log_limit.pop_summaries(self._clock.monotonic()):
            log.warning("%s", text)

    def intake_report(self) -> IntakeReport:
        """Return this server's counts of dropped messages and rate limit waits, and its current problems."""
        dropped = {
            "syslog_datagrams": self.lost_datagrams,
            "syslog_over_budget": self._over_budget,
            "syslog_cut": self.cut_messages,
            "syslog_connections": self._refused,
        }
        problems = self._budgets.problems(self._clock.monotonic()) + [
            f"it cannot open the syslog port {self._config.port}/{protocol}: set <protocol> in <remote>"
            for protocol in self._unopened
        ]
        return IntakeReport(dropped, self._budgets.waits, tuple(problems))

    def _update_lost_datagram_count(self) -> None:
        """Update `lost_datagrams` from the kernel's count of dropped datagrams."""
        if self._datagrams is not None:
            self.lost_datagrams = max(self.lost_datagrams, count_dropped_datagrams(self._datagrams))

    # -- TCP and UDP

    def is_sender_allowed(self, address: str) -> bool:
        """Return True if the access list allows `address` to send syslog. Refusals are logged with a rate limit."""
        if self._access.allows(address):
            return True
        self._log_rate_limited(
            address, f"(1213): Message from '{address}' not allowed. Syslog is not accepted from there."
        )
        return False

    def locate_sender(self, address: str, certificate_names: Sequence[str] | None = None) -> str:
        """Return the location of the lines that a sender has just sent."""
        return self._route(address, certificate_names) + address

    def start_tls(self) -> TlsStream | None:
        """Return the TLS state for a new connection, or None on a plain port."""
        return None if self._tls_context is None else TlsStream(self._tls_context)

    def report_tls_failure(self, address: str, reason: str) -> None:
        """Count and log a connection that TLS has ended."""
        self._refused += 1
        self._log_rate_limited(address, f"TLS with syslog sender '{address}' failed: {reason}.")

    def _log_rate_limited(self, address: str, text: str) -> None:
        """Log a warning that a sender caused, unless the log rate limit suppresses it."""
        if self._peer_log_limit.should_log(address, text, self._clock.monotonic()):
            log.warning("%s", text)

    def deliver_lines(self, sender: str, lines: Sequence[bytes]) -> None:
        """Pass a sender's syslog lines to the line sink.

        If the sink is then full, stop reading from all senders until it has room.
        """
        if lines and not self._sink.submit_syslog_lines(sender, lines) and not self._is_full:
            self._is_full = True
            for peer in self._peers:
                peer.pause()
            if self._datagrams is not None:
                asyncio.get_running_loop().remove_reader(self._datagrams.fileno())
            self._task_set.start(self._resume_when_sink_has_room(), name="room")

    def charge_lines_to_rate_limit(self, sender: str, lines: Sequence[bytes]) -> float:
        """Charge the lines to their sender's rate limit, and return the seconds that the sender must wait."""
        now = self._clock.monotonic()
        if self._is_ending or not (
            wait_s := self._budgets.charge(sender, len(lines), sum(map(len, lines)), now)
        ):
            return 0.0

        def emit_alert(text: str) -> None:
            log.warning("Syslog sender %s sends more than its budget allows.", sender)
            self.deliver_lines(sender, [text.encode()])

        self._budgets.record_rate_limit_exceeded(sender, f"syslog sender {sender}", now, emit_alert)
        return wait_s

    def log_framing_once(self, sender: str, framing: Framing) -> None:
        """Log how a syslog sender delimits its TCP messages, once per sender and framing method."""
        if (sender, framing) in self._framings:
            return
        if len(self._framings) >= MAX_KNOWN_FRAMINGS:
            self._framings.clear()
        self._framings.add((sender, framing))
        text = f"Syslog sender {sender} delimits its messages over TCP by {framing}."
        if self._peer_log_limit.should_log(sender, text, self._clock.monotonic()):
            log.info("%s", text)

    def start_timer(self, seconds: float) -> asyncio.Future[None]:
        """Return a future that completes after `seconds`."""
        return self._clock.start_timer(seconds)

    async def _resume_when_sink_has_room(self) -> None:
        await self._sink.wait_for_room()
        self._is_full = False
        for peer in self._peers:
            peer.resume()
        if self._datagrams is not None and self._datagrams.fileno() >= 0:
            asyncio.get_running_loop().add_reader(self._datagrams.fileno(), self._read_datagrams)

    # -- UDP

    def _read_datagrams(self) -> bool:
        """Read and deliver up to MAX_DATAGRAMS datagrams. Return True if the socket has no more."""
        datagrams = self._datagrams
        if datagrams is None:
            return True
        for _ in range(MAX_DATAGRAMS):
            if self._is_full:
                return False
            try:
                raw, origin = datagrams.recvfrom(MAX_MESSAGE_BYTES)
            except (BlockingIOError, InterruptedError):
                return True
            except OSError as error:
                log.debug("A syslog datagram could not be read: %s", error)
                return True
            address = normalize_address(origin[0])
            if not self.is_sender_allowed(address):
                continue
            lines, sender = parse_datagram(raw), self.locate_sender(address)
            if not self._is_ending and self._budgets.is_over_budget(sender, self._clock.monotonic()):
                self._over_budget += len(lines)
            else:
                self.deliver_lines(sender, lines)
                self.charge_lines_to_rate_limit(sender, lines)
        return False

    # -- TCP

    def register_connection(self, peer: _SyslogConnection, address: str) -> bool:
        """Register a new TCP connection. Return False if its address is not allowed or too many connections are open."""
        if not self.is_sender_allowed(address):
            return False
        if len(self._peers) >= MAX_CONNECTIONS or self._of_source[address] >= MAX_CONNECTIONS_PER_SOURCE:
            self._refused += 1
            self._log_rate_limited(
                address, f"Connection of syslog sender '{address}' refused: too many are open."
            )
            return False
        if self._config.tls and not self._handshakes.try_acquire(address, self._clock.monotonic()):
            self.report_tls_failure(address, "it connects too often")
            return False
        self._peers.add(peer)
        self._of_source[address] += 1
        return True

    def unregister_connection(self, peer: _SyslogConnection, address: str) -> None:
        """Unregister a TCP connection that has closed."""
        if peer in self._peers:
            self._peers.remove(peer)
            self._of_source[address] -= 1
            if not self._of_source[address]:
                del self._of_source[address]

    @property
    def is_full(self) -> bool:
        """True while the line sink is full, so that no sender is read."""
        return self._is_full


class _SyslogConnection(asyncio.Protocol):
    """One TCP connection of a sender."""

    def __init__(self, server: SyslogServer) -> None:
        self._server = server
        self._stream = SyslogStream()
        self._transport: asyncio.Transport | None = None
        self._address = ""
        self._location = ""
        """The location of the last lines, which also names the sender's budget."""
        self._tls: TlsStream | None = None
        self._handshake: asyncio.Future[None] | None = None
        self._is_half_closed = False
        self._framing: Framing | None = None
        self._silence: asyncio.Future[None] | None = None
        self._wait: asyncio.Future[None] | None = None
        """The timer that ends this sender's rate limit pause, or None if the sender is not paused."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # A node runs on uvloop, whose transports are no subclass of asyncio.Transport.
        self._transport = cast(asyncio.Transport, transport)
        name = transport.get_extra_info("peername")
        self._address = normalize_address(name[0]) if name else ""
        if not name or not self._server.register_connection(self, self._address):
            self._transport.abort()
            return
        self._location, self._tls = self._address, self._server.start_tls()
        if self._tls is not None:
            self._handshake = self._server.start_timer(HANDSHAKE_TIMEOUT_S)
            self._handshake.add_done_callback(self._end_slow_handshake)
        if self._server.is_full:
            self.pause()

    def _end_slow_handshake(self, timer: asyncio.Future[None]) -> None:
        if not timer.cancelled() and self._tls and not self._tls.is_established and self._transport:
            self._server.report_tls_failure(self._address, f"no handshake within {HANDSHAKE_TIMEOUT_S:.0f} s")
            self._transport.abort()

    def _decrypt(self, tls: TlsStream, data: bytes) -> bytes:
        """Return the plain text of `data`. Answer the handshake, and close the connection when TLS ends."""
        assert self._transport is not None
        text, answer = tls.feed(data)
        if answer and not self._is_half_closed:
            self._transport.write(answer)
        if tls.error:
            self._server.report_tls_failure(self._address, tls.error)
        if tls.has_ended or self._transport.get_write_buffer_size() > MAX_UNSENT_TLS_BYTES:
            self._transport.abort()
        return text

    def data_received(self, data: bytes) -> None:
        if self._tls is not None and not (data := self._decrypt(self._tls, data)):
            return
        lines = self._stream.feed(data)
        self._deliver_lines(lines)
        if wait_s := self._server.charge_lines_to_rate_limit(self._location, lines):
            self._wait = self._server.start_timer(wait_s)
            self._wait.add_done_callback(lambda _: self.end_rate_limit_pause())
            self.pause()
        self._restart_idle_timer()

    def _restart_idle_timer(self) -> None:
        """Restart the idle timer. When it expires, a buffered message that has no delimiter counts as complete.

        The timer does not run while reading is paused.
        """
        if self._silence is not None:
            self._silence.cancel()
            self._silence = None
        if (
            self._stream.has_unterminated_message
            and self._transport is not None
            and self._transport.is_reading()
        ):
            self._silence = self._server.start_timer(SILENCE_S)
            self._silence.add_done_callback(self._flush_partial_message_when_idle)

    def end_rate_limit_pause(self) -> None:
        """End this connection's rate limit pause, and resume reading."""
        if self._wait is not None:
            self._wait = None
            self.resume()

    def _flush_partial_message_when_idle(self, timer: asyncio.Future[None]) -> None:
        if not timer.cancelled():
            self._deliver_lines(self._stream.flush_after_idle())

    def _deliver_lines(self, lines: Sequence[bytes]) -> None:
        self._server.cut_messages += self._stream.truncated
        self._stream.truncated = 0
        if self._stream.framing is not None and self._stream.framing is not self._framing:
            self._framing = self._stream.framing
            self._server.log_framing_once(self._address, self._framing)
        if lines:
            self._location = self._server.locate_sender(self._address, self._tls.names if self._tls else None)
            self._server.deliver_lines(self._location, lines)

    def connection_lost(self, exc: Exception | None) -> None:
        for timer in (self._silence, self._handshake):
            if timer is not None:
                timer.cancel()
        self._deliver_lines(self._stream.flush_at_eof())
        self._server.unregister_connection(self, self._address)

    def pause(self) -> None:
        """Stop reading from this sender's TCP connection until `resume` is called."""
        if self._transport is not None and not self._transport.is_closing():
            self._transport.pause_reading()
            self._restart_idle_timer()

    def resume(self) -> None:
        """Resume reading, unless the line sink is full or the sender is over its rate limit."""
        if self._wait is not None or self._server.is_full:
            return
        if self._transport is not None and not self._transport.is_closing():
            self._transport.resume_reading()
            self._restart_idle_timer()

    def half_close(self) -> None:
        """Shut down the sending side of the connection. The sender's data is still read."""
        if self._transport is not None and not self._transport.is_closing():
            self._is_half_closed = True
            self._transport.write_eof()

    def close(self) -> None:
        """Close the sender's TCP connection."""
        if self._transport is not None:
            self._transport.close()
