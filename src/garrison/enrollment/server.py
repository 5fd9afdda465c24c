"""The enrollment server of port 1515. A client sends one line over TLS and gets one reply.

A client that has sent its first byte (see `core.listener`) waits for one of `MAX_CONCURRENT_ENROLLMENTS` slots. There
it has a deadline for the TLS handshake and its line, and one for the reply. Waiting has no deadline: a fleet that
enrolls at once waits here, so that the kernel's queue does not overflow. Source addresses are served round-robin. The
port also answers the health checks of balancers (`wire.health_check`). Source: docs/protocol/agent-channel.md 2;
security classes T4, T6, T7.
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
from garrison.coordination.identity.server_certificate_store import ServerCertificates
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
from garrison.core.tasks import Stop, TaskSet, sleep_or_stop, wait_for_first
from garrison.core.version import PROTOCOL
from garrison.enrollment import policy, tls_store
from garrison.enrollment.password_store import PasswordFile
from garrison.registry.enrollment_store import DuplicateAgent, NewAgent
from garrison.registry.model import Agent
from garrison.registry.token import INVALID_TOKEN, TOKEN_FORMAT, TOKEN_REQUIRED
from garrison.wire import health_check
from garrison.wire.address import normalize_source_address
from garrison.wire.audit_event import Outcome
from garrison.wire.enroll_line import (
    INVALID_PASSWORD,
    MAX_REQUEST_BYTES,
    EnrollRequest,
    decode_request,
    encode_refusal,
    encode_success_reply,
    read_password,
)
from garrison.wire.names import EnrollRefusal
from garrison.wire.proxy_header import PROXY_BEGINS, HeaderReader, is_trusted_proxy

MAX_SILENT_CONNECTIONS = 8192
"""Maximum number of open connections that have sent nothing yet."""

MAX_CLIENTS = 16_384
"""Maximum number of concurrent clients. Each takes a few kB and one file descriptor."""

MAX_CONCURRENT_ENROLLMENTS = 64
"""Maximum number of enrollments processed at the same time.

More would not be faster, because they wait for the cluster engine.
"""

BACKLOG = 4096
"""Connections that the kernel keeps until they are accepted."""

HANDSHAKE_TIMEOUT_S = 10.0
"""Timeout for the TLS handshake and the request line."""

BUSY_HANDSHAKE_TIMEOUT_S = 5.0
"""Shorter timeout for the TLS handshake and the request line, used while other clients wait for a slot."""

CLIENT_CLOSE_TIMEOUT_S = 5.0
"""Time for the client to close after its reply."""

PASSWORD_CHECK_INTERVAL_S = 5.0
"""The master replaces a deleted password file within this time."""

MAX_PORT_CLOSED_S = 65.0
"""The longest time for which a node that is cut off from the cluster closes its enrollment port after a failed
enrollment.

A load balancer then sends the agent's next attempt to another node. Agents wait at most 60 s between two attempts.
"""

HEALTH_CHECK_WINDOW_S = 10.0
"""A cut-off node keeps the port open if a health check arrived within this time.

That balancer already knows that the node is cut off, and would mistake a closed port for a dead node.
"""

CUT_OFF_POLL_INTERVAL_S = 0.25

log = ProgramAdapter(__name__, "wazuh-authd")


class EnrollmentRegistry(Protocol):
    """The agent registry operations that the enrollment server needs."""

    async def enroll(self, new_agent: NewAgent) -> Agent: ...

    async def confirm_key_delivery(self, agent_id: str) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentDependencies:
    """The node's services and settings that the enrollment server needs.

    `host_name` is reserved, so no agent may enroll under it.
    """

    root: Path
    registry: EnrollmentRegistry
    group_exists: Callable[[str], bool]
    host_name: str
    clock: Clock
    certificates: ServerCertificates
    may_make_password: Callable[[], bool] = lambda: True
    """Returns True if this node may create a missing password: it is the master and has the cluster's shared files."""
    proxies: tuple[str, ...] = ()
    """Balancers that may send a client's address in a PROXY protocol header."""
    is_cut_off: Callable[[], bool] = lambda: False
    """Returns True while the node cannot reach the cluster's agent registry."""
    takes_agents: Callable[[], bool] = lambda: True
    """Returns True while the node's port for agent connections is open."""
    requires_token: Callable[[], bool] = lambda: False
    """Returns True if a configuration that was loaded after the start demands tokens."""
    record_refusal: Callable[[str, Outcome, str], None] = lambda source, outcome, reason: None
    """Makes an audit event of a refused credential."""


