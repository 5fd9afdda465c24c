"""Derives all certificates of a cluster from its key. Pure except `write_identity_files`.

    key, cluster name ──HKDF-SHA256──▶ seed ──Ed25519──▶ two authorities (the same bytes on every node)
    authority + node name + role ─────────────────────▶ node certificate (with a random private key)

The first authority signs trusted nodes. The second one signs restricted nodes, which must not have the key: engine
members accept their certificates only from clients, never from members.

The engine and its clients show a certificate and require one of the same authority (mutual TLS 1.3). So a node with
another key or of another cluster cannot finish the handshake. Nothing expires before NOT_AFTER. An earlier date would
protect nobody, because a node with the key can issue itself a new certificate, and wrong clocks would disconnect
nodes.

Source of the choice: docs/decisions/002-trust-from-the-cluster-key.md.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, Diagnostic, StoreError
from garrison.core.files import write_atomic

SERVER_NAME = "garrison-node"
"""The DNS name in the certificate of every trusted node.

Clients verify this name instead of the member's address, and the cluster engine grants it all rights.
"""

MEMBERSHIP_NAME = "garrison-membership"
"""The name in a certificate that may list and remove the engine's members. A node with the key can issue it."""

KEY_CHARACTERS = 32

_SALT = b"garrison cluster authority 1"
"""The HKDF salt, which carries the version of the derivation scheme.

After a change, new nodes cannot connect to old ones.
"""

_ISSUED_SALT = b"garrison cluster issued authority 1"

NOT_BEFORE = datetime(2020, 1, 1, tzinfo=UTC)
NOT_AFTER = datetime(2120, 1, 1, tzinfo=UTC)

_MAX_NAME_CHARACTERS = 64
"""The longest common name, organization or unit in X.520."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Authority:
    """A certificate authority that signs node certificates. Its private key never leaves memory."""

    certificate: x509.Certificate
    key: Ed25519PrivateKey = field(repr=False)

    def certificate_pem(self) -> bytes:
        """Return the authority's public certificate as PEM."""
        return self.certificate.public_bytes(serialization.Encoding.PEM)


