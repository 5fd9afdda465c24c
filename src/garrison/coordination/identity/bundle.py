"""Encodes and verifies a node identity file, which an operator copies to a new node in place of the cluster key. Pure.

    # Garrison identity 1 ...            comments for people
    certificate of the node
    private key of the node
    certificate of the authority of trusted nodes
    certificate of the authority of restricted nodes

The node's name comes from the certificate, never from the comments.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.x509.oid import NameOID

from garrison.coordination.identity.certificates import Authorities, NodeCertificate
from garrison.core.errors import PeerError

MAX_BYTES = 64 * 1024
"""The maximum size of an identity file. A real one has only a few kilobytes."""
_PEM = re.compile(rb"-----BEGIN ([A-Z ]+)-----\n[A-Za-z0-9+/=\n]+-----END \1-----\n")


@dataclass(frozen=True, slots=True, kw_only=True)
class IdentityBundle:
    """A verified node identity file: the certificate matches its private key, and one of the cluster's two certificate
    authorities signed it.
    """

    cluster: str
    node: str
    role: str
    is_issued: bool
    """True if the authority for restricted nodes signed the certificate.

    False if the authority for trusted nodes did, which grants all rights.
    """
    leaf: NodeCertificate = field(repr=False)
    authority_pem: bytes = field(repr=False)
    issued_pem: bytes = field(repr=False)


def encode_bundle(authorities: Authorities, leaf: NodeCertificate) -> bytes:
    """Return the content of a node identity file: the node's certificate and private key, and both authority
    certificates, as PEM.
    """
    certificate = x509.load_pem_x509_certificate(leaf.certificate_pem)
    cluster, node, role = _parse_subject_names(certificate)
    header = (
        "# Garrison identity 1. Keep it secret: whoever holds this file is this node.\n"
        f"# cluster: {cluster}\n# node: {node}\n# role: {role}\n"
    )
    parts = (
        leaf.certificate_pem,
        leaf.key_pem,
        authorities.nodes.certificate_pem(),
        authorities.issued.certificate_pem(),
    )
    return header.encode() + b"".join(parts)


def decode_bundle(text: bytes) -> IdentityBundle:
    """Parse and verify a node identity file. Raises `PeerError` with the reason if it is invalid."""
    if len(text) > MAX_BYTES:
        raise PeerError("it is far longer than an identity")
    parts = [(match[1].decode(), match[0]) for match in _PEM.finditer(text)]
    if [kind for kind, _ in parts] != ["CERTIFICATE", "PRIVATE KEY", "CERTIFICATE", "CERTIFICATE"]:
        raise PeerError("it does not hold a certificate, its key and two authorities, in this order")
    certificate_pem, key_pem, authority_pem, issued_pem = (pem for _, pem in parts)
    try:
        leaf, nodes, issued = (
            x509.load_pem_x509_certificate(pem) for pem in (certificate_pem, authority_pem, issued_pem)
        )
        key = serialization.load_pem_private_key(key_pem, None)
        if not isinstance(key, Ed25519PrivateKey) or leaf.public_key() != key.public_key():
            raise PeerError("its key is not the key of its certificate")
        cluster, node, role = _parse_subject_names(leaf)
    except (ValueError, TypeError, IndexError) as error:
        raise PeerError("it is damaged") from error
    return IdentityBundle(
        cluster=cluster,
        node=node,
        role=role,
        is_issued=_find_signing_authority(leaf, nodes, issued) is issued,
        leaf=NodeCertificate(certificate_pem=certificate_pem, key_pem=key_pem),
        authority_pem=authority_pem,
        issued_pem=issued_pem,
    )


def _find_signing_authority(
    leaf: x509.Certificate, trusted_authority: x509.Certificate, restricted_authority: x509.Certificate
) -> x509.Certificate:
    for authority in (trusted_authority, restricted_authority):
        try:
            leaf.verify_directly_issued_by(authority)
        except (ValueError, TypeError, InvalidSignature):
            continue
        return authority
    raise PeerError("its certificate is signed by neither of its authorities")


def _parse_subject_names(certificate: x509.Certificate) -> tuple[str, str, str]:
    """Return the cluster name, node name and role from the subject of a certificate that `issue_node_certificate`
    created.
    """
    kinds = (NameOID.ORGANIZATION_NAME, NameOID.COMMON_NAME, NameOID.ORGANIZATIONAL_UNIT_NAME)
    cluster, node, role = (str(certificate.subject.get_attributes_for_oid(kind)[0].value) for kind in kinds)
    return cluster, node, role
