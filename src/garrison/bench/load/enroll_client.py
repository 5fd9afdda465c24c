"""Enrolls agents over TLS in parallel, and measures the time until a new key works at a node.

Each enrollment has its own connection and full handshake, as with real agents.
Source: docs/protocol/agent-channel.md 2.1, 2.3.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from garrison.bench.histogram import Histogram
from garrison.bench.load.agent_client import VERSION
from garrison.bench.load.sealing import Sealer
from garrison.bench.load.swarm_client import IP_BIND_ADDRESS_NO_PORT
from garrison.bench.plan import AGENTS_PER_SOURCE
from garrison.core.connect import connect_first, resolve
from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.core.tasks import TaskSet
from garrison.wire import agent_message, control
from garrison.wire.agent_frame import FrameReader
from garrison.wire.client_keys import KeyEntry
from garrison.wire.enroll_line import EnrollmentError, EnrollRequest, decode_reply, encode_request

TIMEOUT_S = 900.0
"""Limit of one enrollment, including its wait in the kernel's queue."""

MAX_REPLY_BYTES = 8192
TRY_KEY_EVERY_S = 0.005
KEY_TIMEOUT_S = 30.0
HELLO_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollOptions:
    """The servers, names and password of the enrollments, and their number at a time."""

    servers: tuple[tuple[str, int], ...]
    sources: tuple[str, ...]
    names: tuple[str, ...]
    parallel: int
    password: str | None
    check_at: tuple[tuple[str, int], ...] = ()
    """Agent ports at which new keys are tested, one for each agent in turn."""


@dataclass(slots=True, kw_only=True)
class EnrollTally:
    """The results. `reasons` counts failures by their text."""

    entries: list[KeyEntry] = field(default_factory=list)
    reasons: dict[str, int] = field(default_factory=dict)
    took: Histogram = field(default_factory=Histogram)
    usable: dict[str, Histogram] = field(default_factory=dict)
    """Manager -> seconds from the receipt of a key until this manager accepts it."""


class Enrollments:
    """Carries out a number of enrollments."""

    def __init__(self, orders: EnrollOptions) -> None:
        self._orders = orders
        self._waiting = deque(enumerate(orders.names))
        self._context = create_tls_context()
        self.tally = EnrollTally()

    async def run(self) -> EnrollTally:
        """Carry out all enrollments and return their results."""
        task_set = TaskSet("enroll")
        count = min(self._orders.parallel, len(self._waiting))
        tasks = [task_set.start(self._enroll_in_turn(), name="client") for _ in range(count)]
        try:
            await asyncio.gather(*tasks)
        finally:
            await task_set.end()
        return self.tally

    async def _enroll_in_turn(self) -> None:
        while self._waiting:
            place, name = self._waiting.popleft()
            began = time.monotonic()
            server = self._orders.servers[place % len(self._orders.servers)]
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    entry = await self._enroll(server, place, name)
            except (OSError, ssl.SSLError, TimeoutError, PeerError, asyncio.IncompleteReadError) as error:
                self._count_failure(str(error) or type(error).__name__)
                continue
            if isinstance(entry, EnrollmentError):
                self._count_failure(f"refused: {entry.text}")
                continue
            self.tally.took.add(time.monotonic() - began)
            self.tally.entries.append(entry)
            if self._orders.check_at:
                await self._wait_until_key_works(entry, place)

    def _count_failure(self, reason: str) -> None:
        text = printable(reason, 120)
        self.tally.reasons[text] = self.tally.reasons.get(text, 0) + 1

    async def _enroll(self, server: tuple[str, int], place: int, name: str) -> KeyEntry | EnrollmentError:
        sock = await connect_from_source(server, self._orders.sources, place)
        reader, writer = await asyncio.open_connection(
            sock=sock, ssl=self._context, server_hostname="", ssl_handshake_timeout=TIMEOUT_S
        )
        try:
            request = EnrollRequest(name=name, version=VERSION, password=self._orders.password)
            writer.write(encode_request(request))
            reply = b""
            while (outcome := _decode_reply_if_complete(reply)) is None:
                part = await reader.read(MAX_REPLY_BYTES)
                if not part or len(reply) > MAX_REPLY_BYTES:
                    raise PeerError("closed without a reply")
                reply += part
            return outcome
        finally:
            writer.close()

    async def _wait_until_key_works(self, entry: KeyEntry, place: int) -> None:
        began, server = time.monotonic(), self._orders.check_at[place % len(self._orders.check_at)]
        sealer = Sealer(entry, int(time.time()) % 2**31)
        while time.monotonic() - began < KEY_TIMEOUT_S:
            if await self._try_handshake(server, sealer, place):
                name = f"{server[0]}:{server[1]}"
                self.tally.usable.setdefault(name, Histogram()).add(time.monotonic() - began)
                return
            await asyncio.sleep(TRY_KEY_EVERY_S)
        self._count_failure(f"the key was not accepted within {KEY_TIMEOUT_S:g} s")

    async def _try_handshake(self, server: tuple[str, int], sealer: Sealer, place: int) -> bool:
        try:
            async with asyncio.timeout(HELLO_TIMEOUT_S):
                sock = await connect_from_source(server, self._orders.sources, place)
                reader, writer = await asyncio.open_connection(sock=sock)
                try:
                    writer.write(sealer.frame(control.encode_startup(VERSION)))
                    return await _wait_for_ack(reader, sealer)
                finally:
                    writer.transport.abort()
        except (OSError, TimeoutError, PeerError):
            return False


async def _wait_for_ack(reader: asyncio.StreamReader, sealer: Sealer) -> bool:
    frames = FrameReader()
    while data := await reader.read(4096):
        for envelope in frames.feed(data):
            return agent_message.open_envelope(envelope, sealer.key).message == control.ACK
    return False


def _decode_reply_if_complete(reply: bytes) -> KeyEntry | EnrollmentError | None:
    """Return the decoded reply when it is complete, else None."""
    if reply.startswith(b"OSSEC K:'") and reply.rstrip(b"\n").endswith(b"'"):
        return decode_reply(reply)
    if reply.startswith(b"ERROR: ") and b"Unable to add agent" in reply:
        return decode_reply(reply)
    return None


async def connect_from_source(server: tuple[str, int], sources: tuple[str, ...], place: int) -> socket.socket:
    """Return a connection to `server` from the source address of agent `place`."""

    def bind(sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        sock.bind((sources[place // AGENTS_PER_SOURCE % len(sources)], 0))

    return await connect_first(await resolve(*server), prepare=bind if sources else None)


def create_tls_context() -> ssl.SSLContext:
    """Return a TLS context that accepts any certificate, as agents do by default."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return context


def summarize_enrollments(tally: EnrollTally, keep: Callable[[KeyEntry], None]) -> dict[str, object]:
    """Return the results for the parent process; pass each key to `keep`."""
    for entry in tally.entries:
        keep(entry)
    return {
        "enrolled": len(tally.entries),
        "reasons": tally.reasons,
        "took": tally.took.to_json(),
        "usable": {name: histogram.to_json() for name, histogram in tally.usable.items()},
    }
