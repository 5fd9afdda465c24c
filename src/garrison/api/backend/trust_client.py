"""The certificates that an agent must trust to enroll with this node, tested by a TLS handshake in memory."""

from __future__ import annotations

import contextlib
import ssl
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from garrison.agent.enroll import certificate_matches_address
from garrison.api.rpc import CertificateCheck

NOT_YET_VALID, EXPIRED = 9, 10
"""OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED."""


def enrollment_trust(certificate: Path, key: Path, addresses: Sequence[str]) -> CertificateCheck:
    """Check the certificate that enrollment shows.

    `trusted` holds the certificates (PEM) in the file of `certificate` that sign the first one. `named` holds the
    `addresses` that this one names. `fault` is the reason why agents refuse it all the same, a word of
    `api.enrollment.trust`.
    """
    try:
        chain = x509.load_pem_x509_certificates(certificate.read_bytes())
        roots = [
            chain_certificate
            for chain_certificate in chain
            if chain_certificate.issuer == chain_certificate.subject
        ]
        trusted = "".join(
            chain_certificate.public_bytes(Encoding.PEM).decode() for chain_certificate in roots
        )
        fault = find_refusal_reason(certificate, key, trusted) if trusted else "authority"
    except (OSError, ValueError):
        return CertificateCheck(trusted="", named=[], fault="silent")
    shown = chain[0].public_bytes(Encoding.DER)
    return CertificateCheck(
        trusted=trusted,
        named=[address for address in addresses if certificate_matches_address(shown, address)],
        fault=fault,
    )


def find_refusal_reason(certificate: Path, key: Path, trusted: str) -> str:
    """The reason why an agent that trusts `trusted` refuses this server; empty when it accepts."""
    here, there = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    here.load_cert_chain(certificate, key)
    there.check_hostname = False
    there.load_verify_locations(cadata=trusted)
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = here.wrap_bio(to_server, to_client, server_side=True)
    client = there.wrap_bio(to_client, to_server)
    for end in (client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    try:
        client.do_handshake()
    except ssl.SSLCertVerificationError as error:
        return "expired" if error.verify_code in (NOT_YET_VALID, EXPIRED) else "authority"
    return ""
