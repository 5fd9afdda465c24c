"""Manages one connection to one cluster engine member (NATS server), and translates the client library's errors.

A lost session never reconnects. The link opens a new one, perhaps to another member, and all watches and subscriptions
restart on it. So no message is buffered while the engine is unavailable, and no lost consumer looks alive.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from itertools import count
from typing import Any, TypeVar

import nats.errors
import nats.js.errors
from nats.aio.client import Client
from nats.js import JetStreamContext
from nats.js.api import StreamConfig

from garrison.coordination.identity.certificates import SERVER_NAME, IdentityFiles
from garrison.coordination.transport import AllAddressesTransport
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError, GarrisonError, StoreError
from garrison.core.rpc import encode
from garrison.core.tasks import wait_for_first

T = TypeVar("T")

OPERATION_TIMEOUT_S = 5.0
"""Timeout for one cluster engine operation, including the write to disk."""

CONNECT_TIMEOUT_S = 4.0

READY_WAIT_S = 10.0
"""Time to wait for a new bucket while the members elect a leader, which usually takes two to seven seconds."""

PING_INTERVAL_S = 4

_MAX_FAILING_S = 15.0
"""Time without any successful operation after which the session counts as lost."""

BATCH_REJECTED_CODES = frozenset({10174, 10176, 10210})
"""JetStream error codes for a rejected atomic batch: the stream does not support batches yet, its leader changed, or
there are too many batches.
"""

DUPLICATE_IN_PROGRESS = 10158
"""JetStream error code: the first copy of a resent message is still being stored."""

_UNAVAILABLE_CODES = (
    frozenset({10008, 10074, 10005, 10009, 10023, 10117, 10118, DUPLICATE_IN_PROGRESS}) | BATCH_REJECTED_CODES
)
"""JetStream is temporarily unavailable, has no suitable peers or no leader, or lacks resources."""

STREAM_ABSENT = 10059
MESSAGE_ABSENT = 10037
WRONG_LAST_SEQUENCE = frozenset({10071, 10164})
_STREAM_CONFIG_MISMATCH = 10058


class Unreachable(ConnectionError):
    """A cluster engine member cannot be reached. The message gives the reason, for the log."""


class IdentityRejected(Unreachable):
    """The member runs, but the node and the member do not accept each other's certificate."""


_WRITE_HEADER_PREFIXES = tuple(
    b"NATS/1.0\r\n" + name
    for name in (b"Nats-Batch-Id:", b"Nats-Expected-Last-Subject-Sequence:", b"Nats-Msg-Id:")
)


class EngineClient(Client):
    """The nats-py client with a faster header parser.

    A node with 100,000 agents reads as many messages at its start, and each has headers. Headers that only describe
    the write are not read at all.
    """

    on_failure: Callable[[], None]

    async def _process_op_err(self, e: Exception) -> None:
        """Give up a broken connection at once. nats-py would first wait 30 s for a dark host to end the TLS session."""
        self.on_failure()
        self._pending, self._pending_data_size = [], 0
        if writer := getattr(self._transport, "_io_writer", None):
            writer.transport.abort()
        await super()._process_op_err(e)

    async def _process_msg(self, sid: int, subject: bytes, reply: bytes, data: bytes, headers: bytes) -> None:
        self._pings_outstanding = 0  # on a slow link, the response to a ping waits behind these messages
        await super()._process_msg(sid, subject, reply, data, headers)

    @property
    def server_name(self) -> str:
        """The NATS server name of the connected member."""
        return str(self._server_info.get("server_name", ""))

    @property
    def process_id(self) -> str:
        """The random id that the connected member chose at its start."""
        return str(self._server_info["server_id"])

    def local_address(self) -> str:
        """Return the local IP address of the connection, or an empty string if it is closed."""
        writer = getattr(self._transport, "_io_writer", None)
        sockname = writer.get_extra_info("sockname") if writer is not None else None
        return str(sockname[0]) if sockname else ""

    async def _process_headers(self, headers: bytes | None) -> dict[str, str] | None:
        if headers is None or (
            headers.startswith(_WRITE_HEADER_PREFIXES) and b"\r\nKV-Operation:" not in headers
        ):
            return None
        return await super()._process_headers(headers)

    @staticmethod
    def _parse_header_lines(raw: bytes) -> dict[str, str]:
        lines = (line.partition(":") for line in raw.decode("utf-8", "replace").split("\r\n"))
        return {name.strip(): value.strip() for name, colon, value in lines if colon}


