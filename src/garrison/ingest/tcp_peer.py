"""The TCP connections of port 1514, which pass data to sessions, and the interfaces that they share with UDP."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import logging
import socket
import struct
import sys
import termios
from collections import Counter
from typing import Protocol, cast

from garrison.core.errors import PeerError
from garrison.ingest.ports import AgentEvent
from garrison.ingest.protocol.effects import Deliver, Effect
from garrison.ingest.protocol.message_reader import Rules
from garrison.ingest.protocol.session import ChannelSession
from garrison.wire import agent_message
from garrison.wire.address import normalize_source
from garrison.wire.agent_frame import encode_frame
from garrison.wire.agent_message import seal_envelope
from garrison.wire.counters import Counters
from garrison.wire.health_check import FRAMED_PING
from garrison.wire.proxy_header import HeaderReader

MAX_PACED_BYTES = 16 * 1024
"""Unsent data of a transfer, in this process and again in the kernel. Other messages to the agent wait behind it."""

SO_MEMINFO, MEMINFO_BYTES, MEMINFO_DROPS = 55, 36, 8
"""A Linux socket option that Python does not name. It returns nine numbers; the last one counts lost datagrams."""


def count_dropped_datagrams(opened: socket.socket) -> int:
    """Number of datagrams that found the socket's buffer full; 0 where the system cannot tell."""
    if sys.platform != "linux" or opened.fileno() < 0:
        return 0
    numbers = opened.getsockopt(socket.SOL_SOCKET, SO_MEMINFO, MEMINFO_BYTES)
    return int(struct.unpack("=9I", numbers)[MEMINFO_DROPS]) if len(numbers) == MEMINFO_BYTES else 0


class Peer(Protocol):
    """The connection of one agent, over TCP or UDP."""

    session: ChannelSession
    source: str
    number: int
    name: str
    """The name of its session in the agent's status. `StatusReporter` sets it."""
    is_udp: bool
    transfer: object | None

    @property
    def last_valid_at(self) -> float: ...

    def has_room(self) -> bool:
        """True while the send buffer is not full."""
        ...

    def pace(self, *, is_on: bool) -> None:
        """Keeps the kernel's unsent data small during a transfer, so that other messages do not wait behind it."""
        ...

    def congestion(self) -> asyncio.Future[None] | None:
        """A future that ends when the link takes data again or is closed; None when it takes data now."""
        ...

    def send(self, message: bytes) -> bool:
        """Encrypts and sends a message. False when it cannot be sent."""
        ...

    def send_clear(self, data: bytes) -> None: ...

    def is_acknowledged(self) -> bool:
        """True when the agent's host has received everything that was sent, or when this is not known."""
        ...

    def close(self) -> None: ...

    def half_close(self) -> None:
        """Ends our direction of the stream. The peer's data is still read."""
        ...

    def pause(self) -> None:
        """Stops reading until `resume`."""
        ...

    def resume(self) -> None: ...


class PeerAdmission(Protocol):
    """See `AgentAdmission`."""

    def opened(self, peer: TcpPeer) -> bool: ...

    def admits(self, peer: TcpPeer, early: bytes) -> bool: ...


class PeerIntake(Protocol):
    """See `EventIntake`."""

    def receive(self, peer: TcpPeer, data: bytes) -> None: ...

    def process_received(self) -> None: ...

    def keep_early(self, peer: Peer) -> None: ...

    def keep_datagram(self, peer: Peer, envelope: bytes, at: float) -> None: ...

    def deliver(self, peer: Peer, events: tuple[AgentEvent, ...]) -> None: ...

    def is_spent(self) -> bool: ...