class EnrollmentServer:
    """Serves agent enrollment requests on the configured address and port."""

    def __init__(
        self,
        config: AuthConfig,
        deps: EnrollmentDependencies,
        *,
        max_silent: int = MAX_SILENT_CONNECTIONS,
        max_clients: int = MAX_CLIENTS,
        handshake_timeout_s: float = HANDSHAKE_TIMEOUT_S,
    ) -> None:
        self._config = config
        self._deps = deps
        self._max_silent = max_silent
        self._max_clients = max_clients
        self._handshake_timeout_s = handshake_timeout_s
        self._password: PasswordFile | None = None
        if config.use_password and not config.require_token:
            self._password = PasswordFile(deps.root / "etc/authd.pass", deps.may_make_password)
        self._wrong_passwords = policy.PasswordThrottle()
        self._task_set = TaskSet("enrollment")
        self._clients: set[asyncio.Task[None]] = set()
        self._client_left = asyncio.Event()
        self._slots: SlotQueue[asyncio.Future[None]] = SlotQueue(MAX_CONCURRENT_ENROLLMENTS)
        self._handshakes: dict[asyncio.Timeout, float] = {}
        """The deadlines of handshakes in progress, and the time when each began."""
        self._peer_log_limit = RateLimit(burst=20, per_s=2)
        self._health_checked_at: float | None = None
        self._must_close = asyncio.Event()
        self.listening = asyncio.Event()

    async def run(self, stop: Stop) -> None:
        """Serve enrollments until `stop` is set. Requests in progress still get a response within their deadlines."""
        deps = self._deps
        self._context = deps.certificates.open_context(tls_store.describe_tls_port(deps.root, self._config))
        if self._password is not None:
            self._password.get_password()
        listener = open_listener(self._config)
        self._log_accepting_connections()
        self.listening.set()
        self.clients = PortListener(
            listener,
            self._start_client_task,
            max_silent=self._max_silent,
            silent_timeout_s=self._handshake_timeout_s,
            wait_for_capacity=self._wait_for_capacity,
        )
        accepting = self._task_set.start(self._accept_clients(listener), name="accept")
        try:
            while await sleep_or_stop(deps.clock, PASSWORD_CHECK_INTERVAL_S, stop):
                self.describe_why_agents_cannot_enroll()
        finally:
            accepting.cancel()
            await asyncio.gather(accepting, return_exceptions=True)
            listener.close()  # last, because the accepting task removes its descriptor from the loop
            await self._task_set.cancel_all()

    async def _accept_clients(self, listener: socket.socket) -> None:
        """Accept client connections.

        If an enrollment fails because this node is cut off from the cluster, close the port temporarily, so that agents
        enroll at another node.
        """
        clock = self._deps.clock
        while True:
            (await wait_for_first(self.clients.run(), self._must_close.wait())).result()
            listener.shutdown(socket.SHUT_RD)  # refuses connections, and keeps the port for `listen`
            log.warning(
                "Port %d is closed for up to %d s, so that agents enroll at another node: this node is cut off.",
                self._config.port,
                MAX_PORT_CLOSED_S,
            )
            deadline = clock.monotonic() + MAX_PORT_CLOSED_S
            while self._deps.is_cut_off() and clock.monotonic() < deadline:
                await clock.sleep(CUT_OFF_POLL_INTERVAL_S)
            self._must_close.clear()
            listener.listen(BACKLOG)
            self._log_accepting_connections()

    def has_recent_health_check(self) -> bool:
        """Return True if a load balancer recently sent a health check to this port."""
        checked_at = self._health_checked_at
        return checked_at is not None and self._deps.clock.monotonic() - checked_at < HEALTH_CHECK_WINDOW_S

    def _close_port_if_cut_off_from_cluster(self) -> None:
        if self._deps.is_cut_off() and not self.has_recent_health_check():
            self._must_close.set()

    async def _answer_health_check(self, connection: socket.socket) -> None:
        """Read one load balancer health check and respond to it. Raises `PeerError` for any other data."""
        request = b""
        async with asyncio.timeout(self._handshake_timeout_s):
            while health_check.is_incomplete_request(request):
                await wait_readable(connection)
                if not (data := connection.recv(max(map(len, health_check.REQUESTS)))):
                    break
                request += data
        deps = self._deps
        if request == health_check.FRAMED_PING:
            self._health_checked_at = deps.clock.monotonic()
            connection.send(health_check.FRAMED_PONG)
        elif request == health_check.BACKUP_WEIGHT:
            connection.send(health_check.encode_haproxy_weight(accepts_traffic=deps.takes_agents()))
        elif request in health_check.REQUESTS:
            is_open = (
                deps.takes_agents()
                if request == health_check.AGENTS_WEIGHT
                else not self.describe_why_agents_cannot_enroll()
            )
            connection.send(
                health_check.encode_haproxy_weight(accepts_traffic=is_open and not deps.is_cut_off())
            )
        else:
            raise PeerError("neither TLS nor a health check")

    def describe_why_agents_cannot_enroll(self) -> str:
        """Return a message that says why agents cannot enroll and how to fix it.

        Return an empty string if they can enroll.

        On the master, this also creates a missing password.
        """
        return self._password.describe_missing_password() if self._password is not None else ""

    def _log_accepting_connections(self) -> None:
        start = f"Accepting connections on port {self._config.port}."
        if self._config.require_token:
            log.info("%s Agents need an enrollment token.", start)
        elif self._password is None:
            log.info("%s No password required.", start)
        else:
            log.info("%s Using password specified on file: etc/authd.pass", start)

    def _start_client_task(self, connection: socket.socket, source: str) -> None:
        """Start a task that serves a client which has sent its first byte."""
        source = normalize_source_address(source)
        task = self._task_set.start(self._serve_client(connection, source), name=source)
        self._clients.add(task)
        task.add_done_callback(self._remove_finished_client_task)

    def _remove_finished_client_task(self, task: asyncio.Task[None]) -> None:
        self._clients.discard(task)
        self._client_left.set()

    async def _wait_for_capacity(self) -> None:
        """Wait until one more client may be accepted. Further clients wait in the kernel's backlog."""
        while len(self._clients) >= self._max_clients:
            self._client_left.clear()
            await self._client_left.wait()

    async def _serve_client(self, connection: socket.socket, source: str) -> None:
        writer: asyncio.StreamWriter | None = None
        try:
            if is_trusted_proxy(source, self._deps.proxies):
                client = None
                with contextlib.suppress(ConnectionResetError):
                    async with asyncio.timeout(self._handshake_timeout_s):
                        client = await read_proxy_header(connection, source)
                if client is None:
                    return
                source = client
            if health_check.is_incomplete_request(connection.recv(1, socket.MSG_PEEK)):
                await self._answer_health_check(connection)
                return
            async with self._acquire_slot(source):
                async with self._handshake_deadline():
                    reader, writer = await accept_tls(connection, self._context, self._handshake_timeout_s)
                    line = await reader.readuntil(b"\n")
                if not self._is_client_host_verified(writer, source):
                    return
                agent = await self._enroll_and_reply(line, source, writer)
            if agent is not None:
                await self._confirm_key_delivery(agent, reader)
        except (
            TimeoutError,
            OSError,
            PeerError,
            asyncio.IncompleteReadError,
            asyncio.LimitOverrunError,
        ) as error:
            self._log_connection_without_request(source, error)
        finally:
            if writer is not None:
                writer.transport.abort() if writer.is_closing() else writer.close()
            else:
                connection.close()

    @contextlib.asynccontextmanager
    async def _handshake_deadline(self) -> AsyncIterator[None]:
        """Apply a timeout to the TLS handshake and the request line inside the block.

        The timeout is shortened while other clients wait for an enrollment slot.
        """
        began = asyncio.get_running_loop().time()
        async with asyncio.timeout(self._handshake_timeout_s) as limit:
            self._handshakes[limit] = began
            if len(self._slots):
                self._shorten_handshake_deadlines()
            try:
                yield
            finally:
                del self._handshakes[limit]

    def _shorten_handshake_deadlines(self) -> None:
        for limit, began in self._handshakes.items():
            if not limit.expired() and (limit.when() or 0.0) > began + BUSY_HANDSHAKE_TIMEOUT_S:
                limit.reschedule(began + BUSY_HANDSHAKE_TIMEOUT_S)

    @contextlib.asynccontextmanager
    async def _acquire_slot(self, source: str) -> AsyncIterator[None]:
        """Wait for a free enrollment slot, and hold it during the block."""
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if not self._slots.acquire_or_enqueue(waiter, source):
            self._shorten_handshake_deadlines()
            try:
                await waiter
            except asyncio.CancelledError:
                if waiter.done() and not waiter.cancelled():
                    self._release_slot()
                self._slots.remove(waiter)
                raise
        try:
            yield
        finally:
            self._release_slot()

    def _release_slot(self) -> None:
        while (waiter := self._slots.release_slot()) is not None:
            if not waiter.done():
                waiter.set_result(None)
                return

    def _is_client_host_verified(self, writer: asyncio.StreamWriter, source: str) -> bool:
        if not (self._config.ssl_agent_ca and self._config.ssl_verify_host):
            return True
        if tls_store.certificate_matches_address(writer.get_extra_info("peercert"), source):
            return True
        log.warning("Unable to verify client certificate of %s: it does not name that address.", source)
        return False

    def _log_connection_without_request(self, source: str, error: BaseException) -> None:
        if self._peer_log_limit.try_acquire(source, self._deps.clock.monotonic()):
            log.info(
                "Connection of %s ended without a request: %s",
                source,
                printable(str(error) or "timeout", 100),
            )

    async def _enroll_and_reply(self, line: bytes, source: str, writer: asyncio.StreamWriter) -> Agent | None:
        """Process the enrollment request line and send the reply.

        Return the enrolled agent, or None if the request was refused.
        """
        reply, agent = await self._enroll_agent_and_build_reply(line, source)
        writer.write(reply)
        await writer.drain()
        if agent is not None:
            log.info("Agent key generated for '%s' (requested by %s)", agent.name, source)
        return agent

    async def _confirm_key_delivery(self, agent: Agent, reader: asyncio.StreamReader) -> None:
        """Wait until the client closes the connection, then record in the registry that the agent received its key."""
        async with asyncio.timeout(CLIENT_CLOSE_TIMEOUT_S):
            while await reader.read(4096):
                pass
        await self._deps.registry.confirm_key_delivery(agent.id)

    async def _enroll_agent_and_build_reply(self, line: bytes, source: str) -> tuple[bytes, Agent | None]:
        password = read_password(line)
        token = password if password.startswith(TOKEN_FORMAT.prefix) else None
        try:
            request = self._parse_and_authenticate_request(line, source, token)
            agent = await self._deps.registry.enroll(self._build_new_agent(request, source, token))
        except EnrollRefusal as refusal:
            return encode_refusal(refusal.text), None
        except DuplicateAgent as refusal:
            name = printable(refusal.message.partition(": ")[2])
            log.warning("Duplicate name '%s', rejecting enrollment. %s", name, refusal.reason)
            return encode_refusal(refusal.message), None
        except Refused as refusal:
            if refusal.message == INVALID_TOKEN:
                self._deps.record_refusal(source, "failure", "invalid token")
            self._log_refusal(source, refusal.message)
            return encode_refusal(refusal.message), None
        except ClusterUnavailable as error:
            log.error(
                "Enrollment of a new agent from %s failed: the cluster engine is away (%s)", source, error
            )
            self._close_port_if_cut_off_from_cluster()
            return encode_refusal(policy.NO_MASTER), None
        except CoordinationError as error:
            log.error("Enrollment of a new agent from %s failed: %s", source, error)
            return encode_refusal("Internal manager error"), None
        return encode_success_reply(agent.entry), agent

    def _log_refusal(self, source: str, reason: str) -> None:
        if self._peer_log_limit.try_acquire(source, self._deps.clock.monotonic()):
            log.warning("Enrollment request of %s refused: %s", source, printable(reason))

    def _parse_and_authenticate_request(self, line: bytes, source: str, token: str | None) -> EnrollRequest:
        """Return the request. The registry checks a token, and then the groups of its request.

        A refused token is no wrong password: nobody can guess one, and agents repeat their old ones during an outage.
        """
        now = self._deps.clock.monotonic()
        password = token or self._get_required_password(source, now)
        try:
            request = decode_request(
                line,
                password=password,
                our_version=f"v{PROTOCOL}",
                allow_higher_versions=self._config.allow_higher_versions,
            )
        except EnrollRefusal as refusal:
            if refusal.text == INVALID_PASSWORD:
                self._wrong_passwords.record_wrong_password(source, now)
                self._deps.record_refusal(source, "failure", "wrong password")
                if self._peer_log_limit.try_acquire(source, now):
                    log.warning("Invalid password provided by %s. Closing connection.", source)
            else:
                self._log_refusal(source, refusal.text)
            raise
        if token is None:
            log.info("Received request for a new agent (%s) from: %s", request.name, source)
            policy.validate_requested_groups(request, self._deps.group_exists)
        return request

    def _get_required_password(self, source: str, now: float) -> str | None:
        """Return the enrollment password, or None if no password is required.

        Raises `EnrollRefusal` if the source sent too many wrong passwords, or if only tokens are accepted.
        """
        if self._config.require_token or self._deps.requires_token():
            self._log_refusal(source, TOKEN_REQUIRED)
            raise EnrollRefusal(TOKEN_REQUIRED)
        if self._password is None:
            return None
        if not self._wrong_passwords.has_attempts_left(source, now):
            self._deps.record_refusal(source, "blocked", "")
            if self._peer_log_limit.try_acquire(source, now):
                log.warning(
                    "Enrollment of %s refused: it sent %d wrong passwords. It may try again in some seconds.",
                    source,
                    policy.MAX_WRONG_PASSWORDS,
                )
            raise EnrollRefusal(policy.TOO_MANY_WRONG_PASSWORDS)
        try:
            password = self._password.get_password()
        except ConfigError as error:
            log.error("%s", error)
            password = None
        if password is None:
            if self._peer_log_limit.try_acquire(source, now):
                log.error(
                    "Enrollment of a new agent from %s failed: %s",
                    source,
                    self._password.describe_missing_password(),
                )
            self._close_port_if_cut_off_from_cluster()
            raise EnrollRefusal(policy.NO_MASTER)
        return password

    def _build_new_agent(self, request: EnrollRequest, source: str, token: str | None) -> NewAgent:
        return NewAgent(
            name=request.name,
            ip=policy.choose_agent_address(request, source, use_source_ip=self._config.use_source_ip),
            groups=request.groups,
            key_hash=request.key_hash,
            source=source,
            force=self._config.force,
            reserved_name=self._deps.host_name,
            token=token,
            group_exists=self._deps.group_exists,
        )


def open_listener(config: AuthConfig) -> socket.socket:
    """Return a listening socket on the configured enrollment address.

    Raises `ConfigError` (code 1206) if the port cannot be bound.
    """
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
    """Return the client's address from the PROXY protocol header, or `source` if there is no header.

    Return None for a health check that sends no data.

    No byte after the header is consumed, because the TLS handshake follows it.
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


async def accept_tls(
    connection: socket.socket, context: ssl.SSLContext, timeout_s: float
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Perform the server side of the TLS handshake, and return the connection's reader and writer."""
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader(limit=MAX_REQUEST_BYTES, loop=loop)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    transport, _ = await loop.connect_accepted_socket(
        lambda: protocol, connection, ssl=context, ssl_handshake_timeout=timeout_s, ssl_shutdown_timeout=1.0
    )
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)
