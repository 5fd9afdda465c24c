"""One connection to a manager over TCP or UDP. It decides nothing about the protocol.

It writes to the socket directly and not through an asyncio stream, because only then the kernel can say which bytes the
peer's TCP acknowledged. Outside of Linux, bytes count as acknowledged once the kernel took them.
Source: docs/protocol/agent-channel.md 3.4, 3.5, 10.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import logging
import socket
import struct
import sys
import termios
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import count

from garrison.agent.connection.outgoing import InFlight, QueuedEvent
from garrison.config.model import ServerConfig
from garrison.core.clock import Clock
from garrison.core.connect import connect_first, resolve
from garrison.core.errors import PeerError
from garrison.core.tasks import TaskSet, first_of, start
from garrison.wire.agent_frame import MAX_ENVELOPE_BYTES, FrameReader, encode_frame
from garrison.wire.agent_message import PING, PONG

CONNECT_TIMEOUT_S = 10.0

NEXT_SERVER_AFTER_S = 1.0
"""The head start of a server in a search, before the next one is asked too."""

QUICK_ROUNDS = 4
"""A search asks each server so often without a pause, because a balancer chooses another node for each connection.
Then it waits `retry_interval` after each round."""

LAST_CHANCE_S = 0.3
"""A search holds its result back for this time. A node that continues after a stall answers all connections at once,
and its agents should stay."""

READ_BYTES = 65536

SOCKET_BUFFER_BYTES = MAX_ENVELOPE_BYTES + 512
"""Room for the largest message over UDP."""

MAX_PENDING_BYTES = 4 * 1024 * 1024
"""A peer that reads nothing is disconnected beyond this."""
log = logging.getLogger(__name__)
_LINGER_NONE = struct.pack("ii", 1, 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionListener:
    """Callbacks for the events of a connection; none of them waits."""

    envelope: Callable[[bytes], None]
    lost: Callable[[], None]
    oversize: Callable[[], None]
    writable: Callable[[], None]
    heard: Callable[[], None] = lambda: None
    """Data arrived, which may be a part of an envelope."""


async def connect(
    server: ServerConfig, local_ip: str | None = None, *, must_answer: bool = False
) -> socket.socket:
    """A connected, non-blocking socket, bound to `local_ip` if given. Raises `OSError`, `TimeoutError` or `UnicodeError`.

    With `must_answer`, the manager has answered a ping on it. Over UDP, a ping also chooses among several addresses.
    """
    is_udp = server.protocol == "udp"
    host = server.address
    if server.interface_index is not None and host.lower().startswith("fe80:"):
        host = f"{host}%{server.interface_index}"

    def prepare(opened: socket.socket) -> None:
        _enlarge_buffers(opened)
        if local_ip and (":" in local_ip) == (opened.family == socket.AF_INET6):
            opened.bind((local_ip, 0))

    async with asyncio.timeout(CONNECT_TIMEOUT_S):
        addresses = await resolve(host, server.port)
        return await connect_first(
            addresses,
            socket.SOCK_DGRAM if is_udp else socket.SOCK_STREAM,
            prepare=prepare,
            verify=_ping if must_answer or (is_udp and len(addresses) > 1) else None,
        )


async def _ping(opened: socket.socket) -> None:
    """Return when the peer has answered a ping; `OSError` for another answer."""
    loop = asyncio.get_running_loop()
    is_tcp = opened.type == socket.SOCK_STREAM
    ping, pong = (encode_frame(PING), encode_frame(PONG)) if is_tcp else (PING, PONG)
    await loop.sock_sendall(opened, ping)
    while pong:
        part = await loop.sock_recv(opened, len(pong))
        if not part or not pong.startswith(part):
            raise ConnectionError("The server does not answer a ping")
        pong = pong[len(part) :]


async def find_server(
    servers: Sequence[ServerConfig], local_ip: str | None, clock: Clock
) -> tuple[ServerConfig, socket.socket]:
    """The first server that answers a ping on a new connection, and that connection. It has no time limit."""
    answers: list[tuple[ServerConfig, socket.socket]] = []
    has_answer = asyncio.Event()
    probes = TaskSet("agent.search")

    async def probe(server: ServerConfig) -> None:
        with contextlib.suppress(OSError, UnicodeError):  # the next round asks again
            answers.append((server, await connect(server, local_ip, must_answer=True)))
            has_answer.set()

    async def ask_in_turn() -> None:
        for rounds in count(1):
            for server in servers:
                probes.start(probe(server), name="probe")
                await clock.sleep(NEXT_SERVER_AFTER_S)
            if rounds >= QUICK_ROUNDS:
                await clock.sleep(servers[0].retry_interval_s)

    try:
        try:
            await first_of(has_answer.wait(), ask_in_turn())
        finally:
            await probes.end()
        await clock.sleep(LAST_CHANCE_S)
        return answers.pop(0)
    finally:
        for _, unused in answers:
            unused.close()


def _enlarge_buffers(opened: socket.socket) -> None:
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        if opened.getsockopt(socket.SOL_SOCKET, option) < SOCKET_BUFFER_BYTES:
            opened.setsockopt(socket.SOL_SOCKET, option, SOCKET_BUFFER_BYTES)


class Connection:
    """One open connection."""

    def __init__(self, opened: socket.socket, listener: ConnectionListener) -> None:
        self._socket = opened
        self._listener = listener
        self._is_tcp = opened.type == socket.SOCK_STREAM
        self._pending = bytearray()
        self._in_flight = InFlight()
        self._is_full = False
        self._is_open = True
        self._is_refused = False
        """True after an error of a UDP socket. It reports the refusal of an earlier datagram."""
        self._reading = start(self._run_reader(), name="agent.read")

    @property
    def local_ip(self) -> str | None:
        """The agent's address on this connection; None when it has none."""
        host = str(self._socket.getsockname()[0]).partition("%")[0]
        return host.removeprefix("::ffff:") or None

    @property
    def is_idle(self) -> bool:
        """True when the kernel took all data, so that the next event may be written."""
        return self._is_open and not self._pending

    @property
    def is_settled(self) -> bool:
        """True when the peer acknowledged all data."""
        return not self._pending and not len(self._in_flight)

    def send(self, envelope: bytes, item: QueuedEvent | None = None) -> None:
        """Write one envelope, now or as soon as the kernel takes it."""
        if not self._is_open:
            return
        if not self._is_tcp:
            self._send_datagram(envelope, item)
            return
        frame = encode_frame(envelope)
        self._in_flight.wrote(len(frame), item)
        self._pending += frame
        if len(self._pending) > MAX_PENDING_BYTES:
            self._report_lost_soon()
        elif not self._is_full:
            self._flush()

    def _send_datagram(self, envelope: bytes, item: QueuedEvent | None) -> None:
        self._in_flight.wrote(1, item)
        try:
            self._socket.send(envelope)
        except (BlockingIOError, InterruptedError):
            pass  # UDP may lose a datagram here as well as on the network
        except OSError:
            self._is_refused = True
            self._report_lost_soon()
        if not self._is_refused:
            self._in_flight.settle(1)

    def settle(self) -> None:
        """Mark the events as sent that the peer's TCP acknowledged, or that it did not refuse over UDP."""
        if not len(self._in_flight):
            return
        if self._is_tcp:
            self._in_flight.settle(self._count_unacknowledged())
        elif self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self._is_refused = True
            self._report_lost_soon()
        elif not self._is_refused:
            self._in_flight.settle(0)

    def _count_unacknowledged(self) -> int:
        return len(self._pending) + _unacknowledged_bytes(self._socket)

    def close(self) -> list[QueuedEvent]:
        """Close at once and return the unacknowledged events, oldest first. The kernel drops them, so that none is sent
        twice."""
        if not self._is_open:
            return []
        self._is_open = False
        self._reading.cancel()
        loop = asyncio.get_running_loop()
        if self._is_full:
            loop.remove_writer(self._socket)
        self.settle()
        unacknowledged = self._in_flight.take_unacknowledged()
        if unacknowledged:
            with contextlib.suppress(OSError):
                self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_NONE)
        self._socket.close()
        return unacknowledged

    def _flush(self) -> None:
        try:
            while self._pending:
                sent = self._socket.send(self._pending)
                del self._pending[:sent]
        except (BlockingIOError, InterruptedError):
            if not self._is_full:
                self._is_full = True
                asyncio.get_running_loop().add_writer(self._socket, self._on_writable)
        except OSError:
            self._report_lost_soon()

    def _on_writable(self) -> None:
        asyncio.get_running_loop().remove_writer(self._socket)
        self._is_full = False
        self._flush()
        if not self._pending and self._is_open:
            self._listener.writable()

    def _report_lost_soon(self) -> None:
        asyncio.get_running_loop().call_soon(self._report_lost)

    def _report_lost(self) -> None:
        if self._is_open:
            self._listener.lost()

    async def _run_reader(self) -> None:
        try:
            await self._receive_until_closed()
        except Exception:
            log.exception("processing a message of the manager failed; closing the connection")
            self._report_lost()

    async def _receive_until_closed(self) -> None:
        loop = asyncio.get_running_loop()
        frames = FrameReader()
        while self._is_open:
            try:
                data = await loop.sock_recv(self._socket, READ_BYTES)
            except OSError:
                self._is_refused = True  # UDP reports a closed port in this way
                self._report_lost()
                return
            if not data and self._is_tcp:
                self._report_lost()
                return
            self._listener.heard()
            if not self._receive(frames, data):
                return

    def _receive(self, frames: FrameReader, data: bytes) -> bool:
        if not self._is_tcp:
            self._listener.envelope(data)
            return True
        try:
            envelopes = frames.feed(data)
        except PeerError as error:
            for envelope in getattr(error, "frames", ()):
                self._listener.envelope(envelope)
            if self._is_open:
                self._listener.oversize()
            return False
        for envelope in envelopes:
            if not self._is_open:
                return False
            self._listener.envelope(envelope)
        return True


def _unacknowledged_bytes(opened: socket.socket) -> int:
    """Bytes that the peer's TCP did not acknowledge yet; 0 where the system cannot tell."""
    if not sys.platform.startswith("linux"):
        return 0
    try:
        answer = fcntl.ioctl(opened.fileno(), termios.TIOCOUTQ, b"\0\0\0\0")
    except OSError:
        return 0
    return max(0, int(struct.unpack("i", answer)[0]))
