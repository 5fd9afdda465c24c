"""The TLS settings of the enrollment port. Source: docs/protocol/agent-channel.md 2.2."""

from __future__ import annotations

import ssl
from pathlib import Path

from garrison.config.model import AuthConfig
from garrison.coordination.identity.server_certificate_store import TlsPort


def describe_tls_port(root: Path, config: AuthConfig) -> TlsPort:
    """Return the TLS settings of the port. If a CA is configured, clients must present a certificate."""

    def make_context() -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        if config.ssl_auto_negotiate:
            context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
        context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_COMPRESSION
        context.num_tickets = 0  # an agent enrolls once and never resumes a session
        context.set_ciphers(config.ciphers)
        if config.ssl_agent_ca:
            context.load_verify_locations(root / config.ssl_agent_ca)
            context.verify_mode = ssl.CERT_REQUIRED
        return context

    return TlsPort(
        name="enrollment",
        certificate=root / config.ssl_manager_cert,
        key=root / config.ssl_manager_key,
        key_mode=0o600,
        names=(),
        make_context=make_context,
    )


def certificate_matches_address(certificate: object, source_ip: str) -> bool:
    """Return True if the certificate (a `getpeercert` dict) has the IP address in its SAN or common name."""
    if not isinstance(certificate, dict):
        return False
    names = [value for _, value in certificate.get("subjectAltName", ())]
    for relative in certificate.get("subject", ()):
        names += [value for name, value in relative if name == "commonName"]
    return source_ip in names
