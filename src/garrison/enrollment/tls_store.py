"""Provides the enrollment server's TLS certificate: the operator's certificate, or one that is generated at the first
start.

The generated certificate has the same form as Wazuh's: 365 days, subject C=US, ST=California, CN=Wazuh, self-signed,
CA:TRUE. Its key uses the curve P-256 instead of RSA 2048, because a handshake then costs half as much, and every 4.x
agent accepts it. It also contains the node's names and key identifiers, so that an agent can verify each node of a
cluster.
Source: docs/protocol/agent-channel.md 2.2.
"""

from __future__ import annotations

import ipaddress
import re
import ssl
from collections.abc import Sequence
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from garrison.config.model import AuthConfig
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.files import write_atomic

CERTIFICATE_VALIDITY_DAYS = 365
_HOST = re.compile(r"[A-Za-z0-9.-]{1,250}")


def make_self_signed_certificate(now: datetime, names: Sequence[str] = ()) -> tuple[bytes, bytes]:
    """Return a new self-signed certificate and its key as PEM, for these addresses and host names.

    It is valid for one year from `now`.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.COUNTRY_NAME, "US"),
            x509.NameAttribute(NameOID.STATE_OR_PROVINCE_NAME, "California"),
            x509.NameAttribute(NameOID.COMMON_NAME, "Wazuh"),
        ]
    )
    identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    builder = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=CERTIFICATE_VALIDITY_DAYS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(identifier, critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier), critical=False
        )
    )
    if alternatives := [
        alternative_name
        for name in dict.fromkeys(names)
        if (alternative_name := _to_alternative_name(name)) is not None
    ]:
        builder = builder.add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
    certificate = builder.sign(key, hashes.SHA256())
    key_pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return certificate.public_bytes(serialization.Encoding.PEM), key_pem


def _to_alternative_name(name: str) -> x509.GeneralName | None:
    """Convert an IP address or host name to a subject alternative name, or return None if it is invalid."""
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name) if _HOST.fullmatch(name) else None


def ensure_certificate(
    root: Path, config: AuthConfig, now: datetime, names: Sequence[str] = ()
) -> tuple[Path, Path]:
    """Return the paths of the server certificate and its key. If neither file exists, generate both for `names`."""
    certificate, key = root / config.ssl_manager_cert, root / config.ssl_manager_key
    if not certificate.exists() and not key.exists():
        certificate_pem, key_pem = make_self_signed_certificate(now, names)
        key.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(key, key_pem, 0o600)
        write_atomic(certificate, certificate_pem, 0o640)
    return certificate, key


def build_server_tls_context(
    root: Path, config: AuthConfig, now: datetime, names: Sequence[str] = ()
) -> ssl.SSLContext:
    """Return the TLS context for the enrollment server.

    It uses the configured ciphers, and TLS 1.2 or newer by default. If a CA is configured, clients must present a
    certificate.
    """
    certificate, key = ensure_certificate(root, config, now, names)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if config.ssl_auto_negotiate:
        context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_COMPRESSION
    context.num_tickets = 0  # an agent enrolls once and never resumes a session
    try:
        context.set_ciphers(config.ciphers)
        context.load_cert_chain(certificate, key)
        if config.ssl_agent_ca:
            context.load_verify_locations(root / config.ssl_agent_ca)
            context.verify_mode = ssl.CERT_REQUIRED
    except (ssl.SSLError, OSError) as error:
        message = f"the enrollment server's TLS settings do not work: {error.strerror or error}"
        expected = "a certificate with its key (PEM), known ciphers, a readable CA file"
        raise ConfigError(
            [Diagnostic(path=str(certificate), line=0, found=message, expected=expected)]
        ) from error
    return context


def certificate_matches_address(certificate: object, source_ip: str) -> bool:
    """Return True if the certificate (a `getpeercert` dict) has the IP address in its SAN or common name."""
    if not isinstance(certificate, dict):
        return False
    names = [value for _, value in certificate.get("subjectAltName", ())]
    for relative in certificate.get("subject", ()):
        names += [value for name, value in relative if name == "commonName"]
    return source_ip in names