class PeerHost(Protocol):
    """The owner of the sockets. See `SessionDriver`."""

    rules: Rules
    udp_rules: Rules
    send_buffer_bytes: int
    dropped: Counter[str]
    """Losses since the start, by kind; see `IntakeReport`."""

    @property
    def admission(self) -> PeerAdmission: ...

    @property
    def intake(self) -> PeerIntake: ...

    def now(self) -> float:
        """Monotonic seconds."""
        ...

    def at(self) -> float:
        """Seconds since 1970."""
        ...

    def next_number(self) -> int:
        """The number of a new connection."""
        ...

    def seal_numbers(self) -> tuple[Counters, int]:
        """The counters of the next message, and a random number for its header."""
        ...

    def trusts_proxy(self, source: str) -> bool:
        """True for a balancer that may name the address of an agent."""
        ...

    def log_line(self, source: str, level: int, text: str) -> None:
        """Logs a line that a peer caused, within limits."""
        ...

    def perform(self, peer: Peer, effects: list[Effect]) -> None:
        """Carries out the effects in order."""
        ...

    def close_later(self, peer: TcpPeer) -> None:
        """Closes the connection after the peer has received everything."""
        ...

    def lost(self, peer: Peer) -> None:
        """Forgets a connection that is closed."""
        ...


def encrypt_message(host: PeerHost, peer: Peer, message: bytes) -> bytes | None:
    """The encrypted envelope of a message, with the agent's own cipher; None for a message that is too long."""
    numbers, random = host.seal_numbers()
    session = peer.session
    try:
        return seal_envelope(message, session.key, session.method, numbers, random, level=6)
    except PeerError as error:
        host.log_line(
            peer.source, logging.ERROR, f"(1217): Error creating encrypted message: {error.reason}."
        )
        return None


