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
from garrison.bench.load.sealing import MessageEncryptor
from garrison.bench.load.swarm_client import IP_BIND_ADDRESS_NO_PORT
from garrison.bench.plan import AGENTS_PER_SOURCE
from garrison.core.connect import connect_to_first_responding_address, resolve_host
from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.core.tasks import TaskSet
from garrison.wire import agent_message, control
from garrison.wire.agent_frame import FrameReader
from garrison.wire.client_keys import KeyEntry
from garrison.wire.enroll_line import EnrollmentError, EnrollRequest, decode_reply, encode_request

ENROLL_TIMEOUT_S = 900.0
"""Timeout of one enrollment, including its wait in the kernel's accept queue."""

MAX_REPLY_BYTES = 8192
KEY_RETRY_INTERVAL_S = 0.005
KEY_TIMEOUT_S = 30.0
HELLO_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollOptions:
    """The options of an enrollment benchmark: servers, source addresses, agent names, concurrency and password."""

    servers: tuple[tuple[str, int], ...]
    sources: tuple[str, ...]
    names: tuple[str, ...]
    parallel: int
    password: str | None
    check_at: tuple[tuple[str, int], ...] = ()
    """The managers' agent ports at which new keys are tested, assigned round-robin."""


@dataclass(slots=True, kw_only=True)
class EnrollTally:
    """The results of an enrollment benchmark: the received keys, the durations, and the failure counts by reason."""

    entries: list[KeyEntry] = field(default_factory=list)
    reasons: dict[str, int] = field(default_factory=dict)
    took: Histogram = field(default_factory=Histogram)
    usable: dict[str, Histogram] = field(default_factory=dict)
    """For each manager, a histogram of the seconds from receiving a new agent key until that manager accepts the key."""


class EnrollmentRunner:
    """Enrolls many agents concurrently, and measures how long each enrollment takes."""

    def __init__(self, options: EnrollOptions) -> None:
        self._options = options
        self._waiting = deque(enumerate(options.names))
        self._context = create_unverified_tls_context()
        self.tally = EnrollTally()

    async def run(self) -> EnrollTally:
        """Enroll all agents and return the results."""
        task_set = TaskSet("enroll")
        count = min(self._options.parallel, len(self._waiting))
        tasks = [task_set.start(self._enroll_pending_agents(), name="client") for _ in range(count)]
        try:
            await asyncio.gather(*tasks)
        finally:
            await task_set.cancel_all()
        return self.tally

    async def _enroll_pending_agents(self) -> None:
        while self._waiting:
            agent_index, name = self._waiting.popleft()
            started_at = time.monotonic()
            server = self._options.servers[agent_index % len(self._options.servers)]
            try:
                async with asyncio.timeout(ENROLL_TIMEOUT_S):
                    entry = await self._enroll(server, agent_index, name)
            except (OSError, ssl.SSLError, TimeoutError, PeerError, asyncio.IncompleteReadError) as error:
                self._count_failure(str(error) or type(error).__name__)
                continue
            if isinstance(entry, EnrollmentError):
                self._count_failure(f"refused: {entry.text}")
                continue
            self.tally.took.add(time.monotonic() - started_at)
            self.tally.entries.append(entry)
            if self._options.check_at:
                await self._wait_until_manager_accepts_key(entry, agent_index)

    def _count_failure(self, reason: str) -> None:
        text = printable(reason, 120)
        self.tally.reasons[text] = self.tally.reasons.get(text, 0) + 1

    async def _enroll(
        self, server: tuple[str, int], agent_index: int, name: str
    ) -> KeyEntry | EnrollmentError:
        sock = await connect_from_source_address(server, self._options.sources, agent_index)
        reader, writer = await asyncio.open_connection(
            sock=sock, ssl=self._context, server_hostname="", ssl_handshake_timeout=ENROLL_TIMEOUT_S
        )
        try:
            request = EnrollRequest(name=name, version=VERSION, password=self._options.password)
            writer.write(encode_request(request))
            reply = b""
            while (outcome := _decode_reply_if_complete(reply)) is None:
                chunk = await reader.read(MAX_REPLY_BYTES)
                if not chunk or len(reply) > MAX_REPLY_BYTES:
                    raise PeerError("closed without a reply")
                reply += chunk
            return outcome
        finally:
            writer.close()

    async def _wait_until_manager_accepts_key(self, key_entry: KeyEntry, agent_index: int) -> None:
        started_at, server = (
            time.monotonic(),
            self._options.check_at[agent_index % len(self._options.check_at)],
        )
        sealer = MessageEncryptor(key_entry, int(time.time()) % 2**31)
        while time.monotonic() - started_at < KEY_TIMEOUT_S:
            if await self._try_handshake(server, sealer, agent_index):
                name = f"{server[0]}:{server[1]}"
                self.tally.usable.setdefault(name, Histogram()).add(time.monotonic() - started_at)
                return
            await asyncio.sleep(KEY_RETRY_INTERVAL_S)
        self._count_failure(f"the key was not accepted within {KEY_TIMEOUT_S:g} s")

    async def _try_handshake(
        self, server: tuple[str, int], encryptor: MessageEncryptor, agent_index: int
    ) -> bool:
        try:
            async with asyncio.timeout(HELLO_TIMEOUT_S):
                sock = await connect_from_source_address(server, self._options.sources, agent_index)
                reader, writer = await asyncio.open_connection(sock=sock)
                try:
                    writer.write(encryptor.encrypt_and_frame(control.encode_startup(VERSION)))
                    return await _wait_for_handshake_ack(reader, encryptor)
                finally:
                    writer.transport.abort()
        except (OSError, TimeoutError, PeerError):
            return False


async def _wait_for_handshake_ack(reader: asyncio.StreamReader, encryptor: MessageEncryptor) -> bool:
    frames = FrameReader()
    while data := await reader.read(4096):
        for envelope in frames.feed(data):
            return agent_message.decrypt_envelope(envelope, encryptor.key).message == control.ACK
    return False


def _decode_reply_if_complete(reply: bytes) -> KeyEntry | EnrollmentError | None:
    """Decode the manager's enrollment reply into an agent key or an error.

    Return None if the reply is still incomplete.
    """
    if reply.startswith(b"OSSEC K:'") and reply.rstrip(b"\n").endswith(b"'"):
        return decode_reply(reply)
    if reply.startswith(b"ERROR: ") and b"Unable to add agent" in reply:
        return decode_reply(reply)
    return None


async def connect_from_source_address(
    server: tuple[str, int], source_addresses: tuple[str, ...], agent_index: int
) -> socket.socket:
    """Connect to `server` from the source address that is assigned to the agent, and return the socket."""

    def bind_source_address(sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        sock.bind((source_addresses[agent_index // AGENTS_PER_SOURCE % len(source_addresses)], 0))

    return await connect_to_first_responding_address(
        await resolve_host(*server), prepare=bind_source_address if source_addresses else None
    )


def create_unverified_tls_context() -> ssl.SSLContext:
    """Return a TLS context that accepts any certificate, as agents do by default."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return context


def summarize_enrollments(tally: EnrollTally, save_key: Callable[[KeyEntry], None]) -> dict[str, object]:
    """Pass each received agent key to `save_key`, and return the enrollment results as JSON for the parent process."""
    for entry in tally.entries:
        save_key(entry)
    return {
        "enrolled": len(tally.entries),
        "reasons": tally.reasons,
        "took": tally.took.to_json(),
        "usable": {name: histogram.to_json() for name, histogram in tally.usable.items()},
    }
