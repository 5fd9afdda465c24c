"""Receives syslog from senders without an agent: one `<remote>` block with `<connection>syslog`.

The address of a sender is the location of its events. Only configured addresses and networks may send. TCP senders are
not read while there is no room for events, or while they are over their budget. UDP senders cannot be slowed down, so
lost datagrams are counted and logged.
Source: docs/protocol/agent-channel.md 8.6; docs/protocol/alerts.md 7.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
from collections import Counter
from collections.abc import Sequence
from typing import Protocol, cast

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.clock import Clock
from garrison.core.errors import ConfigError
from garrison.core.limits.budget import Budget
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import Stop, TaskSet, pause
from garrison.ingest.listener import open_socket
from garrison.ingest.peer_log_limit import PeerLogLimit
from garrison.ingest.ports import IntakeReport
from garrison.ingest.sender_budgets import SenderBudgets
from garrison.ingest.tcp_peer import count_dropped_datagrams
from garrison.wire.syslog_frame import MAX_MESSAGE_BYTES, Framing, SyslogStream, parse_datagram

MAX_CONNECTIONS = 4_096

MAX_OF_SOURCE = 256
"""Connections of one address."""

MAX_DATAGRAMS = 128
"""Datagrams read in one turn of the event loop."""

CHECK_AT_END_S = 0.01
MAX_CHECKS_AT_END = 100
"""Senders are read for this long after the stop."""

REPORT_EVERY_S = 10.0

SILENCE_S = 1.0
"""A silence that ends a message without a delimiter."""

MAX_KNOWN_FRAMINGS = 10_000
"""Senders whose framing is remembered, so that it is logged once."""

NOBODY_ALLOWED = (
    "No IP or network allowed in the access list for syslog. Port %d is not opened: add <allowed-ips>."
)

log = ProgramAdapter(__name__, "wazuh-remoted")

_Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class LineSink(Protocol):
    """Takes the lines of senders in order."""

    def offer_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """Takes the lines. False when it is full: stop reading until `wait_for_room` returns."""
        ...

    async def wait_for_room(self) -> None:
        """Returns when there is room again."""
        ...


class Access:
    """The allowed and denied networks. Denied ones are checked first."""

    def __init__(self, config: RemoteConfig) -> None:
        self._denied = [ipaddress.ip_network(text, strict=False) for text in config.denied_ips]
        self._allowed = [ipaddress.ip_network(text, strict=False) for text in config.allowed_ips]

    @property
    def is_empty(self) -> bool:
        """True when nobody is allowed."""
        return not self._allowed

    def allows(self, address: str) -> bool:
        """True for an address in an allowed network and in no denied one."""
        parsed_address = ipaddress.ip_address(address)
        return _is_in_networks(self._allowed, parsed_address) and not _is_in_networks(
            self._denied, parsed_address
        )


def _is_in_networks(
    networks: Sequence[_Network], address: ipaddress.IPv4Address | ipaddress.IPv6Address
) -> bool:
    return any(network.version == address.version and address in network for network in networks)


def normalize_address(text: str) -> str:
    """The address as events name it: without a zone, and IPv4 addresses never in IPv6 form."""
    address = ipaddress.ip_address(text.partition("%")[0])
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return str(mapped or address)


class SyslogServer:
    """Serves one `<remote>` block."""

    def __init__(
        self,
        config: RemoteConfig,
        options: InternalOptions,
        sink: LineSink,
        clock: Clock,
        node_budget: Budget | None = None,
    ) -> None:
        self._budgets = SenderBudgets(
            "syslog", options.garrison_syslog_eps, options.garrison_syslog_kb_per_s, node_budget or Budget()
        )
        self._is_ending = False
        self._unopened: set[str] = set()
        self._config = config
        self._options = options
        self._sink = sink
        self._clock = clock
        self._access = Access(config)
        self._peer_log_limit = PeerLogLimit()
        self._task_set = TaskSet("syslog")
        self._peers: set[_Peer] = set()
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
        """False when no sender is allowed: the port stays closed."""
        return not self._access.is_empty

    # -- life

    async def run(self, stop: Stop) -> None:
        """Serves until `stop`. `ConfigError` 1206 when a port is taken."""
        if self._access.is_empty:
            log.error(NOBODY_ALLOWED, self._config.port)
            await stop.wait()
            return
        loop = asyncio.get_running_loop()
        server: asyncio.Server | None = None
        try:
            if (sock := self._open_protocol_socket("tcp", socket.SOCK_STREAM)) is not None:
                server = await loop.create_server(lambda: _Peer(self), sock=sock)
            self._datagrams = self._open_protocol_socket("udp", socket.SOCK_DGRAM)
            if self._datagrams is not None:
                loop.add_reader(self._datagrams.fileno(), self._read_datagrams)
            words = ",".join(word.upper() for word in sorted(self._config.protocols - self._unopened))
            log.info("Listening on port %d/%s (syslog).", self._config.port, words)
            self.listening.set()
            while await pause(self._clock, REPORT_EVERY_S, stop):
                self._report()
        finally:
            self._report()
            self.listening.clear()
            if server is not None:
                server.close()
            await self._read_the_rest()
            if self._datagrams is not None:
                loop.remove_reader(self._datagrams.fileno())
                self._datagrams.close()
            for peer in list(self._peers):
                peer.close()
            await self._task_set.end()

    def _open_protocol_socket(self, protocol: str, kind: socket.SocketKind) -> socket.socket | None:
        """The socket of a configured protocol. One of two default protocols may belong to another program."""
        if protocol not in self._config.protocols:
            return None
        try:
            return open_socket(self._config, self._options, kind)
        except ConfigError as error:
            self._unopened.add(protocol)
            if not self._config.has_default_protocols or self._unopened == self._config.protocols:
                raise
            log.error("Syslog is not read over %s: %s", protocol.upper(), error)
            return None

    async def _read_the_rest(self) -> None:
        """Reads the data that was sent before the stop. A sender that never stops is cut off after some time."""
        self._is_ending = True
        for peer in list(self._peers):
            peer.end_budget_wait()
            peer.half_close()
        for _ in range(MAX_CHECKS_AT_END):
            if self._read_datagrams() and not self._peers:
                return
            await asyncio.sleep(CHECK_AT_END_S)

    def _report(self) -> None:
        """Logs the losses since the last report."""
        self._count_losses()
        self._budgets.forget_idle(self._clock.monotonic())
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
        for text in self._peer_log_limit.summaries(self._clock.monotonic()):
            log.warning("%s", text)

    def report(self) -> IntakeReport:
        """The losses, waits and problems of this server."""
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

    def _count_losses(self) -> None:
        """Reads the kernel's count of lost datagrams."""
        if self._datagrams is not None:
            self.lost_datagrams = max(self.lost_datagrams, count_dropped_datagrams(self._datagrams))

    # -- TCP and UDP

    def admits(self, address: str) -> bool:
        """True when `address` may send. Refusals are logged within limits."""
        if self._access.allows(address):
            return True
        self._log_rate_limited(
            address, f"(1213): Message from '{address}' not allowed. Syslog is not accepted from there."
        )
        return False

    def _log_rate_limited(self, address: str, text: str) -> None:
        """Logs a line that the sender caused, within limits."""
        if self._peer_log_limit.allows(address, text, self._clock.monotonic()):
            log.warning("%s", text)

    def deliver(self, sender: str, lines: Sequence[bytes]) -> None:
        """Passes lines to the node. No sender is read while the node has no room for more."""
        if lines and not self._sink.offer_lines(sender, lines) and not self._is_full:
            self._is_full = True
            for peer in self._peers:
                peer.pause()
            if self._datagrams is not None:
                asyncio.get_running_loop().remove_reader(self._datagrams.fileno())
            self._task_set.start(self._wait_for_room(), name="room")

    def spend(self, sender: str, lines: Sequence[bytes]) -> float:
        """Counts the lines, and returns the seconds that their sender has to wait for its budget."""
        now = self._clock.monotonic()
        if self._is_ending or not (
            wait_s := self._budgets.spend(sender, len(lines), sum(map(len, lines)), now)
        ):
            return 0.0

        def alert(text: str) -> None:
            log.warning("Syslog sender %s sends more than its budget allows.", sender)
            self.deliver(sender, [text.encode()])

        self._budgets.record_excess(sender, f"syslog sender {sender}", now, alert)
        return wait_s

    def log_framing_once(self, sender: str, framing: Framing) -> None:
        """Logs the delimiter of a sender's messages once."""
        if (sender, framing) in self._framings:
            return
        if len(self._framings) >= MAX_KNOWN_FRAMINGS:
            self._framings.clear()
        self._framings.add((sender, framing))
        text = f"Syslog sender {sender} delimits its messages over TCP by {framing}."
        if self._peer_log_limit.allows(sender, text, self._clock.monotonic()):
            log.info("%s", text)

    def alarm(self, seconds: float) -> asyncio.Future[None]:
        """A future that is done after this time."""
        return self._clock.alarm(seconds)

    async def _wait_for_room(self) -> None:
        await self._sink.wait_for_room()
        self._is_full = False
        for peer in self._peers:
            peer.resume()
        if self._datagrams is not None and self._datagrams.fileno() >= 0:
            asyncio.get_running_loop().add_reader(self._datagrams.fileno(), self._read_datagrams)

    # -- UDP

    def _read_datagrams(self) -> bool:
        """Reads datagrams. True when none is left."""
        datagrams = self._datagrams
        if datagrams is None:
            return True
        for _ in range(MAX_DATAGRAMS):
            if self._is_full:
                return False
            try:
                raw, sender = datagrams.recvfrom(MAX_MESSAGE_BYTES)
            except (BlockingIOError, InterruptedError):
                return True
            except OSError as error:
                log.debug("A syslog datagram could not be read: %s", error)
                return True
            address = normalize_address(sender[0])
            if not self.admits(address):
                continue
            lines = parse_datagram(raw)
            if not self._is_ending and self._budgets.is_over(address, self._clock.monotonic()):
                self._over_budget += len(lines)
            else:
                self.deliver(address, lines)
                self.spend(address, lines)
        return False

    # -- TCP

    def enter(self, peer: _Peer, address: str) -> bool:
        """Adds a connection. False when it is refused."""
        if not self.admits(address):
            return False
        if len(self._peers) >= MAX_CONNECTIONS or self._of_source[address] >= MAX_OF_SOURCE:
            self._refused += 1
            self._log_rate_limited(
                address, f"Connection of syslog sender '{address}' refused: too many are open."
            )
            return False
        self._peers.add(peer)
        self._of_source[address] += 1
        return True

    def leave(self, peer: _Peer, address: str) -> None:
        """Removes a closed connection."""
        if peer in self._peers:
            self._peers.remove(peer)
            self._of_source[address] -= 1
            if not self._of_source[address]:
                del self._of_source[address]

    @property
    def is_full(self) -> bool:
        """True while no sender is read."""
        return self._is_full


