"""Requests a key from an enrollment service over TLS.

Source: docs/protocol/agent-channel.md 2.1, 2.2.
"""

from __future__ import annotations

import asyncio
import ipaddress
import ssl
from collections.abc import Callable

from garrison.agent.enroll import (
    MAX_REPLY_BYTES,
    EnrollmentRequest,
    OperatorLine,
    certificate_matches_address,
    is_reply_complete,
    parse_enrollment_reply,
)
from garrison.core.connect import open_stream
from garrison.wire.client_keys import KeyEntry
from garrison.wire.enroll_line import EnrollRequest, encode_request

CONNECT_TIMEOUT_S = 10
Report = Callable[[OperatorLine], None]


async def request_key(request: EnrollmentRequest, log_line: Report) -> KeyEntry | None:
    """Enroll with the manager over TLS, and return the agent's new client.keys entry.

    Returns None after a failure, whose reason goes to `log_line`.
    """
    try:
        context = _make_tls_context(request)
    except (ssl.SSLError, OSError) as error:
        log_line(
            OperatorLine("ERROR", f"SSL error. The certificate, key or cipher list cannot be used: {error}")
        )
        return None
    connection = await _connect(request, context, log_line)
    if connection is None:
        return None
    reader, writer = connection
    try:
        if request.ca_path and not _verify_server_certificate(writer, request.address, log_line):
            return None
        log_line(OperatorLine("INFO", f"Using agent name as: {request.name}"))
        writer.write(encode_request(_to_enrollment_protocol_request(request)))
        await asyncio.wait_for(writer.drain(), request.timeout_s)
        log_line(OperatorLine("INFO", "Waiting for server reply"))
        reply = await _read_reply(reader, request.timeout_s)
    except (OSError, ssl.SSLError, TimeoutError):
        reply = b""
    finally:
        writer.transport.abort()
    outcome = parse_enrollment_reply(reply)
    for line in outcome.lines:
        log_line(line)
    return outcome.entry


def _to_enrollment_protocol_request(request: EnrollmentRequest) -> EnrollRequest:
    return EnrollRequest(
        name=request.name,
        version=request.version,
        groups=request.groups,
        ip=request.ip,
        key_hash=request.key_hash,
        password=request.password,
    )


def _make_tls_context(request: EnrollmentRequest) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.TLSv1 if request.auto_method else ssl.TLSVersion.TLSv1_2
    context.set_ciphers(request.ciphers)
    if request.ca_path:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(request.ca_path)
    if request.certificate_path and request.key_path:
        context.load_cert_chain(request.certificate_path, request.key_path)
    return context


async def _connect(
    request: EnrollmentRequest, context: ssl.SSLContext, log_line: Report
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
    host = request.address
    if request.interface_index is not None and host.lower().startswith("fe80:"):
        host = f"{host}%{request.interface_index}"
    if request.ca_path:
        log_line(OperatorLine("INFO", "Verifying manager's certificate"))
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            return await open_stream(
                host,
                request.port,
                context,
                server_hostname=_sni_host_name(request.address),
                limit=MAX_REPLY_BYTES,
            )
    except ssl.SSLCertVerificationError:
        log_line(OperatorLine("ERROR", "Unable to verify server certificate"))
    except (ssl.SSLError, ConnectionResetError, asyncio.IncompleteReadError) as error:
        number = getattr(error, "errno", None) or 1
        text = "Connection refused by the manager. Maybe the port specified is incorrect."
        log_line(OperatorLine("ERROR", f"SSL error ({number}). {text}"))
    except (OSError, TimeoutError):
        place = f"[{request.address}]:{request.port}"
        log_line(OperatorLine("ERROR", f"(1208): Unable to connect to enrollment service at '{place}'"))
    return None


def _sni_host_name(address: str) -> str:
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return address
    return ""


def _verify_server_certificate(writer: asyncio.StreamWriter, address: str, log_line: Report) -> bool:
    tls: ssl.SSLObject = writer.get_extra_info("ssl_object")
    der = tls.getpeercert(binary_form=True)
    if der is None or not certificate_matches_address(der, address):
        log_line(OperatorLine("ERROR", "Unable to verify server certificate"))
        return False
    log_line(OperatorLine("INFO", "Manager has been verified successfully"))
    return True


async def _read_reply(reader: asyncio.StreamReader, timeout_s: float) -> bytes:
    """Read the enrollment reply until it contains a key, the service closes the connection, or MAX_REPLY_BYTES is
    reached.
    """
    reply = b""
    async with asyncio.timeout(timeout_s):
        while len(reply) < MAX_REPLY_BYTES and not is_reply_complete(reply):
            try:
                part = await reader.read(MAX_REPLY_BYTES - len(reply))
            except (ssl.SSLError, ConnectionResetError):
                break  # the service closed without a TLS close; the received part still counts
            if not part:
                break
            reply += part
    return reply
