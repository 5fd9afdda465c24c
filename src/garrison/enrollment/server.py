"""The enrollment server of port 1515. A client sends one line over TLS and gets one reply.

A client that has sent its first byte (see `core.listener`) waits for one of `MAX_SERVED` slots. There it has a
deadline for the TLS handshake and its line, and one for the reply. Waiting has no deadline: a fleet that enrolls at
once waits here, so that the kernel's queue does not overflow. Sources take turns. The port also answers the health
checks of balancers (`wire.health_check`). Source: docs/protocol/agent-channel.md 2; security classes T4, T6, T7.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from garrison.config.model import AuthConfig
from garrison.core.clock import Clock
from garrison.core.errors import (
    ClusterUnavailable,
    ConfigError,
    CoordinationError,
    Diagnostic,
    PeerError,
    Refused,
)
from garrison.core.limits.rate import RateLimit
from garrison.core.limits.source_queue import SlotQueue
from garrison.core.listener import PortListener, open_listening_socket, wait_readable, wildcard_address
from garrison.core.log import ProgramAdapter, printable
from garrison.core.tasks import Stop, TaskSet, first_of, pause
from garrison.core.version import PROTOCOL
from garrison.enrollment import policy, tls_store
from garrison.enrollment.password_store import PasswordFile
from garrison.registry.enrollment_store import DuplicateAgent, NewAgent
from garrison.registry.model import Agent
from garrison.wire import health_check
from garrison.wire.address import normalize_source
from garrison.wire.enroll_line import (
    INVALID_PASSWORD,
    MAX_REQUEST_BYTES,
    EnrollRequest,
    decode_request,
    encode_refusal,
    encode_success,
)
from garrison.wire.names import EnrollRefusal
from garrison.wire.proxy_header import PROXY_BEGINS, HeaderReader, is_trusted

MAX_SILENT = 8192
"""Connections that have sent nothing yet."""

MAX_CLIENTS = 16_384
"""Clients at a time, a few kB and one open file each."""

MAX_SERVED = 64
"""Enrollments that are served at the same time. More are not faster, because they wait for the engine."""

BACKLOG = 4096
"""Connections that the kernel keeps until they are accepted."""

WITHIN_S = 10.0
"""Time for the handshake and the request line."""

CROWDED_S = 5.0
"""The same while other clients wait."""

DELIVERED_WITHIN_S = 5.0
"""Time for the client to close after its reply."""

CHECK_PASSWORD_EVERY_S = 5.0
"""The master replaces a deleted password file within this time."""

CUT_OFF_CLOSED_S = 65.0
"""A node that is cut off closes the port for at most this time after a failed enrollment, so that a balancer passes the
next attempt to another node. Agents wait at most 60 s between two attempts."""

CHECKED_WITHIN_S = 10.0
"""The port stays open while health checks come within this time. Their balancer knows that the node is cut off, and it
would take a closed port for a dead node."""

CHECK_CUT_OFF_EVERY_S = 0.25

log = ProgramAdapter(__name__, "wazuh-authd")


class EnrollmentRegistry(Protocol):
    """The registry's side of an enrollment."""

    async def enroll(self, order: NewAgent) -> Agent: ...

    async def confirm_delivery(self, identity: str) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentDependencies:
    """The parts of the node that the server uses. No agent may have the name `host_name`. Agents connect to `address`."""

    root: Path
    registry: EnrollmentRegistry
    group_exists: Callable[[str], bool]
    host_name: str
    clock: Clock
    address: str = ""
    may_make_password: Callable[[], bool] = lambda: True
    """True on the master, once it has the files that the cluster shares."""
    proxies: tuple[str, ...] = ()
    """Balancers that may send a client's address in a PROXY protocol header."""
    is_cut_off: Callable[[], bool] = lambda: False
    """True while the node cannot reach the cluster's agents."""
    takes_agents: Callable[[], bool] = lambda: True
    """True while the agents' port is open."""