class _Peer(asyncio.Protocol):
    """One TCP connection of a sender."""

    def __init__(self, server: SyslogServer) -> None:
        self._server = server
        self._stream = SyslogStream()
        self._transport: asyncio.Transport | None = None
        self._address = ""
        self._framing: Framing | None = None
        self._silence: asyncio.Future[None] | None = None
        self._wait: asyncio.Future[None] | None = None
        """Set while the sender waits for its budget."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # A node runs on uvloop, whose transports are no subclass of asyncio.Transport.
        self._transport = cast(asyncio.Transport, transport)
        name = transport.get_extra_info("peername")
        self._address = normalize_address(name[0]) if name else ""
        if not name or not self._server.enter(self, self._address):
            self._transport.abort()
        elif self._server.is_full:
            self.pause()

    def data_received(self, data: bytes) -> None:
        lines = self._stream.feed(data)
        self._deliver_lines(lines)
        if wait_s := self._server.spend(self._address, lines):
            self._wait = self._server.alarm(wait_s)
            self._wait.add_done_callback(lambda _: self.end_budget_wait())
            self.pause()
        self._start_silence_timer()

    def _start_silence_timer(self) -> None:
        """Starts the time for the end of a message. It does not run while this node stops the sender in a line."""
        if self._silence is not None:
            self._silence.cancel()
            self._silence = None
        if self._stream.is_waiting and self._transport is not None and self._transport.is_reading():
            self._silence = self._server.alarm(SILENCE_S)
            self._silence.add_done_callback(self._flush_after_silence)

    def end_budget_wait(self) -> None:
        """Ends the wait for the budget."""
        if self._wait is not None:
            self._wait = None
            self.resume()

    def _flush_after_silence(self, alarm: asyncio.Future[None]) -> None:
        if not alarm.cancelled():
            self._deliver_lines(self._stream.pause())

    def _deliver_lines(self, lines: Sequence[bytes]) -> None:
        self._server.cut_messages += self._stream.cut
        self._stream.cut = 0
        if self._stream.framing is not None and self._stream.framing is not self._framing:
            self._framing = self._stream.framing
            self._server.log_framing_once(self._address, self._framing)
        self._server.deliver(self._address, lines)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._silence is not None:
            self._silence.cancel()
        self._deliver_lines(self._stream.end())
        self._server.leave(self, self._address)

    def pause(self) -> None:
        """Stops reading."""
        if self._transport is not None and not self._transport.is_closing():
            self._transport.pause_reading()
            self._start_silence_timer()

    def resume(self) -> None:
        """Reads again, unless the node has no room or the sender is over its budget."""
        if self._wait is not None or self._server.is_full:
            return
        if self._transport is not None and not self._transport.is_closing():
            self._transport.resume_reading()
            self._start_silence_timer()

    def half_close(self) -> None:
        """Ends our direction of the stream. The sender's data is still read."""
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write_eof()

    def close(self) -> None:
        """Ends the connection."""
        if self._transport is not None:
            self._transport.close()
