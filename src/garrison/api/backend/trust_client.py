"""Finds the CA certificates that an agent must trust to enroll with this node, and verifies them with an in-memory TLS
handshake.
"""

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


def inspect_enrollment_certificate(
    certificate: Path, key: Path, addresses: Sequence[str]
) -> CertificateCheck:
    """Test whether agents can verify this node's enrollment certificate, and return the result with the CA certificates
    that agents must trust.

    In the result, `trusted` holds the root certificates (PEM) from the file `certificate`. `named` lists the
    `addresses` for which the node's certificate is valid. If agents would reject the certificate, the result also gives
    the reason, as a key of `api.enrollment.trust.REASONS`.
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
        refusal_reason = (
            find_certificate_rejection_reason(certificate, key, trusted) if trusted else "authority"
        )
    except (OSError, ValueError):
        return CertificateCheck(trusted="", named=[], fault="silent")
    leaf_der = chain[0].public_bytes(Encoding.DER)
    return CertificateCheck(
        trusted=trusted,
        named=[address for address in addresses if certificate_matches_address(leaf_der, address)],
        fault=refusal_reason,
    )


def find_certificate_rejection_reason(certificate: Path, key: Path, trusted_pem: str) -> str:
    """Simulate a TLS handshake with an agent that trusts `trusted_pem`.

    Return why the agent would reject the server certificate (`expired` or `authority`), or an empty string if it is
    accepted.
    """
    server_context, client_context = (
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
    )
    server_context.load_cert_chain(certificate, key)
    client_context.check_hostname = False
    client_context.load_verify_locations(cadata=trusted_pem)
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = server_context.wrap_bio(to_server, to_client, server_side=True)
    client = client_context.wrap_bio(to_client, to_server)
    for end in (client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    try:
        client.do_handshake()
    except ssl.SSLCertVerificationError as error:
        return "expired" if error.verify_code in (NOT_YET_VALID, EXPIRED) else "authority"
    return ""
