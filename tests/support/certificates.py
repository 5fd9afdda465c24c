"""Certificates of an operator, and the store of a node's own ones."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from garrison.config.home import Home
from garrison.coordination.identity.server_certificate_store import ServerCertificates
from garrison.core.clock import Clock, SystemClock


def own_certificates(root: Path, clock: Clock | None = None, names: Sequence[str] = ()) -> ServerCertificates:
    return ServerCertificates(Home(root), lambda: b"secret", clock or SystemClock(), names)


def make_self_signed_certificate(now: datetime, address: str = "127.0.0.1") -> tuple[bytes, bytes]:
    """Return an authority for this address that is valid for one year, and its key, as PEM."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=localhost")
    period = now - timedelta(days=1), now + timedelta(days=365)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), *period)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address(address))]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    return certificate.public_bytes(pem), key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
