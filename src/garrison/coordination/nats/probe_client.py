"""Asks who answers at a port of the cluster engine, and stands in for an engine that does not run yet.

    connect ─▶ TLS with this node's certificate ─▶ the engine's greeting names its node ─▶ many pings in large packets

The step that fails tells the cause. All calls block.
Source: the client protocol of NATS (`INFO`, `CONNECT`, `PING`); nats-server 2.15, observed.
"""

from __future__ import annotations

import contextlib
import json
import socket
import socketserver
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum
from typing import Annotated

from msgspec import Meta

from garrison.coordination.escape import unescape
from garrison.coordination.identity.certificates import SERVER_NAME, IdentityFiles
from garrison.coordination.session import client_context
from garrison.core.errors import PeerError
from garrison.core.listener import open_listening_socket
from garrison.core.log import printable
from garrison.core.rpc import Name

STEP_TIMEOUT_S = 2.5
"""Time without any answer after which a step fails. It allows one lost first packet."""

MAX_GREETING_BYTES = 16 << 10
PINGS = 2000
"""Pings in one write. Their 12 kB fill packets of every usual size, in both directions."""

_SELF_SIGNED = 18
"""OpenSSL's X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT."""

_PROBE_PROTOCOL = "garrison-probe"
"""The TLS application protocol of a probe. A stand-in greets nobody else, so that no engine takes it for a member."""


class Reach(Enum):
    """How far a probe came."""

    ANSWERS = "answers"
    NO_ROUTE = "no route"
    SILENT = "no answer"
    REFUSED = "refused"
    STALLS = "stalls"
    LOSES_LARGE_PACKETS = "loses large packets"
    OTHER_KEY = "other key"
    OTHER_PROGRAM = "other program"


@dataclass(frozen=True, slots=True, kw_only=True)
class PortProbe:
    """The outcome of one probe. `node` is the name of the node that answered; empty when none did."""

    address: Name
    port: int
    reach: Reach
    round_trip_s: Annotated[float, Meta(ge=0, le=60)] = 0.0
    node: Name = ""
    is_stand_in: bool = False


class Prober:
    """Probes with the identity in `files`, which is read at once; `StoreError` when it cannot be read."""

    def __init__(self, files: IdentityFiles) -> None:
        self._client = client_context(files)
        self._server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._server.minimum_version = ssl.TLSVersion.TLSv1_3
        self._server.verify_mode = ssl.CERT_REQUIRED
        self._server.load_verify_locations(files.clients)
        self._server.load_cert_chain(files.certificate, files.key)
        for context in (self._client, self._server):
            context.set_alpn_protocols([_PROBE_PROTOCOL])

    def probe_engine(self, address: str, port: int, *, with_pings: bool = False) -> PortProbe:
        """Return who answers at an engine's port. `with_pings` also tries large packets, on the port for nodes only."""
        probe, connection = _connect(address, port)
        if connection is None:
            return probe
        try:
            with connection, self._client.wrap_socket(connection, server_hostname=SERVER_NAME) as secured:
                with secured.makefile("rb") as lines:
                    probe = _parse_greeting(probe, lines.readline(MAX_GREETING_BYTES))
                if with_pings and probe.node and not probe.is_stand_in:
                    return replace(probe, reach=_ping(secured))
                return probe
        except TimeoutError:
            is_alive = _answers_small_packet(address, port)
            return replace(probe, reach=Reach.LOSES_LARGE_PACKETS if is_alive else Reach.STALLS)
        except OSError as error:
            return replace(probe, reach=Reach.OTHER_KEY if _is_other_key(error) else Reach.OTHER_PROGRAM)

    @contextlib.contextmanager
    def answering_probes(self, address: str, port: int, name: str) -> Iterator[bool]:
        """Answer probes at this port under `name` inside the block. Yields False when the port cannot be opened."""
        try:
            server = _StandIn(open_listening_socket(address, port), self._server, name)
        except OSError:
            yield False
            return
        with server:
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
            try:
                yield True
            finally:
                server.shutdown()


def try_port(address: str, port: int) -> PortProbe:
    """Return whether any program accepts a connection there. Nothing is sent."""
    probe, connection = _connect(address, port)
    if connection is not None:
        connection.close()
    return probe


def _connect(address: str, port: int) -> tuple[PortProbe, socket.socket | None]:
    began = time.monotonic()
    try:
        connection = socket.create_connection((address, port), STEP_TIMEOUT_S)
    except OSError as error:
        reaches: dict[type, Reach] = {ConnectionRefusedError: Reach.REFUSED, TimeoutError: Reach.SILENT}
        return PortProbe(address=address, port=port, reach=reaches.get(type(error), Reach.NO_ROUTE)), None
    round_trip_s = time.monotonic() - began
    return PortProbe(address=address, port=port, reach=Reach.ANSWERS, round_trip_s=round_trip_s), connection


def _is_other_key(error: OSError) -> bool:
    """An authority signs the certificate of every engine. The ports for enrollment and the API sign their own."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return error.verify_code != _SELF_SIGNED
    return "_ALERT_" in str(error)


def _parse_greeting(probe: PortProbe, line: bytes) -> PortProbe:
    try:
        greeting = json.loads(line.removeprefix(b"INFO "))
        is_stand_in = "stand_in" in greeting
        name = greeting["stand_in"] if is_stand_in else unescape(greeting["server_name"])
        return replace(probe, node=printable(name, 120), is_stand_in=is_stand_in)
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError, PeerError):
        return replace(probe, reach=Reach.OTHER_PROGRAM)


def _ping(connection: ssl.SSLSocket) -> Reach:
    """Return whether all pings are answered. An engine that closes the connection does not know this identity."""
    wanted = len(b"PONG\r\n") * PINGS
    try:
        connection.sendall(b'CONNECT {"verbose":false,"tls_required":true}\r\n' + b"PING\r\n" * PINGS)
        while wanted > 0:
            if not (data := connection.recv(1 << 16)):
                return Reach.OTHER_KEY
            wanted -= len(data)
    except TimeoutError:
        return Reach.LOSES_LARGE_PACKETS
    except OSError:
        return Reach.OTHER_KEY
    return Reach.ANSWERS


def _answers_small_packet(address: str, port: int) -> bool:
    """A living engine closes a connection that does not begin with TLS."""
    try:
        with socket.create_connection((address, port), STEP_TIMEOUT_S) as connection:
            connection.sendall(b"PING\r\n")
            connection.recv(1)
    except OSError as error:
        return isinstance(error, ConnectionResetError)
    return True


class _StandIn(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, listener: socket.socket, context: ssl.SSLContext, name: str) -> None:
        super().__init__(("", 0), socketserver.BaseRequestHandler, bind_and_activate=False)
        self.socket.close()
        self.socket = listener
        self._context = context
        self._greeting = b"INFO %s\r\n" % json.dumps({"stand_in": name}).encode()

    def finish_request(
        self, request: socket.socket | tuple[bytes, socket.socket], client_address: object
    ) -> None:
        assert isinstance(request, socket.socket)
        request.settimeout(STEP_TIMEOUT_S)
        # A peer without the cluster's key gets no answer.
        with contextlib.suppress(OSError), self._context.wrap_socket(request, server_side=True) as secured:
            if secured.selected_alpn_protocol() == _PROBE_PROTOCOL:
                secured.sendall(self._greeting)