class EnrollmentServer:
    """Answers enrollments on the configured address and port."""

    def __init__(
        self,
        config: AuthConfig,
        deps: EnrollmentDependencies,
        *,
        max_silent: int = MAX_SILENT,
        max_clients: int = MAX_CLIENTS,
        within_s: float = WITHIN_S,
    ) -> None:
        self._config = config
        self._deps = deps
        self._max_silent = max_silent
        self._max_clients = max_clients
        self._within_s = within_s
        self._password: PasswordFile | None = None
        if config.use_password:
            self._password = PasswordFile(deps.root / "etc/authd.pass", deps.may_make_password)
        self._wrong_passwords = policy.WrongPasswords()
        self._task_set = TaskSet("enrollment")
        self._clients: set[asyncio.Task[None]] = set()
        self._has_left = asyncio.Event()
        self._slots: SlotQueue[asyncio.Future[None]] = SlotQueue(MAX_SERVED)
        self._handshakes: dict[asyncio.Timeout, float] = {}
        """The deadlines of handshakes in progress, and the time when each began."""
        self._peer_log_limit = RateLimit(burst=20, per_s=2)
        self._checked_at: float | None = None
        self._must_close = asyncio.Event()
        self.listening = asyncio.Event()

    async def run(self, stop: Stop) -> None:
        """Serves until `stop`. Requests in progress are still answered within their deadlines."""
        deps = self._deps
        names = (deps.address, deps.host_name)
        self._context = tls_store.server_context(deps.root, self._config, deps.clock.now(), names)
        if self._password is not None:
            self._password.current()
        listener = open_listener(self._config)
        self._log_start()
        self.listening.set()
        self.clients = PortListener(
            listener,
            self._start_client_task,
            max_silent=self._max_silent,
            silent_s=self._within_s,
            room=self._wait_for_capacity,
        )
        accepting = self._task_set.start(self._accept_clients(listener), name="accept")
        try:
            while await pause(deps.clock, CHECK_PASSWORD_EVERY_S, stop):
                self.fault()
        finally:
            accepting.cancel()
            await asyncio.gather(accepting, return_exceptions=True)
            listener.close()  # last, because the accepting task removes its descriptor from the loop
            await self._task_set.end()

    async def _accept_clients(self, listener: socket.socket) -> None:
        """Accepts clients, and refuses them for a while after an enrollment that failed because the node is cut off."""
        clock = self._deps.clock
        while True:
            (await first_of(self.clients.run(), self._must_close.wait())).result()
            listener.shutdown(socket.SHUT_RD)  # refuses connections, and keeps the port for `listen`
            log.warning(
                "Port %d is closed for up to %d s, so that agents enroll at another node: this node is cut off.",
                self._config.port,
                CUT_OFF_CLOSED_S,
            )
            until = clock.monotonic() + CUT_OFF_CLOSED_S
            while self._deps.is_cut_off() and clock.monotonic() < until:
                await clock.sleep(CHECK_CUT_OFF_EVERY_S)
            self._must_close.clear()
            listener.listen(BACKLOG)
            self._log_start()

    def is_health_checked(self) -> bool:
        """True while a balancer sends health checks to this port."""
        checked_at = self._checked_at
        return checked_at is not None and self._deps.clock.monotonic() - checked_at < CHECKED_WITHIN_S

    def _close_if_cut_off(self) -> None:
        if self._deps.is_cut_off() and not self.is_health_checked():
            self._must_close.set()

    async def _answer_health_check(self, connection: socket.socket) -> None:
        """Reads and answers one request of `wire.health_check`; `PeerError` for other data."""
        request = b""
        async with asyncio.timeout(self._within_s):
            while health_check.is_incomplete(request):
                await wait_readable(connection)
                if not (data := connection.recv(max(map(len, health_check.REQUESTS)))):
                    break
                request += data
        deps = self._deps
        if request == health_check.FRAMED_PING:
            self._checked_at = deps.clock.monotonic()
            connection.send(health_check.FRAMED_PONG)
        elif request == health_check.BACKUP_WEIGHT:
            connection.send(health_check.encode_weight(is_wanted=deps.takes_agents()))
        elif request in health_check.REQUESTS:
            is_open = deps.takes_agents() if request == health_check.AGENTS_WEIGHT else not self.fault()
            connection.send(health_check.encode_weight(is_wanted=is_open and not deps.is_cut_off()))
        else:
            raise PeerError("neither TLS nor a health check")

    def fault(self) -> str:
        """The problem that keeps agents from enrolling, and its remedy. Creates a missing password on the master."""
        return self._password.fault() if self._password is not None else ""

    def _log_start(self) -> None:
        start = f"Accepting connections on port {self._config.port}."
        if self._password is None:
            log.info("%s No password required.", start)
        else:
            log.info("%s Using password specified on file: etc/authd.pass", start)

    def _start_client_task(self, connection: socket.socket, source: str) -> None:
        """Starts a task for a client that has sent its first byte."""
        source = normalize_source(source)
        task = self._task_set.start(self._serve_client(connection, source), name=source)
        self._clients.add(task)
        task.add_done_callback(self._on_client_done)

    def _on_client_done(self, task: asyncio.Task[None]) -> None:
        self._clients.discard(task)
        self._has_left.set()

    async def _wait_for_capacity(self) -> None:
        """Returns when one more client may be accepted. The others wait in the kernel's queue."""
        while len(self._clients) >= self._max_clients:
            self._has_left.clear()
            await self._has_left.wait()

    async def _serve_client(self, connection: socket.socket, source: str) -> None:
        writer: asyncio.StreamWriter | None = None
        try:
            if is_trusted(source, self._deps.proxies):
                client = None
                with contextlib.suppress(ConnectionResetError):
                    async with asyncio.timeout(self._within_s):
                        client = await read_proxy_header(connection, source)
                if client is None:
                    return
                source = client
            if health_check.is_incomplete(connection.recv(1, socket.MSG_PEEK)):
                await self._answer_health_check(connection)
                return
            async with self._acquire_slot(source):
                async with self._handshake_deadline():
                    reader, writer = await open_tls(connection, self._context, self._within_s)
                    line = await reader.readuntil(b"\n")
                if not self._is_verified(writer, source):
                    return
                agent = await self._send_reply(line, source, writer)
            if agent is not None:
                await self._confirm_key_delivery(agent, reader)
        except (
            TimeoutError,
            OSError,
            PeerError,
            asyncio.IncompleteReadError,
            asyncio.LimitOverrunError,
        ) as error:
            self._log_failure(source, error)
        finally:
            if writer is not None:
                writer.transport.abort() if writer.is_closing() else writer.close()
            else:
                connection.close()

    @contextlib.asynccontextmanager
    async def _handshake_deadline(self) -> AsyncIterator[None]:
        """Limits the time of a handshake. The limit becomes shorter when other clients wait."""
        began = asyncio.get_running_loop().time()
        async with asyncio.timeout(self._within_s) as limit:
            self._handshakes[limit] = began
            if len(self._slots):
                self._shorten_deadlines()
            try:
                yield
            finally:
                del self._handshakes[limit]

    def _shorten_deadlines(self) -> None:
        for limit, began in self._handshakes.items():
            if not limit.expired() and (limit.when() or 0.0) > began + CROWDED_S:
                limit.reschedule(began + CROWDED_S)

    @contextlib.asynccontextmanager
    async def _acquire_slot(self, source: str) -> AsyncIterator[None]:
        """Waits for a slot, and frees it afterwards."""
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if not self._slots.take(turn, source):
            self._shorten_deadlines()
            try:
                await turn
            except asyncio.CancelledError:
                if turn.done() and not turn.cancelled():
                    self._release_slot()
                self._slots.remove(turn)
                raise
        try:
            yield
        finally:
            self._release_slot()

    def _release_slot(self) -> None:
        while (turn := self._slots.give_back()) is not None:
            if not turn.done():
                turn.set_result(None)
                return

    def _is_verified(self, writer: asyncio.StreamWriter, source: str) -> bool:
        if not (self._config.ssl_agent_ca and self._config.ssl_verify_host):
            return True
        if tls_store.certificate_matches_address(writer.get_extra_info("peercert"), source):
            return True
        log.warning("Unable to verify client certificate of %s: it does not name that address.", source)
        return False

    def _log_failure(self, source: str, error: BaseException) -> None:
        if self._peer_log_limit.allows(source, self._deps.clock.monotonic()):
            log.info(
                "Connection of %s ended without a request: %s",
                source,
                printable(str(error) or "timeout", 100),
            )

    async def _send_reply(self, line: bytes, source: str, writer: asyncio.StreamWriter) -> Agent | None:
        """Sends the reply. Returns the enrolled agent, or None for a refusal."""
        reply, agent = await self._decide(line, source)
        writer.write(reply)
        await writer.drain()
        if agent is not None:
            log.info("Agent key generated for '%s' (requested by %s)", agent.name, source)
        return agent

    async def _confirm_key_delivery(self, agent: Agent, reader: asyncio.StreamReader) -> None:
        """Waits until the client closes the connection, and confirms that it has its key."""
        async with asyncio.timeout(DELIVERED_WITHIN_S):
            while await reader.read(4096):
                pass
        await self._deps.registry.confirm_delivery(agent.id)

    async def _decide(self, line: bytes, source: str) -> tuple[bytes, Agent | None]:
        try:
            request = self._parse_request(line, source)
            agent = await self._deps.registry.enroll(self._build_new_agent(request, source))
        except EnrollRefusal as refusal:
            return encode_refusal(refusal.text), None
        except DuplicateAgent as refusal:
            name = printable(refusal.message.partition(": ")[2])
            log.warning("Duplicate name '%s', rejecting enrollment. %s", name, refusal.reason)
            return encode_refusal(refusal.message), None
        except Refused as refusal:
            return encode_refusal(refusal.message), None
        except ClusterUnavailable as error:
            log.error(
                "Enrollment of a new agent from %s failed: the cluster engine is away (%s)", source, error
            )
            self._close_if_cut_off()
            return encode_refusal(policy.NO_MASTER), None
        except CoordinationError as error:
            log.error("Enrollment of a new agent from %s failed: %s", source, error)
            return encode_refusal("Internal manager error"), None
        return encode_success(agent.entry), agent

    def _parse_request(self, line: bytes, source: str) -> EnrollRequest:
        now = self._deps.clock.monotonic()
        password = self._required_password(source, now)
        try:
            request = decode_request(
                line,
                password=password,
                our_version=f"v{PROTOCOL}",
                allow_higher_versions=self._config.allow_higher_versions,
            )
        except EnrollRefusal as refusal:
            if refusal.text == INVALID_PASSWORD:
                self._wrong_passwords.note(source, now)
            if self._peer_log_limit.allows(source, now):
                if refusal.text == INVALID_PASSWORD:
                    log.warning("Invalid password provided by %s. Closing connection.", source)
                else:
                    log.warning("Enrollment request of %s refused: %s", source, printable(refusal.text))
            raise
        log.info("Received request for a new agent (%s) from: %s", request.name, source)
        policy.check_groups_exist(request, self._deps.group_exists)
        return request

    def _required_password(self, source: str, now: float) -> str | None:
        """The required password; None where none is required. Refuses a source that sent too many wrong ones."""
        if self._password is None:
            return None
        if not self._wrong_passwords.may_try(source, now):
            if self._peer_log_limit.allows(source, now):
                log.warning(
                    "Enrollment of %s refused: it sent %d wrong passwords. It may try again in some seconds.",
                    source,
                    policy.MAX_WRONG_PASSWORDS,
                )
            raise EnrollRefusal(policy.TOO_MANY_WRONG)
        try:
            password = self._password.current()
        except ConfigError as error:
            log.error("%s", error)
            password = None
        if password is None:
            if self._peer_log_limit.allows(source, now):
                log.error("Enrollment of a new agent from %s failed: %s", source, self._password.fault())
            self._close_if_cut_off()
            raise EnrollRefusal(policy.NO_MASTER)
        return password

    def _build_new_agent(self, request: EnrollRequest, source: str) -> NewAgent:
        return NewAgent(
            name=request.name,
            ip=policy.choose_agent_address(request, source, use_source_ip=self._config.use_source_ip),
            groups=request.groups,
            key_hash=request.key_hash,
            source=source,
            force=self._config.force,
            reserved_name=self._deps.host_name,
        )


