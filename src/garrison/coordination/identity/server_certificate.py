"""The certificates of the API, the console and the enrollment port, and the authority that signs them. Pure.

    a node's secret ──HKDF-SHA256──▶ authority, until 2120 ──▶ certificate of a port, for a year

The secret is the cluster's key, so all trusted nodes have one authority. It differs from the authority of nodes, whose
Ed25519 no browser accepts. Source: docs/decisions/002-trust-from-the-cluster-key.md.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from garrison.coordination.identity.certificates import (
    NOT_AFTER,
    NOT_BEFORE,
    build_key_usage,
    build_x509_name,
)
from garrison.core.addresses import parse_ip_address

LIFETIME = timedelta(days=365)
MARGIN = timedelta(days=180)
"""A certificate begins this long before its issue, and is renewed this long before its end.

So clients also accept a node whose clock is months off. Apple's clients refuse more than 825 days in all.
"""

_UNIT = "Garrison ports"
"""Marks the certificates that a node may replace."""

_HOST = re.compile(r"[A-Za-z0-9.-]{1,250}")

AuthorityKey = ec.EllipticCurvePrivateKey


def derive_authority_key(secret: bytes) -> AuthorityKey:
    """Return the key of the authority, which is equal for equal secrets."""
    seed = HKDF(hashes.SHA256(), 32, b"garrison port authority 1", b"").derive(secret)
    return ec.derive_private_key((int.from_bytes(seed) >> 1) + 1, ec.SECP256R1())  # below the curve's order


def sign_authority(key: AuthorityKey, signer: AuthorityKey) -> x509.Certificate:
    """Return the certificate of the authority `key`. Its signer is the authority itself, or the one that it replaces."""
    return (
        _begin_certificate(_name_authority(key), key.public_key(), signer, is_authority=True)
        .serial_number(int.from_bytes(_identify(key.public_key()).digest[:16]) + 1)
        .not_valid_before(NOT_BEFORE)
        .not_valid_after(NOT_AFTER)
        .sign(signer, hashes.SHA256(), ecdsa_deterministic=True)
    )


def issue_server_certificate(
    authority: AuthorityKey, public_key: CertificatePublicKeyTypes, names: Iterable[str], at: datetime
) -> x509.Certificate:
    """Return a certificate for these addresses and host names. Invalid names are left out."""
    subject = build_x509_name("Garrison node", "Garrison", _UNIT)
    builder = (
        _begin_certificate(subject, public_key, authority, is_authority=False)
        .serial_number(x509.random_serial_number())
        .not_valid_before(at - MARGIN)
        .not_valid_after(at + LIFETIME)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(_build_alternative_names(names), critical=False)
    )
    return builder.sign(authority, hashes.SHA256())


def is_issued_by_node(certificate: x509.Certificate) -> bool:
    """Return True for a certificate of `issue_server_certificate`, under any secret."""
    units = certificate.issuer.get_attributes_for_oid(NameOID.ORGANIZATIONAL_UNIT_NAME)
    return [unit.value for unit in units] == [_UNIT]


def needs_renewal(
    certificate: x509.Certificate, authority: AuthorityKey, names: Iterable[str], at: datetime
) -> bool:
    """Return True if a node's certificate ends soon, comes from the future, lacks a name or has a former authority."""
    present = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return (
        not certificate.not_valid_before_utc + MARGIN / 2 < at < certificate.not_valid_after_utc - MARGIN
        or not set(_build_alternative_names(names)) <= set(present)
        or certificate.issuer != _name_authority(authority)
    )


def _begin_certificate(
    subject: x509.Name, public_key: CertificatePublicKeyTypes, signer: AuthorityKey, *, is_authority: bool
) -> x509.CertificateBuilder:
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    return (
        x509.CertificateBuilder(_name_authority(signer), subject, public_key)
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
        .add_extension(build_key_usage(signs_certificates=is_authority), critical=True)
        .add_extension(_identify(public_key), critical=False)
        .add_extension(issuer_id, critical=False)
    )


def _identify(public_key: CertificatePublicKeyTypes) -> x509.SubjectKeyIdentifier:
    return x509.SubjectKeyIdentifier.from_public_key(public_key)


def _name_authority(key: AuthorityKey) -> x509.Name:
    return build_x509_name(
        f"Garrison authority {_identify(key.public_key()).digest[:8].hex()}", "Garrison", _UNIT
    )


def _build_alternative_names(names: Iterable[str]) -> x509.SubjectAlternativeName:
    alternatives: list[x509.GeneralName] = []
    for name in dict.fromkeys(("localhost", *names)):
        address = parse_ip_address(name)
        if address is None and _HOST.fullmatch(name):
            alternatives.append(x509.DNSName(name))
        elif address is not None and not address.is_unspecified:
            alternatives.append(x509.IPAddress(address))
    return x509.SubjectAlternativeName(alternatives)