class EngineSession:
    """A live connection to one cluster engine member. The `lost` event is set when the connection is permanently gone."""

    def __init__(self, client: EngineClient, member: str, clock: Clock) -> None:
        self.client = client
        self.member = member
        self.lost = asyncio.Event()
        client.on_failure = self.lost.set
        self.streams: JetStreamContext = client.jetstream(timeout=OPERATION_TIMEOUT_S)
        self._clock = clock
        self._failing_since: float | None = None
        self._batches = count(1)
        self._batch_id_prefix = client.new_inbox().rpartition(".")[2]

    def next_batch_id(self) -> str:
        """Return a new unique id for a batch of messages."""
        return f"{self._batch_id_prefix}-{next(self._batches)}"

    @contextmanager
    def translate_errors(self, description: str) -> Iterator[None]:
        """Convert NATS client errors inside the block to `ClusterUnavailable` or `CoordinationError`.

        Mark the session as lost if the member stays unavailable for too long.
        """
        try:
            yield
        except _UNAVAILABLE_ERRORS as error:
            self._mark_lost_if_failing_too_long()
            raise ClusterUnavailable(
                f"{description}: the cluster engine does not answer ({_describe_error(error)})"
            ) from error
        except nats.js.errors.APIError as error:
            if error.code == 503 or error.err_code in _UNAVAILABLE_CODES:
                self._mark_lost_if_failing_too_long()
                raise ClusterUnavailable(
                    f"{description}: the cluster engine is not ready ({_describe_error(error)})"
                ) from error
            raise CoordinationError(
                f"{description}: the cluster engine refused ({_describe_error(error)})"
            ) from error
        except nats.errors.Error as error:
            raise CoordinationError(f"{description}: {_describe_error(error)}") from error
        except GarrisonError:
            raise
        else:
            self._failing_since = None

    async def wait_unless_disconnected(self, work: Coroutine[Any, Any, T], timeout_s: float) -> T:
        """Await `work` with a timeout and return its result.

        Raise at once if the connection is lost, because the NATS client would keep waiting.

        Call it inside `translate_errors`.
        """

        async def raise_on_connection_loss() -> None:
            await self.lost.wait()
            raise nats.errors.ConnectionClosedError

        async with asyncio.timeout(timeout_s):
            result: T = (await wait_for_first(work, raise_on_connection_loss())).result()
        return result

    def _mark_lost_if_failing_too_long(self) -> None:
        now = self._clock.monotonic()
        if self._failing_since is None:
            self._failing_since = now
        elif now - self._failing_since >= _MAX_FAILING_S:
            self.lost.set()

    async def ensure_stream(self, config: StreamConfig) -> None:
        """Create the JetStream stream, or update its configuration. An existing stream keeps its number of replicas.

        Waits up to READY_WAIT_S for an engine that elects its leader, then raises `ClusterUnavailable`.
        """
        deadline = self._clock.monotonic() + READY_WAIT_S
        while True:
            try:
                with self.translate_errors(f"creating {config.name}"):
                    await self._create_or_update_stream(config)
                return
            except ClusterUnavailable:
                if self.lost.is_set() or self._clock.monotonic() >= deadline:
                    raise
                await self._clock.sleep(0.25)

    async def _create_or_update_stream(self, config: StreamConfig) -> None:
        try:
            await self.streams.add_stream(config)
        except nats.js.errors.APIError as error:
            if error.err_code != _STREAM_CONFIG_MISMATCH:
                raise
            # Another version created it, or the cluster had another number of members then. The master changes the number
            # of replicas once all members are there.
            replica_count = (await self.streams.stream_info(str(config.name))).config.num_replicas
            await self.streams.update_stream(config.evolve(num_replicas=replica_count))

    async def move_stream_leader(self, stream: str, *, to: str = "") -> None:
        """Ask the leader of a JetStream stream to step down.

        `to` names the preferred new leader. If `to` is empty, any member may take over.

        Call it inside `translate_errors`.
        """
        request = encode({"placement": {"preferred": to}}) if to else b""
        await self.client.request(f"$JS.API.STREAM.LEADER.STEPDOWN.{stream}", request, OPERATION_TIMEOUT_S)

    async def close(self) -> None:
        """Close the connection and set the `lost` event."""
        self.lost.set()
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await self.client.close()
        except (OSError, TimeoutError, nats.errors.Error):
            pass  # the connection is closed anyway