def open_listener(config: AuthConfig) -> socket.socket:
    """A listening socket on the configured address; `ConfigError` 1206 when the port is taken."""
    address = config.local_ip or wildcard_address(ipv6=config.ipv6)
    try:
        listener = open_listening_socket(address, config.port, BACKLOG)
    except OSError as error:
        message = f"(1206): Unable to Bind port '{config.port}' at {address} due to {error.strerror}"
        raise ConfigError(
            [Diagnostic(path="<auth>", line=0, found=message, expected="a free port")]
        ) from error
    listener.setblocking(False)
    return listener


async def read_proxy_header(connection: socket.socket, source: str) -> str | None:
    """The client's address from the balancer's header, or `source` without a header. None for a health check.

    Reads only the header, because TLS begins after it.
    """
    if connection.recv(1, socket.MSG_PEEK) not in PROXY_BEGINS:
        return source
    reader, parsed_header = HeaderReader(), None
    while parsed_header is None:
        await wait_readable(connection)
        if not (data := connection.recv(reader.missing_bytes)):
            return None
        parsed_header = reader.feed(data, source)
    await wait_readable(connection)
    return parsed_header[0] if connection.recv(1, socket.MSG_PEEK) else None


async def open_tls(
    connection: socket.socket, context: ssl.SSLContext, within_s: float
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Does the TLS handshake, and returns the client's streams."""
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader(limit=MAX_REQUEST_BYTES, loop=loop)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    transport, _ = await loop.connect_accepted_socket(
        lambda: protocol, connection, ssl=context, ssl_handshake_timeout=within_s, ssl_shutdown_timeout=1.0
    )
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)