class TcpPeer(asyncio.Protocol):
    """One TCP connection."""

    __slots__ = (
        "_congestion",
        "_early",
        "_header",
        "_host",
        "_is_behind_balancer",
        "_is_finishing",
        "_is_half_closed",
        "_is_in",
        "_is_paused",
        "_transport",
        "is_udp",
        "name",
        "number",
        "session",
        "source",
        "transfer",
    )

    session: ChannelSession

    def __init__(self, host: PeerHost) -> None:
        self._host = host
        self._transport: asyncio.Transport | None = None
        self._header: HeaderReader | None = None
        self._early = b""
        self._is_behind_balancer = False
        self._congestion: asyncio.Future[None] | None = None
        self._is_finishing = False
        self._is_half_closed = False
        self._is_in = False
        self._is_paused = False
        self.number = host.next_number()
        self.name = ""
        self.source = ""
        self.is_udp = False
        self.transfer: object | None = None

    @property
    def last_valid_at(self) -> float:
        return self.session.last_valid_at

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        peer = transport.get_extra_info("peername")
        self.source = normalize_source(str(peer[0])) if peer else "unknown"
        self.session = ChannelSession(self._host.rules, self.source, self.number)
        if not peer:
            self.abort()  # reset before it was accepted, as by the health check of a balancer
            return
        if self._host.admission.opened(self) and self._host.trusts_proxy(self.source):
            self._header = HeaderReader()

    def data_received(self, data: bytes) -> None:
        if self._header is not None:
            rest = self._strip_proxy_header(data)
            if rest is None:
                return
            data = rest
        host = self._host
        if not self._is_in:
            if not data:
                return
            data = self._early + data
            if data == FRAMED_PING:  # the admission queue must not make a busy node look dead
                self.send_clear(agent_message.PONG)
                return
            if not host.admission.admits(self, data):
                self._early = data
                self.pause()
                return
            self._is_in, self._early = True, b""
        if self.session.is_bound:
            host.intake.receive(self, data)
        else:
            self.process(self.session.split(data), host.now(), host.at())

    def process(self, envelopes: list[bytes], now: float, at: float) -> None:
        """Processes frames of the peer. Times as in `ChannelSession.receive`."""
        host = self._host
        later = self.session.is_bound and host.intake.is_spent()
        effects = self.session.take(envelopes, now, at, later=later)
        if len(effects) == 1 and isinstance(only := effects[0], Deliver):
            host.intake.deliver(self, only.events)  # most reads are events and nothing else
        else:
            host.perform(self, effects)

    def admitted(self) -> None:
        """Processes the first data of a peer that waited for admission."""
        data, self._early, self._is_in = self._early, b"", True
        if self._transport is not None and not self._transport.is_closing():
            host = self._host
            host.perform(self, self.session.receive(data, host.now(), host.at()))

    def _strip_proxy_header(self, data: bytes) -> bytes | None:
        assert self._header is not None
        try:
            parsed = self._header.feed(data, self.source)
        except PeerError as error:
            text = f"Connection of balancer {self.source} closed: {error.reason}"
            self._host.log_line(self.source, logging.WARNING, text)
            self.close()
            return None
        if parsed is None:
            return None
        self.source, rest = parsed
        self._header = None
        self._is_behind_balancer = True
        self.session = ChannelSession(self._host.rules, self.source, self.number)
        return rest

    def _process_remaining_data(self) -> None:
        """Processes the remaining data of a bound agent at once, because its connection ends.

        Processing may close the connection; the rest is then dropped.
        """
        host, session = self._host, self.session
        if self._is_finishing or not session.is_bound:
            return
        self._is_finishing = True
        host.intake.process_received()
        while session.has_backlog and not (session.closed or session.is_waiting):
            host.perform(self, session.process_backlog(host.now(), host.at()))

    def connection_lost(self, error: Exception | None) -> None:
        self._process_remaining_data()
        self.session.closed = True
        self._host.lost(self)
        self._transport = None
        self.resume_writing()

    def pause_writing(self) -> None:
        self._congestion = asyncio.get_running_loop().create_future()

    def resume_writing(self) -> None:
        if self._congestion is not None:
            self._congestion.set_result(None)
            self._congestion = None

    def congestion(self) -> asyncio.Future[None] | None:
        return self._congestion

    def pace(self, *, is_on: bool) -> None:
        transport = self._transport
        if (
            transport is None
            or transport.is_closing()
            or (sock := transport.get_extra_info("socket")) is None
        ):
            return
        transport.set_write_buffer_limits(high=MAX_PACED_BYTES)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, MAX_PACED_BYTES if is_on else 0)

    def has_room(self) -> bool:
        transport = self._transport
        return transport is not None and transport.get_write_buffer_size() <= self._host.send_buffer_bytes

    def send(self, message: bytes) -> bool:
        transport = self._transport
        if transport is None or transport.is_closing() or self._is_half_closed:
            return False
        if not self.has_room():
            self._host.dropped["messages_to_agents"] += 1
            self._host.log_line(
                self.source, logging.WARNING, "Package dropped. Could not append data into buffer."
            )
            return False
        envelope = encrypt_message(self._host, self, message)
        if envelope is None:
            return False
        transport.write(encode_frame(envelope))
        return True

    def send_clear(self, data: bytes) -> None:
        if self._transport is None or self._transport.is_closing() or self._is_half_closed:
            return
        if not self.has_room():
            self.close()
            return
        self._transport.write(encode_frame(data))

    def is_acknowledged(self) -> bool:
        transport = self._transport
        if transport is None or self._is_behind_balancer or transport.get_write_buffer_size():
            return False  # a balancer acknowledges in the place of an agent that is gone
        sock = transport.get_extra_info("socket")
        if sock is None or sys.platform != "linux":
            return True
        unacknowledged = bytearray(4)
        fcntl.ioctl(sock.fileno(), termios.TIOCOUTQ, unacknowledged)
        return not any(unacknowledged)

    def close(self) -> None:
        self._process_remaining_data()
        self.session.closed = True
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        transport.close()
        if transport.get_write_buffer_size():
            self._host.close_later(self)

    def half_close(self) -> None:
        transport = self._transport
        if transport is not None and not transport.is_closing() and not self._is_half_closed:
            self._is_half_closed = True
            # the peer has reset the connection, which the next read reports
            with contextlib.suppress(OSError):
                transport.write_eof()

    def abort(self) -> None:
        """Ends the connection at once. Data that the peer has not received is lost."""
        self.session.closed = True
        if self._transport is not None:
            self._transport.abort()

    def pause(self) -> None:
        if self._transport is not None and not self._is_paused and not self._transport.is_closing():
            self._is_paused = True
            self._transport.pause_reading()

    def resume(self) -> None:
        if self._transport is not None and self._is_paused and not self._transport.is_closing():
            self._is_paused = False
            self._transport.resume_reading()