_UNAVAILABLE_ERRORS = (
    TimeoutError,
    OSError,
    nats.errors.TimeoutError,
    nats.errors.NoRespondersError,
    nats.errors.ConnectionClosedError,
    nats.errors.ConnectionDrainingError,
    nats.errors.ConnectionReconnectingError,
    nats.errors.StaleConnectionError,
    nats.errors.UnexpectedEOF,
    nats.errors.NoServersError,
    nats.errors.OutboundBufferLimitError,
    nats.js.errors.NoStreamResponseError,
    nats.js.errors.ServiceUnavailableError,
)


def _describe_error(error: BaseException) -> str:
    if isinstance(error, nats.js.errors.APIError) and error.description:
        return error.description
    return type(error).__name__


async def open_session(
    member: str, node_name: str, context: ssl.SSLContext, clock: Clock, inbox: str | None = None
) -> EngineSession:
    """Connect to the cluster engine `member` (`host:port`) and return the session.

    Raises `Unreachable` with the reason on failure.
    """
    client = EngineClient()
    client._transport = AllAddressesTransport()
    failures: list[BaseException] = []
    session = EngineSession(client, member, clock)

    async def mark_session_lost() -> None:
        session.lost.set()

    async def remember_recent_error(error: BaseException) -> None:
        del failures[:-1]
        failures.append(error)

    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            await client.connect(
                [f"tls://{member}"],
                name=node_name,
                tls=context,
                tls_hostname=SERVER_NAME,
                tls_handshake_first=True,
                allow_reconnect=False,
                max_reconnect_attempts=1,
                reconnect_time_wait=0,
                ping_interval=PING_INTERVAL_S,
                max_outstanding_pings=2,
                inbox_prefix=inbox or "_INBOX",
                closed_cb=mark_session_lost,
                error_cb=remember_recent_error,
            )
    except (OSError, TimeoutError, nats.errors.Error) as error:
        await session.close()
        cause = failures[-1] if failures and isinstance(error, nats.errors.NoServersError) else error
        raise _to_unreachable_error(cause) from error
    except asyncio.CancelledError:
        await session.close()
        raise
    return session


def _to_unreachable_error(error: BaseException) -> Unreachable:
    if isinstance(error, ssl.SSLError) and _is_out_of_date(error):
        return Unreachable("a certificate is not valid at this date: check the clocks of both hosts")
    if isinstance(error, ssl.SSLError):
        return IdentityRejected("TLS handshake refused: another cluster key or another cluster name")
    if "Authorization Violation" in str(error):
        return IdentityRejected("it knows no such identity")
    return Unreachable(_describe_connect_error(error))


def _is_out_of_date(error: ssl.SSLError) -> bool:
    """Return True if this host or its peer refuses a certificate for its dates. That says nothing about the key."""
    not_yet_valid, expired = 9, 10  # OpenSSL's X509_V_ERR_CERT_...
    is_refused_here = getattr(error, "verify_code", 0) in (not_yet_valid, expired)
    return is_refused_here or "ALERT_CERTIFICATE_EXPIRED" in str(error)


def _describe_connect_error(error: BaseException) -> str:
    if isinstance(error, ConnectionRefusedError):
        return "nothing listens there"
    if isinstance(error, TimeoutError):
        return "no answer"
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return type(error).__name__


def build_client_tls_context(files: IdentityFiles) -> ssl.SSLContext:
    """Return the TLS context for a cluster engine client: TLS 1.3, this node's certificate, and trust in the cluster's
    CA only.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    try:
        context.load_verify_locations(cafile=str(files.authority))
        context.load_cert_chain(certfile=str(files.certificate), keyfile=str(files.key))
    except OSError as error:
        raise StoreError(str(files.certificate.parent), error.strerror or str(error)) from error
    return context