@dataclass(frozen=True, slots=True, kw_only=True)
class Authorities:
    """The two certificate authorities of a cluster: `nodes` signs trusted nodes, and `issued` signs restricted nodes."""

    nodes: Authority
    issued: Authority


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeCertificate:
    """A node's own certificate and private key, both PEM."""

    certificate_pem: bytes
    key_pem: bytes = field(repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class IdentityFiles:
    """The files of a node's identity, for the engine and the TLS library."""

    authority: Path
    """The authority that signs members. Clients and members check it."""
    certificate: Path
    key: Path
    clients: Path
    """The PEM file with both authorities. A cluster engine member accepts client certificates that either one signed."""


def derive_authorities(key: str, cluster_name: str) -> Authorities:
    """Derive the two certificate authorities, for trusted and for restricted nodes, deterministically from the cluster
    key and the cluster name.

    Raises `ConfigError` for a key that is not 32 characters of one byte each (docs/protocol/manager-tools.md 1.1).
    """
    return Authorities(
        nodes=derive_authority(key, cluster_name),
        issued=_derive_named_authority(key, cluster_name, _ISSUED_SALT, f"{cluster_name} issued authority"),
    )


def derive_authority(key: str, cluster_name: str) -> Authority:
    """Derive the certificate authority for trusted nodes from the cluster key and the cluster name."""
    return _derive_named_authority(key, cluster_name, _SALT, f"{cluster_name} authority")


def _derive_named_authority(key: str, cluster_name: str, salt: bytes, common_name: str) -> Authority:
    if len(key) != KEY_CHARACTERS or len(key.encode()) != KEY_CHARACTERS:
        diagnostic = Diagnostic(
            path="cluster key",
            line=0,
            found=f"a key of {len(key)} characters",
            expected="32 characters, letters, digits and _ only",
        )
        raise ConfigError([diagnostic])
    derivation = HKDF(algorithm=hashes.SHA256(), length=32, salt=salt, info=cluster_name.encode())
    private = Ed25519PrivateKey.from_private_bytes(derivation.derive(key.encode()))
    name = build_x509_name(common_name, cluster_name, "authority")
    return Authority(
        certificate=_build_authority_certificate(name, private.public_key(), private, 1), key=private
    )


def cross_sign_authority(current: Authority, former: Authority) -> bytes:
    """Sign the certificate of the `current` CA with the key of the `former` CA, and return it as PEM.

    A node that trusts only the former CA then accepts certificates from the current CA.

    This is a "new with old" cross-certificate (RFC 4210 4.4). Both CAs have the same name, so the chain stays within
    the former CA's path length limit. Never sign the former CA with the current one: the former key could then issue
    valid node certificates forever.
    """
    subject = current.certificate.subject
    certificate = _build_authority_certificate(subject, current.key.public_key(), former.key, 2)
    return certificate.public_bytes(serialization.Encoding.PEM)


def _build_authority_certificate(
    name: x509.Name, public_key: Ed25519PublicKey, signer: Ed25519PrivateKey, serial: int
) -> x509.Certificate:
    """Build a CA certificate for the subject `name` and its `public_key`, and sign it with the private key `signer`."""
    return (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(public_key)
        .serial_number(serial)
        .not_valid_before(NOT_BEFORE)
        .not_valid_after(NOT_AFTER)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(build_key_usage(signs_certificates=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
        .add_extension(_build_authority_key_identifier(signer.public_key()), critical=False)
        .sign(signer, None)
    )


def issue_node_certificate(
    authority: Authority,
    node_name: str,
    role: str,
    addresses: Iterable[str],
    entropy: Entropy,
    *,
    user: str = SERVER_NAME,
) -> NodeCertificate:
    """Generate a private key for a node, and return it with a certificate signed by `authority`.

    The certificate is valid for both TLS servers and TLS clients.

    `addresses` are the IP addresses or host names at which other members reach the node. `user` is the NATS user name,
    which determines the node's permissions.
    """
    private = Ed25519PrivateKey.from_private_bytes(entropy.bytes(32))
    public = private.public_key()
    issuer = authority.certificate.subject
    cluster_name = str(issuer.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)[0].value)
    uses = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(build_x509_name(node_name, cluster_name, role))
        .issuer_name(issuer)
        .public_key(public)
        .serial_number(int.from_bytes(entropy.bytes(16), "big") >> 1 or 1)
        .not_valid_before(NOT_BEFORE)
        .not_valid_after(NOT_AFTER)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(build_key_usage(signs_certificates=False), critical=True)
        .add_extension(uses, critical=False)
        .add_extension(_build_subject_alternative_names(user, addresses), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
        .add_extension(_build_authority_key_identifier(authority.key.public_key()), critical=False)
        .sign(authority.key, None)
    )
    return NodeCertificate(
        certificate_pem=certificate.public_bytes(serialization.Encoding.PEM),
        key_pem=private.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        ),
    )


def write_identity_files(
    folder: Path, authority_pem: bytes, restricted_authority_pem: bytes, leaf: NodeCertificate
) -> IdentityFiles:
    """Write the node's certificate, key and authorities as PEM files (mode 0600) into `folder` (mode 0700), and return
    their paths.
    """
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        folder.chmod(0o700)
    except OSError as error:
        raise StoreError(str(folder), error.strerror or str(error)) from error
    files = IdentityFiles(
        authority=folder / "authority.pem",
        certificate=folder / "node.pem",
        key=folder / "node.key",
        clients=folder / "clients.pem",
    )
    write_atomic(files.authority, authority_pem, 0o600)
    write_atomic(files.clients, authority_pem + restricted_authority_pem, 0o600)
    write_atomic(files.key, leaf.key_pem, 0o600)
    write_atomic(files.certificate, leaf.certificate_pem, 0o600)
    return files


def certificate_digests(pem: bytes) -> frozenset[str]:
    """Return the hexadecimal SHA-256 fingerprint of each certificate in `pem`. Raises `ValueError` if there is none."""
    return frozenset(
        certificate.fingerprint(hashes.SHA256()).hex() for certificate in x509.load_pem_x509_certificates(pem)
    )


def build_x509_name(common_name: str, cluster_name: str, unit: str) -> x509.Name:
    parts = [
        (NameOID.COMMON_NAME, common_name),
        (NameOID.ORGANIZATION_NAME, cluster_name),
        (NameOID.ORGANIZATIONAL_UNIT_NAME, unit),
    ]
    return x509.Name([x509.NameAttribute(kind, text[:_MAX_NAME_CHARACTERS] or "-") for kind, text in parts])


def build_key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _build_authority_key_identifier(public_key: Ed25519PublicKey) -> x509.AuthorityKeyIdentifier:
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(public_key)


def _build_subject_alternative_names(nats_user: str, addresses: Iterable[str]) -> x509.SubjectAlternativeName:
    names: list[x509.GeneralName] = [x509.DNSName(nats_user)]
    for address in dict.fromkeys(addresses):
        try:
            names.append(x509.IPAddress(ipaddress.ip_address(address)))
        except ValueError:
            names.append(x509.DNSName(address))
    return x509.SubjectAlternativeName(names)
